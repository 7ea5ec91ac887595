{{- $policy := include "theseus.networkPolicy" . | fromJson -}}
{{- if $policy.enabled -}}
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
    # Whoever reaches the peer port can act as a member.
    - ports: [{port: 2380}]
      from:
        - podSelector: {matchLabels: {app: {{ $name }}}}
        {{- with $policy.peers }}{{ toYaml . | nindent 8 }}{{ end }}
    {{- if or $policy.clients (include "theseus.restrictedByOthers" .) }}
    - ports: [{port: 2379}, {port: 2381}]
      from:
        - podSelector:
            matchExpressions: [{key: app, operator: In, values: [{{ $name }}, {{ $name }}-hook, {{ $name }}-backup]}]
        {{- with $policy.clients }}{{ toYaml . | nindent 8 }}{{ end }}
    {{- else }}
    # All other ports stay open: those for clients and metrics, and those of any sidecar.
    - ports: [{port: 2379}, {port: 2381}, {port: 1, endPort: 2378}, {port: 2382, endPort: 65535}]
    {{- end }}
{{- end }}
