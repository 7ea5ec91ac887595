# A control-plane member that replaces kubeadm's /etc/kubernetes/manifests/etcd.yaml.
# Replace NODE and NODE_IP. The flags, certificates, data directory and probes are the ones that
# kubeadm uses, so an existing manifest needs only a new image. `theseus upgrade` makes that
# change one member at a time and can roll it back: see docs/operate/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels: {component: etcd, tier: control-plane}
  # kubeadm uses this annotation to find the members when a node joins, leaves or is upgraded.
  annotations: {kubeadm.kubernetes.io/etcd.advertise-client-urls: "https://NODE_IP:2379"}
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: etcd
      image: theseus:0.10.0
      command:
        - etcd
        - --name=NODE
        - --data-dir=/var/lib/etcd
        - --advertise-client-urls=https://NODE_IP:2379
        - --listen-client-urls=https://127.0.0.1:2379,https://NODE_IP:2379
        - --initial-advertise-peer-urls=https://NODE_IP:2380
        - --listen-peer-urls=https://NODE_IP:2380
        - --initial-cluster=NODE=https://NODE_IP:2380
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --snapshot-count=10000
        - --feature-gates=InitialCorruptCheck=true
        - --watch-progress-notify-interval=5s
      resources:
        requests: {cpu: 100m, memory: 100Mi}
      startupProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz, scheme: HTTP}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 24
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez, scheme: HTTP}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz, scheme: HTTP}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      volumeMounts:
        - {name: etcd-data, mountPath: /var/lib/etcd}
        - {name: etcd-certs, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
  volumes:
    - name: etcd-data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: etcd-certs
      hostPath: {path: /etc/kubernetes/pki/etcd, type: DirectoryOrCreate}
