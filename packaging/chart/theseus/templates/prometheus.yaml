{{- if .Values.prometheus.enabled -}}
{{- $name := include "theseus.name" . -}}
{{- $apps := dict $name "rules/theseus.rules.yaml" -}}
{{- if .Values.backup.enabled -}}
{{- $_ := set $apps (print $name "-backup") "rules/backup.rules.yaml" -}}
{{- end -}}
{{- range $app, $file := $apps }}
{{- $labels := include "theseus.labels" (list $ (eq $app $name | ternary "member" "backup") $.Values.prometheus.labels) | fromYaml }}
{{- $job := print $.Release.Namespace "/" $app }}
{{- /* Every metric gets this release's job, so that two releases do not alert for each other. */}}
{{- $rules := $.Files.Get $file | fromYaml }}
{{- range $rules.groups }}
{{- range .rules }}
{{- $scoped := regexReplaceAll `\b((?:theseus|etcd|process)_\w+|up)\b` .expr (printf `${1}{job=%q}` $job) }}
{{- $_ := set . "expr" (replace `"}{` `",` $scoped) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $app }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector: {matchLabels: {app: {{ $app }}}}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $app }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
