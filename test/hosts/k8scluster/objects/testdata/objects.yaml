apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec:
    replicas: 3
    selector: {matchLabels: {app: web}}
    template: &template
      metadata: {labels: {app: web}}
      spec: &pod
        containers:
        - name: web
          image: nginx:1.27
          ports: [{name: http, containerPort: 80}]
          env: [{name: DEBUG, value: "no"}, {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          resources: {requests: {cpu: 100m, memory: 1.5Gi}}
          readinessProbe: {httpGet: {port: http}}
          securityContext: {runAsUser: 0, privileged: false}
        volumes: [{name: cache, emptyDir: {}}, {name: settings, configMap: {name: web}}]
- {apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: *pod}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: web}
  spec:
    selector: {matchLabels: {app: web}}
    template: *template
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: web}, spec: *claim}
- {apiVersion: apps/v1, kind: DaemonSet, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, template: *template}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: web}
  spec: &job {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}
- {apiVersion: batch/v1, kind: CronJob, metadata: {name: web}, spec: {schedule: "* * * * *", jobTemplate: {spec: *job}}}
- {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, ports: [{port: 80, targetPort: http}]}}
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: web}
  data: {page: "<b>caf\u00e9 \U0001F600</b>\n  & more\n", empty: "", number: "010"}
  binaryData: {bytes: AP8=, none: ""}
- {apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {password: hidden}}
- {apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {taints: [{key: a, effect: NoSchedule}]}}
- {apiVersion: v1, kind: Event, metadata: {name: web}, involvedObject: {namespace: shop, name: web}, message: pulled}
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: web}, spec: {renewTime: "2026-01-02T03:04:05.000600Z"}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: web}
  spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web}
  spec: {rules: [{http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
- {apiVersion: example.com/v1, kind: Widget, metadata: {name: web}, spec: {color: red, sizes: [9007199254740993, 0.5, null]}}
- {apiVersion: example.com/v1, kind: Region, metadata: {name: north}}
