{{- define "theseus.defaultKeep" -}} daily=7,weekly=4,monthly=6,changes=7d {{- end -}}
{{- if .Values.backup.enabled -}}
{{- $name := include "theseus.name" . -}}
{{- $backup := .Values.backup -}}
{{- $endpoints := list -}}
{{- range until (int .Values.replicas) -}}
{{- $endpoints = append $endpoints (printf "%s://%s-%d.%s-peer.%s.svc:2379" (include "theseus.scheme" $) $name . $name $.Release.Namespace) -}}
{{- end -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  labels: {{- include "theseus.labels" (list $ "backup") | nindent 4 }}
spec:
  replicas: 1
  # An archive takes one writer.
  strategy: {type: Recreate}
  selector: {matchLabels: {app: {{ $name }}-backup}}
  template:
    metadata:
      labels: {{- include "theseus.podLabels" (list $ "backup" $backup.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      {{- include "theseus.pod" . | nindent 6 }}
      {{- with $backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: backup
          {{- include "theseus.container" . | nindent 10 }}
          command:
            - theseus
            - backup
            - run
            - {{ print "--archive=" ($backup.bucket | default "/var/lib/theseus/archive") | quote }}
            - --cluster={{ $name }}
            - --full-every={{ $backup.fullEvery }}
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if and $backup.keep (ne (toString $backup.keep) "all") }}
            - --keep={{ $backup.keep }}
            {{- end }}
            {{- if $backup.encryptionSecret }}
            - --identity=/etc/theseus/encryption/identity
            {{- end }}
          {{- with $backup.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          # These are variables, so that they also serve the commands of `kubectl exec`.
          env:
            - {name: ETCDCTL_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
            {{- if not $backup.keep }}
            # This applies only to a new archive, so an upgrade removes nothing. Older images ignore it.
            - {name: THESEUS_BACKUP_DEFAULT_KEEP, value: {{ include "theseus.defaultKeep" . | quote }}}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: ETCDCTL_CACERT, value: /etc/theseus/tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/theseus/tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/theseus/tls/tls.key}
            {{- end }}
            {{- if .Values.auth.secret }}
            - {name: ETCDCTL_USER, value: root}
            - {name: ETCDCTL_PASSWORD_FILE, value: /etc/theseus/auth/password}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 2381}
          resources: {{- toYaml $backup.resources | nindent 12 }}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            {{- if not $backup.bucket }}
            - {name: archive, mountPath: /var/lib/theseus}
            {{- end }}
            {{- if $backup.encryptionSecret }}
            - {name: encryption, mountPath: /etc/theseus/encryption, readOnly: true}
            {{- end }}
            {{- with include "theseus.secretMounts" . }}{{ trim . | nindent 12 }}{{ end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if not $backup.bucket }}
        - {name: archive, persistentVolumeClaim: {claimName: {{ $name }}-backup}}
        {{- end }}
        {{- with $backup.encryptionSecret }}
        - {name: encryption, secret: {secretName: {{ quote . }}, items: [{key: identity, path: identity}]}}
        {{- end }}
        {{- with include "theseus.secrets" . }}{{ trim . | nindent 8 }}{{ end }}
{{- if not $backup.bucket }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backup
  labels: {{- include "theseus.labels" (list $ "backup") | nindent 4 }}
  # Each tool has its own way to keep an object that is no longer rendered.
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  {{- include "theseus.claim" $backup.storage | nindent 2 }}
{{- end }}
{{- end }}
