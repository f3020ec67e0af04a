# A cluster of three data nodes. Read docs/operating/kubernetes.md first: the Secret must already
# exist.
apiVersion: v1
kind: ConfigMap
metadata: {name: repld}
data:
  repld.yml: | # the same for all pods: the node's name and its certificate come from the environment
    cluster: shop
    data: /data
    listen: ":7600"
    peers:
      - {name: repld-0, addr: "repld-0.repld:7600", client: "repld-0.repld:6379"}
      - {name: repld-1, addr: "repld-1.repld:7600", client: "repld-1.repld:6379"}
      - {name: repld-2, addr: "repld-2.repld:7600", client: "repld-2.repld:6379"}
    failover: {mode: automatic}
    client: {tcp: ":6379", password_file: /secret/password}
    sentinel: {listen: ":26379"}
    admin: {http: ":7680"}
    hooks: {on_role_change: [/usr/local/bin/replctl, pod-role]}
---
apiVersion: v1
kind: Service
metadata: {name: repld} # names of the pods
spec:
  clusterIP: None
  publishNotReadyAddresses: true # else the nodes never find each other
  selector: {app: repld}
  ports: [{name: peers, port: 7600}, {name: redis, port: 6379}, {name: sentinel, port: 26379}]
---
apiVersion: v1
kind: Service
metadata: {name: repld-active} # for clients that know one address
spec:
  selector: {app: repld, repld.io/role: active}
  ports: [{name: redis, port: 6379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: repld}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: repld}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: repld}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: repld}
rules:
  - {apiGroups: [""], resources: [pods], resourceNames: [repld-0, repld-1, repld-2], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: repld}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: repld}
subjects: [{kind: ServiceAccount, name: repld}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: repld}
spec:
  serviceName: repld
  replicas: 3
  podManagementPolicy: Parallel # the first pod alone cannot elect an active, so it would never become ready
  selector: {matchLabels: {app: repld}}
  template:
    metadata: {labels: {app: repld}}
    spec:
      serviceAccountName: repld
      terminationGracePeriodSeconds: 45 # more than stop.timeout: the active hands over first
      securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: repld}}}
      containers:
        - name: repld
          image: repld:latest
          args: [--config, /etc/repld/repld.yml]
          env:
            - {name: REPLD_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: REPLD_TLS_CA, value: /secret/ca.crt}
            - {name: REPLD_TLS_CERT, value: /secret/$(REPLD_NODE).crt}
            - {name: REPLD_TLS_KEY, value: /secret/$(REPLD_NODE).key}
            - {name: REPLD_CLIENT_TLS_CERT, value: /secret/$(REPLD_NODE).crt}
            - {name: REPLD_CLIENT_TLS_KEY, value: /secret/$(REPLD_NODE).key}
            - {name: REPLD_SENTINEL_TLS_CERT, value: /secret/$(REPLD_NODE).crt}
            - {name: REPLD_SENTINEL_TLS_KEY, value: /secret/$(REPLD_NODE).key}
            - {name: REPLD_SENTINEL_ANNOUNCE, value: "$(REPLD_NODE).repld:26379"}
          ports: [{containerPort: 7600}, {containerPort: 6379}, {containerPort: 26379}, {containerPort: 7680}]
          lifecycle: {postStart: {exec: {command: [/usr/local/bin/replctl, pod-role, standby]}}} # resets the label left by a killed active
          livenessProbe: {httpGet: {path: /livez, port: 7680}, periodSeconds: 10, failureThreshold: 6} # not /readyz: a standby that is being seeded is healthy
          readinessProbe: {httpGet: {path: /readyz, port: 7680}, periodSeconds: 2}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/repld}
            - {name: secret, mountPath: /secret}
      volumes:
        - {name: config, configMap: {name: repld}}
        - {name: secret, secret: {secretName: repld, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
