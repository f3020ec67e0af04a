# Generated from deploy/helm/repld by `make manifest`. See docs/operating/kubernetes.md.
---
# Source: repld/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: repld}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: repld, app.kubernetes.io/instance: repld}}

---
# Source: repld/templates/service-account.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: repld

---
# Source: repld/templates/updater.yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: repld-updater}
---
# Source: repld/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: repld}
data:
  repld.yml: |
    admin:
      http: :7680
      socket: /run/repld/admin.sock
    client:
      password_file: /secret/password
      socket: /run/repld/client.sock
      tcp: :6379
    cluster: shop
    data: /var/lib/repld
    failover:
      mode: automatic
    listen: :7600
    peers:
    - addr: repld-0.repld:7600
      client: repld-0.repld:6379
      name: repld-0
    - addr: repld-1.repld:7600
      client: repld-1.repld:6379
      name: repld-1
    - addr: repld-2.repld:7600
      client: repld-2.repld:6379
      name: repld-2
    role: data
    sentinel:
      listen: :26379

---
# Source: repld/templates/active-service.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: repld}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
    resourceNames:
      - repld-0
      - repld-1
      - repld-2
---
# Source: repld/templates/updater.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: repld-updater}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: ["repld"]}
  - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: ["repld-0","repld-1","repld-2"]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: ["repld-0","repld-1","repld-2"]}
---
# Source: repld/templates/active-service.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: repld}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: repld}
subjects: [{kind: ServiceAccount, name: repld}]

---
# Source: repld/templates/updater.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: repld-updater}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: repld-updater}
subjects: [{kind: ServiceAccount, name: repld-updater}]
---
# Source: repld/templates/active-service.yaml
apiVersion: v1
kind: Service
metadata: {name: repld-active}
spec:
  selector: {app: repld, repld.io/role: active}
  ports: [{name: redis, port: 6379}]
---
# Source: repld/templates/headless-service.yaml
apiVersion: v1
kind: Service
metadata: {name: repld}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node must reach its peers to become ready
  selector: {app: repld}
  ports:
    - {name: peers, port: 7600}
    - {name: sentinel, port: 26379}
    - {name: redis, port: 6379}

---
# Source: repld/templates/updater.yaml
apiVersion: apps/v1
kind: Deployment
metadata: {name: repld-updater}
spec:
  replicas: 1
  strategy: {type: Recreate}
  progressDeadlineSeconds: 86400 # the pod is ready once the update is complete
  selector: {matchLabels: {app: repld-updater}}
  template:
    metadata:
      labels:
        app: repld-updater
        app.kubernetes.io/name: repld-updater # not a node, and outside the disruption budget
        app.kubernetes.io/instance: repld
    spec:
      serviceAccountName: repld-updater
      enableServiceLinks: false # repld would read the REPLD_ variables of Services as settings
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: updater
          image: localhost/repld:0.10.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          command: [/usr/bin/replctl, pod-update, --chart, "392bbf3f46c5f50e", repld]
          resources: {"limits":{"memory":"128Mi"},"requests":{"cpu":"10m","memory":"32Mi"}}
          readinessProbe: {httpGet: {path: /readyz, port: 7680}, periodSeconds: 2, failureThreshold: 1}

---
# Source: repld/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: repld
  annotations: {checksum/chart: "392bbf3f46c5f50e"}
spec:
  serviceName: repld
  replicas: 3
  podManagementPolicy: Parallel # the first pod cannot become ready alone
  # Kubernetes would replace a pod even while another voter is down, so it replaces none.
  updateStrategy: {type: OnDelete}
  selector: {matchLabels: {app: repld}}
  template:
    metadata:
      labels:
        app: repld
        app.kubernetes.io/name: repld
        app.kubernetes.io/instance: repld
      annotations:
        kubectl.kubernetes.io/default-container: repld
        checksum/config: de87efeaa18028ca90db4ee07bd61b0d7a7f4756a137c401afc26c7ef02b4f22
    spec:
      serviceAccountName: repld
      terminationGracePeriodSeconds: 60 # more than preStop and stop.timeout
      enableServiceLinks: false # repld would read the REPLD_ variables of Services as settings
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app.kubernetes.io/name: repld, app.kubernetes.io/instance: repld}}
      containers:
        - name: repld
          image: localhost/repld:0.10.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - {name: REPLD_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: REPLD_ANNOUNCE, value: "$(REPLD_NODE).repld:7600"}
            - {name: REPLD_TLS_CA, value: /secret/ca.crt}
            - {name: REPLD_TLS_CERT, value: /secret/node.crt}
            - {name: REPLD_TLS_KEY, value: /secret/node.key}
            - {name: REPLD_SENTINEL_ANNOUNCE, value: "$(REPLD_NODE).repld:26379"}
            - {name: REPLD_SENTINEL_TLS_CERT, value: /secret/node.crt}
            - {name: REPLD_SENTINEL_TLS_KEY, value: /secret/node.key}
            - {name: REPLD_CLIENT_TLS_CERT, value: /secret/node.crt}
            - {name: REPLD_CLIENT_TLS_KEY, value: /secret/node.key}
          ports:
            - {name: peers, containerPort: 7600}
            - {name: sentinel, containerPort: 26379}
            - {name: http, containerPort: 7680}
            - {name: redis, containerPort: 6379}
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          startupProbe: # recovery reads the whole log
            {httpGet: {path: /livez, port: http}, periodSeconds: 2, failureThreshold: 1800}
          livenessProbe: # not /readyz, which fails while a standby is seeded
            {httpGet: {path: /livez, port: http}, timeoutSeconds: 5, failureThreshold: 6}
          readinessProbe: # a new group has no active until most pods are updated
            {httpGet: {path: "/readyz?new=skip", port: http}, periodSeconds: 2}
          lifecycle: # it cannot prevent the stop, but keeps other nodes from draining
            preStop: {exec: {command: [/usr/bin/replctl, drain, --timeout, 10s]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/repld}
            - {name: run, mountPath: /run/repld}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/repld}
            # Single files, so that the container cannot read the keys of other nodes.
            - {name: secret, subPathExpr: $(REPLD_NODE).key, mountPath: /secret/node.key}
            - {name: secret, subPathExpr: $(REPLD_NODE).crt, mountPath: /secret/node.crt}
            - {name: secret, subPath: ca.crt, mountPath: /secret/ca.crt}
            - {name: secret, subPath: password, mountPath: /secret/password}
        - name: role-label
          image: localhost/repld:0.10.0
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          command: [/usr/bin/replctl, pod-role, --watch, "http://127.0.0.1:7680/active"]
          resources: {"limits":{"memory":"128Mi"},"requests":{"cpu":"10m","memory":"32Mi"}}
      volumes:
        - {name: run, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: repld}}
        - name: secret
          secret:
            secretName: repld
            defaultMode: 0440
            items:
              - {key: ca.crt, path: ca.crt}
              - {key: password, path: password}
              - {key: repld-0.crt, path: repld-0.crt}
              - {key: repld-0.key, path: repld-0.key}
              - {key: repld-1.crt, path: repld-1.crt}
              - {key: repld-1.key, path: repld-1.key}
              - {key: repld-2.crt, path: repld-2.crt}
              - {key: repld-2.key, path: repld-2.key}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
