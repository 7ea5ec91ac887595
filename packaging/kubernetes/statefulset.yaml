# A three-member cluster for applications in Kubernetes, with one volume per member. Clients
# connect to http://theseus:2379. There is no TLS, so a NetworkPolicy lets only the members reach
# port 2380. It opens all other ports: if your own policies restrict them, delete its second rule.
# docs/operate/helm.md has a step for after the first start.
#
# Generated from packaging/chart/theseus by TestSample in test/hosts/k8scluster/chart.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: theseus
  labels:
    app: theseus
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: theseus
    app.kubernetes.io/name: theseus
spec:
  podSelector: {matchLabels: {app: theseus}}
  policyTypes: [Ingress]
  ingress:
    # Whoever reaches the peer port can act as a member.
    - ports: [{port: 2380}]
      from:
        - podSelector: {matchLabels: {app: theseus}}
    # All other ports stay open: those for clients and metrics, and those of any sidecar.
    - ports: [{port: 2379}, {port: 2381}, {port: 1, endPort: 2378}, {port: 2382, endPort: 65535}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: theseus
  labels:
    app: theseus
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: theseus
    app.kubernetes.io/name: theseus
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: theseus}}
---
# With a record that the cluster exists, the pods start no empty one even if all volumes are lost.
apiVersion: v1
kind: ConfigMap
metadata:
  name: theseus-state
  labels:
    app: theseus
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: theseus
    app.kubernetes.io/name: theseus
---
apiVersion: v1
kind: Service
metadata:
  name: theseus
  labels:
    app: theseus
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: theseus
    app.kubernetes.io/name: theseus
spec:
  selector: {app: theseus}
  ports:
    - name: client
      port: 2379
      targetPort: 2379
---
apiVersion: v1
kind: Service
metadata:
  name: theseus-peer
  labels:
    app: theseus
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: theseus
    app.kubernetes.io/name: theseus
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app: theseus}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: theseus
  labels:
    app: theseus
    app.kubernetes.io/component: member
    app.kubernetes.io/instance: theseus
    app.kubernetes.io/name: theseus
spec:
  serviceName: theseus-peer
  replicas: 3
  # Start all pods at once: no member is ready until there is a quorum.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: theseus}}
  template:
    metadata:
      labels:
        app: theseus
        app.kubernetes.io/component: member
        app.kubernetes.io/instance: theseus
        app.kubernetes.io/name: theseus
    spec:
      terminationGracePeriodSeconds: 60
      serviceAccountName: "default"
      automountServiceAccountToken: false
      # Kubernetes would give a Service named etcd variables that read as settings.
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: theseus}}
      containers:
        - name: theseus
          image: theseus:0.10.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          # etcd's image has this program too, so `theseus upgrade` can move between the two.
          command: [etcd]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            # With these two, a pod with an empty volume adds itself to a running cluster.
            - {name: THESEUS_POD, value: "1"}
            - {name: ETCD_ON_DATA_LOSS, value: replace}
            - {name: ETCD_NAME, value: $(POD)}
            - {name: ETCD_DATA_DIR, value: /var/lib/theseus/data}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "http://0.0.0.0:2379"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(POD).theseus-peer.$(NAMESPACE).svc:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(POD).theseus-peer:2380"}
            - name: ETCD_INITIAL_CLUSTER
              value: theseus-0=http://theseus-0.theseus-peer:2380,theseus-1=http://theseus-1.theseus-peer:2380,theseus-2=http://theseus-2.theseus-peer:2380
            - {name: ETCD_INITIAL_CLUSTER_TOKEN, value: "theseus"}
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
            - name: ETCD_INITIAL_CLUSTER_STATE
              valueFrom: {configMapKeyRef: {name: theseus-state, key: "ETCD_INITIAL_CLUSTER_STATE", optional: true}}
            - name: THESEUS_DEFAULT_RETENTION
              valueFrom: {configMapKeyRef: {name: theseus-state, key: THESEUS_DEFAULT_RETENTION, optional: true}}
            - {name: ETCD_QUOTA_BACKEND_BYTES, value: "4294967296"}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          # A member that is blocked or catching up is live. One that is still opening its data does
          # not respond, and gets a day for that.
          startupProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 43200
          livenessProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 8
          readinessProbe:
            httpGet: {port: metrics, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/theseus}
  volumeClaimTemplates:
    # The API server adds these two fields, and Argo CD would report that as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
