{{/*
The guard against an empty start. The members read ETCD_INITIAL_CLUSTER_STATE from a key of a ConfigMap, which appears
once the cluster exists. Each possible writer has its own ConfigMap. In a shared one, an upgrade or a rollback would
remove the keys of the others, and Kustomize refuses a hook that has the name of an object.

  writer    ConfigMap     key                         when
  members   NAME-state    ETCD_INITIAL_CLUSTER_STATE  the chart is rendered without a cluster
  chart     NAME-guard    cluster                     Helm finds a cluster that an older chart has recorded
  hook      NAME-created  the installation's number   otherwise

The choice never changes for a release, because that would restart its pods. The members' key always counts too.
Helm leaves a hook behind at an uninstallation, so the next installation takes the next number. NAME-guard keeps it.
This returns the writer, the name, the key, and whether the key is set.
*/}}
{{- define "theseus.guard" -}}
{{- $state := print (include "theseus.name" .) "-state" -}}
{{- $own := print (include "theseus.name" .) "-guard" -}}
{{- $created := print (include "theseus.name" .) "-created" -}}
{{- $ownData := (lookup "v1" "ConfigMap" .Release.Namespace $own).data | default dict -}}
{{- $stateData := (lookup "v1" "ConfigMap" .Release.Namespace $state).data | default dict -}}
{{- $installations := (lookup "v1" "ConfigMap" .Release.Namespace $created).data | default dict -}}
{{- $last := 0 -}}
{{- range keys $installations -}}
{{- $last = max $last (atoi .) -}}
{{- end -}}
{{- $number := $ownData.installation | default (add1 $last | toString) -}}
{{- $recorded := has "existing" (list $ownData.cluster $stateData.ETCD_INITIAL_CLUSTER_STATE) -}}
{{- if not (include "theseus.live" .) -}}
{{- dict "writer" "members" "name" $state "key" "ETCD_INITIAL_CLUSTER_STATE" "isSet" false | toJson -}}
{{- else if and $recorded (not $ownData.installation) -}}
{{- dict "writer" "chart" "name" $own "key" "cluster" "isSet" true | toJson -}}
{{- else -}}
{{- dict "writer" "hook" "name" $created "key" $number "isSet" (hasKey $installations $number) | toJson -}}
{{- end -}}
{{- end -}}

{{/*
Whether Helm 4 owns the members' key, which a hook of the 0.4.0 and 0.5.0 charts wrote. Those charts need it after a
rollback. Server-side apply keeps it only while this chart renders it, or once the members own it too. Helm 3 is the
opposite: its rollback would remove the key if this chart rendered it.
*/}}
{{- define "theseus.helmOwnsOldGuard" -}}
{{- $state := lookup "v1" "ConfigMap" .Release.Namespace (print (include "theseus.name" .) "-state") -}}
{{- range ($state.metadata).managedFields -}}
{{- $ownsKey := hasKey (dig "fieldsV1" "f:data" dict .) "f:ETCD_INITIAL_CLUSTER_STATE" -}}
{{- $isHelm := hasKey (dig "fieldsV1" "f:metadata" "f:annotations" dict .) "f:meta.helm.sh/release-name" -}}
{{- if and $ownsKey $isHelm (eq .operation "Apply") -}} true {{- end -}}
{{- end -}}
{{- end -}}

{{/* What the chart puts into NAME-state. Add nothing: Helm 3 removes all data in a rollback to a revision without any. */}}
{{- define "theseus.state" -}}
{{- if include "theseus.helmOwnsOldGuard" . }}
ETCD_INITIAL_CLUSTER_STATE: existing
{{- end }}
{{- with include "theseus.retention" . }}
THESEUS_DEFAULT_RETENTION: {{ quote . }}
{{- end }}
{{- end -}}
