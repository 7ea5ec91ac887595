settings: {quota-backend-bytes: 8589934592, log-level: warn}
storage: {size: 100Gi, className: fast}
backup:
  enabled: true
  bucket: s3://backups/prod?region=a&sse=AES256
  credentialsSecret: aws
  serviceAccountName: backups
  encryptionSecret: age
  podLabels: {azure.workload.identity/use: "true"}
hooks: {beforeUpgrade: false}
imagePullSecrets: [{name: registry}]
podAnnotations: {team: storage}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
priorityClassName: high
nodeSelector: {disk: ssd}
tolerations: [{key: storage, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
global: {imageRegistry: registry.example}
commonLabels: {owner: ops}
podLabels: {logs: kept}
service: {type: NodePort, port: 80, nodePort: 31379, annotations: {a: b}, labels: {c: d}}
serviceAccount: {annotations: {role: member}}
extraEnvVars: [{name: GOGC, value: "50"}]
extraVolumes: [{name: jwt, secret: {secretName: jwt}}]
extraVolumeMounts: [{name: jwt, mountPath: /jwt}]
networkPolicy: {enabled: true, clients: [{podSelector: {matchLabels: {client: app}}}]}
