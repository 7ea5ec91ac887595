{{- $name := include "theseus.name" . -}}
{{- $rbac := not (empty (include "theseus.rbac" .)) -}}
{{- $tokenSecret := include "theseus.tokenSecret" . -}}
{{- $guard := include "theseus.guard" . | fromJson -}}
{{- $service := .Values.service | default dict -}}
{{- /* The members of a running cluster could not reach a pod that came back with other peer URLs. */ -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if ne (contains "https://$(POD)." (toJson .spec.template.spec.containers)) (not (empty $.Values.tls.secret)) -}}
{{- fail "tls.secret cannot be added to or removed from a running cluster: install a new release, and restore a backup into it" -}}
{{- end -}}
{{- $removesMembers := or $.Values.hooks.beforeUpgrade (and $rbac (contains "THESEUS_SERVICE_ACCOUNT" (toJson .spec.template))) -}}
{{- if and (lt (int $.Values.replicas) (int .spec.replicas)) (not $removesMembers) -}}
{{- fail "this scale-down would leave its members in the cluster, and could cost the quorum: set hooks.beforeUpgrade=true" -}}
{{- end -}}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "theseus.labels" (list $ "member" $service.labels) | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - name: client
      port: {{ $service.port | default 2379 }}
      targetPort: 2379
      {{- with $service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peer
  labels: {{- include "theseus.labels" (list $ "member") | nindent 4 }}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "theseus.labels" (list $ "member") | nindent 4 }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
---
# With a record that the cluster exists, the pods start no empty one even if all volumes are lost.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  labels: {{- include "theseus.labels" (list $ "member") | nindent 4 }}
{{- with include "theseus.state" . }}
data: {{- trim . | nindent 2 }}
{{- end }}
{{- if ne $guard.writer "members" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-guard
  labels: {{- include "theseus.labels" (list $ "member") | nindent 4 }}
data:
  {{- if eq $guard.writer "hook" }}
  installation: {{ quote $guard.key }}
  {{- else }}
  cluster: existing
  {{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "theseus.labels" (list $ "member") | nindent 4 }}
spec:
  serviceName: {{ $name }}-peer
  replicas: {{ .Values.replicas }}
  # Start all pods at once: no member is ready until there is a quorum.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      labels: {{- include "theseus.podLabels" (list $ "member") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- /* Without this field, a StatefulSet keeps its account. That suits one of 0.5.0, while the account exists. */}}
      {{- if not $tokenSecret }}
      serviceAccountName: {{ include "theseus.serviceAccount" . | default "default" | quote }}
      {{- end }}
      automountServiceAccountToken: {{ and $rbac (not $tokenSecret) }}
      {{- include "theseus.pod" . | nindent 6 }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: {{ $name }}}}
        {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: theseus
          {{- include "theseus.container" . | nindent 10 }}
          # etcd's image has this program too, so `theseus upgrade` can move between the two.
          command: [etcd]
          env:
            {{- include "theseus.env" . | nindent 12 }}
            - name: ETCD_INITIAL_CLUSTER_STATE
              valueFrom: {configMapKeyRef: {name: {{ $guard.name }}, key: {{ quote $guard.key }}, optional: true}}
            {{- if ne $guard.writer "members" }}
            # A second variable, because server-side apply refuses two of one name.
            - name: THESEUS_CLUSTER_STATE
              valueFrom: {configMapKeyRef: {name: {{ $name }}-state, key: ETCD_INITIAL_CLUSTER_STATE, optional: true}}
            {{- end }}
            - name: THESEUS_DEFAULT_RETENTION
              valueFrom: {configMapKeyRef: {name: {{ $name }}-state, key: THESEUS_DEFAULT_RETENTION, optional: true}}
            {{- if $tokenSecret }}
            - {name: THESEUS_SERVICE_ACCOUNT, value: /var/run/secrets/theseus}
            {{- else if $rbac }}
            - {name: THESEUS_SERVICE_ACCOUNT, value: /var/run/secrets/kubernetes.io/serviceaccount}
            {{- end }}
            {{- with include "theseus.settings" . }}{{ trim . | nindent 12 }}{{ end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          # A member that is blocked or catching up is live. One that is still opening its data does
          # not respond, and gets a day for that.
          startupProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 43200
          livenessProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 8
          readinessProbe:
            {{- if .Values.auth.secret }}
            # This is /readyz, but it also fails until a new cluster has authentication on.
            exec: {command: [theseus, pod, ready]}
            periodSeconds: 5
            {{- else }}
            httpGet: {port: metrics, path: /readyz}
            periodSeconds: 2
            {{- end }}
            timeoutSeconds: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/theseus}
            {{- with include "theseus.secretMounts" . }}{{ trim . | nindent 12 }}{{ end }}
            {{- if $tokenSecret }}
            - {name: theseus-token, mountPath: /var/run/secrets/theseus, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- $volumes := include "theseus.secrets" . | fromYamlArray }}
      {{- with $tokenSecret }}
      {{- /* A member must be able to start without it. */}}
      {{- $volumes = append $volumes (dict "name" "theseus-token" "secret" (dict "secretName" . "optional" true)) }}
      {{- end }}
      {{- with concat $volumes (.Values.extraVolumes | default list) }}
      volumes: {{- toYaml . | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    # The API server adds these two fields, and Argo CD would report that as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "theseus.claim" .Values.storage | nindent 8 }}
