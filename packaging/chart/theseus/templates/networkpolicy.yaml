{{- if (.Values.networkPolicy).enabled -}}
{{- $name := include "theseus.name" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "theseus.labels" (list . "member") | nindent 4 }}
spec:
  podSelector: {matchLabels: {app: {{ $name }}}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector: {matchLabels: {app: {{ $name }}}}
    - ports: [{port: 2379}, {port: 2381}]
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector:
            matchExpressions: [{key: app, operator: In, values: [{{ $name }}, {{ $name }}-hook, {{ $name }}-backup]}]
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
