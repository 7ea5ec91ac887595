# A three-member cluster for applications in Kubernetes, with one volume per member. Clients
# connect to http://theseus:2379. For TLS, mount a Secret and set the ETCD_*_FILE variables
# (docs/operate/security.md). Without TLS, allow only the members to reach port 2380.
apiVersion: v1
kind: Service
metadata:
  name: theseus
  labels: {app: theseus}
spec:
  selector: {app: theseus}
  ports:
    - {name: client, port: 2379}
---
apiVersion: v1
kind: Service
metadata:
  name: theseus-peer
  labels: {app: theseus}
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: theseus}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: theseus
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: theseus}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: theseus
  labels: {app: theseus}
spec:
  serviceName: theseus-peer
  replicas: 3
  # Start all pods at once: no member is ready until there is a quorum.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: theseus}}
  template:
    metadata:
      labels: {app: theseus}
    spec:
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: theseus}}
      containers:
        - name: theseus
          image: theseus:0.2.0
          # etcd's image has this program too, so `theseus upgrade` can move between the two.
          command: [etcd]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: ETCD_NAME, value: $(POD)}
            - {name: ETCD_DATA_DIR, value: /var/lib/theseus/data}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:2379"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(POD).theseus-peer:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(POD).theseus-peer:2380"}
            - name: ETCD_INITIAL_CLUSTER
              value: theseus-0=http://theseus-0.theseus-peer:2380,theseus-1=http://theseus-1.theseus-peer:2380,theseus-2=http://theseus-2.theseus-peer:2380
            - {name: ETCD_INITIAL_CLUSTER_TOKEN, value: theseus}
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          startupProbe:
            httpGet: {port: metrics, path: /readyz}
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 10
            failureThreshold: 8
          readinessProbe:
            httpGet: {port: metrics, path: /readyz}
            periodSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /var/lib/theseus}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
