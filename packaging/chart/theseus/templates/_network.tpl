{{/*
The values of the NetworkPolicy. `helm upgrade --reuse-values` also reuses the defaults of the old chart, and before
0.9.0 the policy was off by default. Such values lack "peers", unless the user has listed some. They get the policy,
without the list of clients, which had no effect then.
*/}}
{{- define "theseus.networkPolicy" -}}
{{- $values := .Values.networkPolicy | default dict -}}
{{- if $values.enabled -}}
{{- toJson $values -}}
{{- else if or $values.peers (not (hasKey $values "peers")) -}}
{{- dict "enabled" true "reused" true "peers" $values.peers | toJson -}}
{{- else -}}
{{- dict "enabled" false | toJson -}}
{{- end -}}
{{- end -}}

{{/*
Whether another NetworkPolicy restricts who reaches the members. Policies only add up, so a rule for everybody would
lift that restriction. A release that has such a rule already keeps it, because its clients may depend on it.
*/}}
{{- define "theseus.restrictedByOthers" -}}
{{- if .Capabilities.APIVersions.Has "networking.k8s.io/v1/NetworkPolicy" -}}
{{- $labels := include "theseus.podLabels" (list . "member") | fromYaml -}}
{{- $restricted := false -}}
{{- $open := false -}}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items -}}
{{- if eq .metadata.name $labels.app -}}
{{- range .spec.ingress -}}
{{- $open = or $open (not .from) -}}
{{- end -}}
{{- else if and (has "Ingress" .spec.policyTypes) (include "theseus.selects" (list .spec.podSelector $labels)) -}}
{{- $restricted = true -}}
{{- end -}}
{{- end -}}
{{- if and $restricted (not $open) -}} true {{- end -}}
{{- end -}}
{{- end -}}

{{/* Whether a label selector matches a map of labels. */}}
{{- define "theseus.selects" -}}
{{- $selector := first . | default dict -}}
{{- $labels := last . -}}
{{- $matches := true -}}
{{- range $key, $value := $selector.matchLabels -}}
{{- $matches = and $matches (hasKey $labels $key) (eq (get $labels $key) $value) -}}
{{- end -}}
{{- range $selector.matchExpressions -}}
{{- $found := and (hasKey $labels .key) (or (not .values) (has (get $labels .key) (.values | default list))) -}}
{{- $matches = and $matches (eq $found (has .operator (list "In" "Exists"))) -}}
{{- end -}}
{{- if $matches -}} true {{- end -}}
{{- end -}}
