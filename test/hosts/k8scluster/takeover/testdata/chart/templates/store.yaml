{{- $scheme := include "scheme" . }}
{{- $domain := include "domain" . }}
{{- $probe := "exec: {command: [/opt/bitnami/scripts/etcd/healthcheck.sh]}" }}
apiVersion: v1
kind: Service
metadata: {name: store-headless}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: store}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: store}
spec: {minAvailable: 51%, selector: {matchLabels: {app: store}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  replicas: 3
  serviceName: store-headless
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector: {matchLabels: {app: store}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  template:
    metadata: {labels: {app: store}}
    spec:
      {{- include "pod" . | indent 6 }}
      containers:
        - name: etcd
          {{- include "container" . | indent 10 }}
          volumeMounts:
            - {name: data, mountPath: /bitnami/etcd}
            {{- include "mounts" . | indent 12 }}
          {{- if and .Values.beforeChart11 .Values.preStop }}
          lifecycle: {preStop: {exec: {command: [/opt/bitnami/scripts/etcd/prestop.sh]}}}
          {{- end }}
          readinessProbe: { {{ $probe }}, initialDelaySeconds: 5, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 5}
          livenessProbe:
            {{ if .Values.tls }}{{ $probe }}{{ else }}httpGet: {path: /livez, port: 2379}{{ end }}
            initialDelaySeconds: 60
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 5
          env:
            - {name: MY_POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MY_STS_NAME, value: store}
            - {name: ALLOW_NONE_AUTHENTICATION, value: "no"}
            - {name: ETCD_START_FROM_SNAPSHOT, value: "no"}
            - {name: ETCD_DISASTER_RECOVERY, value: {{ ternary "yes" "no" .Values.disasterRecovery | quote }}}
            - {name: TRACKS_MEMBER, value: {{ quote .Values.tracksMember }}}
            - {name: ETCD_CLUSTER_DOMAIN, value: {{ $domain }}}
            - {name: ETCD_NAME, value: $(MY_POD_NAME)}
            - {name: ETCD_BCRYPT_COST, value: "4"} # the old image logs in at every probe
            - {name: ETCD_DATA_DIR, value: /bitnami/etcd/data}
            - {name: ETCD_INITIAL_CLUSTER_TOKEN, value: store}
            {{- if .Values.beforeChart11 }}
            - {name: ETCD_INITIAL_CLUSTER_STATE, value: {{ ternary "new" "existing" .Release.IsInstall }}}
            {{- end }}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "{{ $scheme }}://0.0.0.0:2379"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(MY_POD_NAME).{{ $domain }}:2380"}
            - name: ETCD_ADVERTISE_CLIENT_URLS
              value: {{ $scheme }}://$(MY_POD_NAME).{{ $domain }}:2379,{{ $scheme }}://store.{{ .Release.Namespace }}.svc.cluster.local:2379
            {{- include "variables" . | indent 12 }}
{{- if not .Values.beforeChart11 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: store-hook
  annotations: {helm.sh/hook: pre-upgrade}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      {{- include "pod" . | indent 6 }}
      containers:
        - name: hook
          {{- include "container" . | indent 10 }}
          command: [/opt/bitnami/scripts/etcd/entrypoint.sh]
          args: [/opt/bitnami/scripts/etcd/preupgrade.sh]
          volumeMounts:
            {{- include "mounts" . | indent 12 }}
          env:
            {{- include "variables" . | indent 12 }}
{{- end }}
