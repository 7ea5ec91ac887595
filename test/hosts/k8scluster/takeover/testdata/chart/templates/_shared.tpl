{{- define "domain" }}store-headless.{{ .Release.Namespace }}.svc.cluster.local{{ end }}
{{- define "scheme" }}{{ if .Values.tls }}https{{ else }}http{{ end }}{{ end }}

{{- define "pod" }}
{{- if .Values.securityContexts }}
securityContext: {fsGroup: 1001}
{{- end }}
automountServiceAccountToken: false
volumes:
  - {name: token, secret: {secretName: store-token, defaultMode: 0440}}
  {{- if .Values.tls }}
  - {name: certificates, secret: {secretName: store-tls, defaultMode: 0440}}
  - {name: password, secret: {secretName: store, defaultMode: 0440, items: [{key: root-password, path: password}]}}
  {{- end }}
{{- end }}

{{- define "container" }}
image: {{ .Values.image }}
resources: {requests: {cpu: 100m}}
{{- if .Values.securityContexts }}
securityContext:
  runAsUser: 1001
  runAsGroup: 1001
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}
{{- end }}

{{- define "mounts" }}
- {name: token, mountPath: /opt/bitnami/etcd/certs/token/, readOnly: true}
{{- if .Values.tls }}
- {name: certificates, mountPath: /opt/bitnami/etcd/certs/client/, readOnly: true}
- {name: password, mountPath: /opt/bitnami/etcd/secrets, readOnly: true}
{{- end }}
{{- end }}

{{- define "variables" }}
- {name: BITNAMI_DEBUG, value: "false"}
- {name: ETCD_ON_K8S, value: "yes"}
- {name: ETCD_AUTH_TOKEN, value: "jwt,priv-key=/opt/bitnami/etcd/certs/token/key.pem,sign-method=RS256,ttl=10m"}
- name: ETCD_INITIAL_CLUSTER
  value: {{ range $i := until 3 }}{{ if $i }},{{ end }}store-{{ $i }}=http://store-{{ $i }}.{{ include "domain" $ }}:2380{{ end }}
{{- if .Values.tls }}
- {name: ETCD_ROOT_PASSWORD_FILE, value: /opt/bitnami/etcd/secrets/password}
- {name: ETCD_CERT_FILE, value: /opt/bitnami/etcd/certs/client/pod.pem}
- {name: ETCD_KEY_FILE, value: /opt/bitnami/etcd/certs/client/pod.key}
- {name: ETCD_TRUSTED_CA_FILE, value: /opt/bitnami/etcd/certs/client/ca.pem}
- {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
{{- else }}
- {name: ETCD_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: store, key: root-password}}}
{{- end }}
{{- end }}
