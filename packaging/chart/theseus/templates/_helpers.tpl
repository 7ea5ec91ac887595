{{/* `helm upgrade --reuse-values` brings no new defaults, so each value that 0.4.0 lacks may be absent. */}}

{{/* The limit leaves space for the suffixes that this chart and Kubernetes add. */}}
{{- define "theseus.name" -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-theseus") (contains "theseus" .Release.Name)) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,49}$" $name) -}}
{{- fail (printf "%q cannot name the Service and its pods: set fullnameOverride to at most 50 letters, digits and dashes, beginning with a letter" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "theseus.scheme" -}}
{{- if .Values.tls.secret -}} https {{- else -}} http {{- end -}}
{{- end -}}

{{/* The labels of an object, given the context, its component and any maps of further labels. Selectors use only "app". */}}
{{- define "theseus.labels" -}}
{{- $root := first . -}}
{{- $component := index . 1 -}}
{{- $name := include "theseus.name" $root -}}
{{- $labels := dict "app" (eq $component "member" | ternary $name (print $name "-" $component))
  "app.kubernetes.io/name" "theseus"
  "app.kubernetes.io/instance" $root.Release.Name
  "app.kubernetes.io/component" $component
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (print "theseus-" $root.Chart.Version | replace "+" "_") -}}
{{- range prepend (slice . 2) $root.Values.commonLabels -}}
{{- $labels = mergeOverwrite $labels (omit (. | default dict) "app") -}}
{{- end -}}
{{- toYaml $labels -}}
{{- end -}}

{{/* The same for a pod, without the versions: a new chart alone restarts no member. */}}
{{- define "theseus.podLabels" -}}
{{- $labels := include "theseus.labels" (append . (first .).Values.podLabels) | fromYaml -}}
{{- omit $labels "helm.sh/chart" "app.kubernetes.io/version" | toYaml -}}
{{- end -}}

{{/* What the specs of all pods share. */}}
{{- define "theseus.pod" -}}
# Kubernetes would give a Service named etcd variables that read as settings.
enableServiceLinks: false
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- if and (not .Values.imagePullSecrets) (.Values.global).imageRegistry (.Values.global).imagePullSecrets }}
imagePullSecrets:
{{- range .Values.global.imagePullSecrets }}
  - {{ ternary (dict "name" .) . (kindIs "string" .) | toJson }}
{{- end }}
{{- end }}
{{- $context := .Values.podSecurityContext }}
{{- if and $context .Values.openShift }}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" }}
{{- end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- end -}}

{{/* What all containers share. */}}
{{- define "theseus.container" -}}
{{- $repository := .Values.image.repository -}}
{{- $hasRegistry := regexMatch "^([^/]*[.:][^/]*|localhost)/" $repository -}}
{{- if and (.Values.global).imageRegistry (not $hasRegistry) -}}
{{- $repository = print (trimSuffix "/" .Values.global.imageRegistry) "/" $repository -}}
{{- end -}}
image: {{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{/* The Secrets with which a pod reaches the members, and where they are mounted. */}}
{{- define "theseus.secrets" -}}
{{- with .Values.tls.secret }}
- name: tls
  secret:
    secretName: {{ quote . }}
    items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
{{- end }}
{{- with .Values.auth.secret }}
- name: auth
  secret:
    secretName: {{ quote . }}
    items: [{key: password, path: password}]
{{- end }}
{{- end -}}

{{- define "theseus.secretMounts" -}}
{{- if .Values.tls.secret }}
- {name: tls, mountPath: /etc/theseus/tls, readOnly: true}
{{- end }}
{{- if .Values.auth.secret }}
- {name: auth, mountPath: /etc/theseus/auth, readOnly: true}
{{- end }}
{{- end -}}

{{/*
A member's variables, from which the jobs also learn how to reach the cluster. The peer URLs are
stored in the cluster, so their form must never change.
*/}}
{{- define "theseus.env" -}}
{{- $name := include "theseus.name" . -}}
{{- $scheme := include "theseus.scheme" . -}}
{{- $members := list -}}
{{- range until (int .Values.replicas) -}}
{{- $members = append $members (printf "%s-%d=%s://%s-%d.%s-peer:2380" $name . $scheme $name . $name) -}}
{{- end -}}
- {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
# With these two, a pod with an empty volume adds itself to a running cluster.
- {name: THESEUS_POD, value: "1"}
- {name: ETCD_ON_DATA_LOSS, value: replace}
- {name: ETCD_NAME, value: $(POD)}
- {name: ETCD_DATA_DIR, value: /var/lib/theseus/data}
- {name: ETCD_LISTEN_CLIENT_URLS, value: "{{ $scheme }}://0.0.0.0:2379"}
- {name: ETCD_ADVERTISE_CLIENT_URLS, value: "{{ $scheme }}://$(POD).{{ $name }}-peer.$(NAMESPACE).svc:2379"}
- {name: ETCD_LISTEN_PEER_URLS, value: "{{ $scheme }}://0.0.0.0:2380"}
- {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "{{ $scheme }}://$(POD).{{ $name }}-peer:2380"}
- name: ETCD_INITIAL_CLUSTER
  value: {{ join "," $members }}
- {name: ETCD_INITIAL_CLUSTER_TOKEN, value: {{ quote $name }}}
- {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
{{- if .Values.tls.secret }}
- {name: ETCD_CERT_FILE, value: /etc/theseus/tls/tls.crt}
- {name: ETCD_KEY_FILE, value: /etc/theseus/tls/tls.key}
{{- if .Values.tls.clientCertAuth }}
- {name: ETCD_TRUSTED_CA_FILE, value: /etc/theseus/tls/ca.crt}
- {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
{{- end }}
- {name: ETCD_PEER_CERT_FILE, value: /etc/theseus/tls/tls.crt}
- {name: ETCD_PEER_KEY_FILE, value: /etc/theseus/tls/tls.key}
- {name: ETCD_PEER_TRUSTED_CA_FILE, value: /etc/theseus/tls/ca.crt}
- {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
# A peer is recognized by its certificate's name, because DNS lags behind a pod's address.
- {name: ETCD_PEER_CERT_ALLOWED_HOSTNAME, value: {{ $name }}-0.{{ $name }}-peer}
- {name: ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION, value: "true"}
# For `kubectl exec POD -- etcdctl`.
- {name: ETCDCTL_CACERT, value: /etc/theseus/tls/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/theseus/tls/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/theseus/tls/tls.key}
{{- end }}
{{- if .Values.auth.secret }}
- {name: THESEUS_ROOT_PASSWORD_FILE, value: /etc/theseus/auth/password}
{{- end }}
{{- end -}}

{{/* The variables for the values "settings" and "extraEnvVars", and the default quota. */}}
{{- define "theseus.settings" -}}
{{- $taken := list "ETCD_CONFIG_FILE" "ETCD_INITIAL_CLUSTER_STATE" "ETCD_FORCE_NEW_CLUSTER" "ETCD_WAL_DIR"
  "THESEUS_CLUSTER_STATE" "THESEUS_DEFAULT_RETENTION" "THESEUS_SERVICE_ACCOUNT" -}}
{{- range include "theseus.env" . | fromYamlArray -}}
{{- $taken = append $taken .name -}}
{{- end -}}
{{- $flags := .Files.Lines "settings.txt" -}}
{{- range $flag, $value := .Values.settings }}
{{- $variable := print "ETCD_" (upper (replace "-" "_" $flag)) }}
{{- if has $variable $taken }}
{{- fail (printf "settings.%s would conflict with how the chart runs its members: remove it" $flag) }}
{{- end }}
{{- if not (has $flag $flags) }}
{{- fail (printf "settings.%s is not a server flag: see `theseus serve --help`; set a flag of a newer image in extraEnvVars" $flag) }}
{{- end }}
{{- $taken = append $taken $variable }}
{{- /* toJson keeps a large number from being written with an exponent. */}}
- {name: {{ $variable }}, value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}}
{{- end }}
{{- range .Values.extraEnvVars }}
{{- if has .name $taken }}
{{- fail (printf "extraEnvVars: %s would conflict with the chart or with another value: remove it" .name) }}
{{- end }}
{{- $taken = append $taken .name }}
- {{ toJson . }}
{{- end }}
{{- if not (has "ETCD_QUOTA_BACKEND_BYTES" $taken) }}
- {name: ETCD_QUOTA_BACKEND_BYTES, value: {{ include "theseus.quota" .Values.storage.size | quote }}}
{{- end }}
{{- end -}}

{{/* Half of a volume of the given size, between the server's default of 2 GiB and the 8 GiB of `theseus cluster create`. */}}
{{- define "theseus.quota" -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[MGT]i?" .)) 0.5 | int64 | max 2147483648 | min 8589934592 -}}
{{- end -}}

{{/* The spec of a claim, given the values of its storage. */}}
{{- define "theseus.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources: {requests: {storage: {{ .size }}}}
{{- end -}}
