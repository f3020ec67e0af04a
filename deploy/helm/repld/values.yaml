# See docs/operating/platforms.md. All objects are named after the release.

cluster: shop          # the name given to replctl init
replicas: 3            # data nodes: at least 3, or 2 with a witness
secret: ""             # existing Secret with the keys and the password; default: the release's name
acl: false             # true: load users from the Secret's users.acl
clientCertificates: false # true: clients need a certificate signed by the Secret's client-ca.crt
domain: ""             # suffix of the pods' DNS names; NAMESPACE.svc for clients in other namespaces

image:
  repository: localhost/repld
  tag: ""              # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []      # like [{name: registry}]

storage:
  size: 20Gi
  className: ""        # default: the default StorageClass

resources:
  requests: {cpu: 250m, memory: 512Mi}

# Further settings of repld.yml for the data nodes, like {state: {cache: 1GiB}}. The witness gets
# the sections failover, heartbeat, log and token.
config: {}
# Further environment of the data nodes, like [{secretRef: {name: s3-credentials}}].
envFrom: []

# A node that votes and holds no data.
witness:
  enabled: false
  storage:
    size: 1Gi
    className: ""
  resources:
    requests: {cpu: 50m, memory: 64Mi}

antiAffinity:
  required: true       # false lets pods share a machine, whose loss can then lose writes
  topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

disruptionBudget: true # evict at most one pod at a time
activeService: true    # the Service RELEASE-active, for which the data nodes may patch their pods

# Objects for the Prometheus Operator.
monitoring:
  podMonitor: false
  rules: false         # the alerts of alert-rules.yml; enable in only one release
  labels: {}           # by which Prometheus selects both
