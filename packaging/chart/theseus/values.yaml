# docs/operate/helm.md is the guide to this chart. values.schema.json checks these values.

# The name of the StatefulSet and its Service. By default it is the release's name, followed by
# "-theseus" unless it has that word already. It cannot change later.
fullnameOverride: ""

# 1, 3, 5 or 7. Change it here, not with `kubectl scale`.
replicas: 3

image:
  repository: theseus # if it names no registry, global.imageRegistry goes in front
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Each member's volume. Kubernetes does not let these values change later.
storage:
  size: 8Gi
  className: "" # the default class

# A member uses up to a third of its memory limit or, without one, of the node's memory.
resources:
  requests: {cpu: 100m, memory: 256Mi}

# Further server flags, such as {quota-backend-bytes: 8GiB, auto-compaction-retention: 1h}.
# By default a new cluster keeps an hour of history, and the quota is half of storage.size, from 2 to 8 GiB.
settings: {}
# For the members, in the syntax of a pod.
extraEnvVars: []
extraVolumes: []
extraVolumeMounts: []

# The Service for clients.
service:
  type: "" # ClusterIP, the default, NodePort or LoadBalancer
  port: 2379
  nodePort: 0 # any
  loadBalancerSourceRanges: []
  labels: {}
  annotations: {}

networkPolicy:
  # Lets only the members reach the peer port, where anybody could act as a member. It is off only
  # if this is false and "peers" is an empty list.
  enabled: true
  # Who else may reach the peer port, such as members outside this release, as the "from" of a rule.
  peers: []
  # Who may reach the client and metrics ports besides the chart's own pods, in the same form. Empty allows
  # everybody, unless Helm finds that another NetworkPolicy already restricts the members.
  clients: []

# The members' account. Unless one of these is set, it is the namespace's default, with its pull secrets.
serviceAccount:
  create: false
  name: ""
  annotations: {}

rbac:
  # A Role with which the members handle a scale-down and record that the cluster exists. With auto, they
  # get it wherever the hooks do not run: under `helm template`, Kustomize and Argo CD. Or true, or false.
  create: auto

tls:
  # A Secret with tls.crt, tls.key and ca.crt turns TLS on for clients and peers. Set it at the
  # installation. The certificate must be valid for servers and clients, and for these names:
  #   NAME, NAME.NAMESPACE.svc, *.NAME-peer, *.NAME-peer.NAMESPACE.svc, 127.0.0.1
  secret: ""
  # Whether clients need a certificate from that CA too.
  clientCertAuth: false

auth:
  # A Secret whose key "password" is root's password. A new cluster then starts with authentication on.
  secret: ""

backup:
  # Runs `theseus backup run`, which takes full backups and archives every change.
  enabled: false
  # A bucket, such as s3://backups/prod. Without one, the archive is on a volume that outlives the release.
  bucket: ""
  storage:
    size: 32Gi
    className: ""
  # The bucket's credentials: a Secret with variables such as AWS_ACCESS_KEY_ID, or a service account.
  credentialsSecret: ""
  serviceAccountName: ""
  # For Azure's workload identity: {azure.workload.identity/use: "true"}.
  podLabels: {}
  # A Secret whose key "identity" is an age private key. The archive is then encrypted.
  encryptionSecret: ""
  fullEvery: 6h
  # What pruning keeps, such as hourly=48,daily=30,changes=7d, or "all". Without it, a new archive keeps
  # daily=7,weekly=4,monthly=6,changes=7d, and one that already had backups keeps everything.
  keep: ""
  resources:
    requests: {cpu: 50m, memory: 128Mi}

prometheus:
  # Adds PodMonitors and a PrometheusRule, which need the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}

# Helm runs a job after an installation and before an upgrade or a rollback.
hooks:
  # Without the second one, a scale-down needs rbac.create.
  beforeUpgrade: true
  # By default, small requests and the members' limits.
  resources: {}

# Labels for all objects, and for all pods. The label "app" is the chart's own.
commonLabels: {}
podLabels: {}
podAnnotations: {}
# Leaves the three IDs out of podSecurityContext, so that OpenShift can assign them.
openShift: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# The members' affinity. By default they prefer different nodes.
affinity: {}
topologySpreadConstraints: []
