{{- /* Other tools would apply a hook at once, as an ordinary object. There the members do this work. */ -}}
{{- if include "theseus.live" . -}}
{{- $name := include "theseus.name" . -}}
{{- $guard := include "theseus.guard" . | fromJson -}}
{{- /* A subchart that is enabled later is installed by an upgrade. */ -}}
{{- $jobs := dict "wait" ($guard.isSet | ternary "post-install" "post-install,post-upgrade") -}}
{{- if .Values.hooks.beforeUpgrade -}}
{{- $isNew := not (or $guard.isSet (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) -}}
{{- $_ := set $jobs "prepare" ($isNew | ternary "pre-rollback" "pre-upgrade,pre-rollback") -}}
{{- end -}}
{{- /* With the members' limits, the jobs pass a ResourceQuota that demands some. */ -}}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "32Mi") -}}
{{- with (.Values.resources).limits -}}
{{- $_ := set $resources "limits" (pick . "cpu" "memory") -}}
{{- end -}}
{{- if and (eq $guard.writer "hook") (not $guard.isSet) -}}
# When the job "wait" has seen the cluster, this records that it exists. A rollback may need the earlier keys.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $guard.name }}
  labels: {{- include "theseus.labels" (list $ "hook") | nindent 4 }}
  annotations:
    kubernetes.io/description: Keeps the pods from starting an empty cluster. Do not delete it while the release is installed.
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
{{- $earlier := (lookup "v1" "ConfigMap" .Release.Namespace $guard.name).data | default dict }}
data: {{- set $earlier $guard.key "existing" | toYaml | nindent 2 }}
{{- end }}
{{- range $job, $events := $jobs }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  labels: {{- include "theseus.labels" (list $ "hook") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A job that could not start in time must not remove members long after Helm has given up.
  activeDeadlineSeconds: {{ eq $job "wait" | ternary 1200 240 }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{- include "theseus.podLabels" (list $ "hook") | nindent 8 }}
      {{- with $.Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "theseus.pod" $ | nindent 6 }}
      containers:
        - name: {{ $job }}
          {{- include "theseus.container" $ | nindent 10 }}
          command: [theseus, pod, {{ $job }}]
          env: {{- include "theseus.env" $ | nindent 12 }}
          resources: {{- $.Values.hooks.resources | default $resources | toYaml | nindent 12 }}
          {{- with include "theseus.secretMounts" $ }}
          volumeMounts: {{- trim . | nindent 12 }}
          {{- end }}
      {{- with include "theseus.secrets" $ }}
      volumes: {{- trim . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
