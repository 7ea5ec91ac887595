{{- $name := include "theseus.name" . -}}
{{- $tokenSecret := include "theseus.tokenSecret" . -}}
{{- $account := empty $tokenSecret | ternary (include "theseus.serviceAccount" .) $name -}}
{{- $values := .Values.serviceAccount | default dict -}}
{{- if and $account (or $values.create (not $values.name)) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ quote $account }}
  labels: {{- include "theseus.labels" (list . "member") | nindent 4 }}
  {{- with $values.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- with $tokenSecret }}
---
# Kubernetes fills in the token.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: {{ . }}
  labels: {{- include "theseus.labels" (list $ "member") | nindent 4 }}
  annotations: {kubernetes.io/service-account.name: {{ quote $account }}}
{{- end }}
{{- if include "theseus.rbac" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-member
  labels: {{- include "theseus.labels" (list . "member") | nindent 4 }}
rules:
  # A pod that stops finds out whether this is a scale-down.
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ $name }}], verbs: [get]}
  # A pod that is ready records that the cluster exists.
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-state], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-member
  labels: {{- include "theseus.labels" (list . "member") | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-member}
subjects:
  - {kind: ServiceAccount, name: {{ quote $account }}}
{{- end }}
