# See docs/operating/kubernetes.md. All objects are named after the release.

fullnameOverride: ""   # used in place of the release's name; keep it after the installation
cluster: shop          # the name given to replctl init
replicas: 3            # data nodes: at least 3, or 2 with a witness and allowOneCopy
secret: ""             # your Secret with the keys and the password; default: the release's name
reshardSecret: ""      # Secret with the login for replctl reshard, mounted at /reshard
acl: false             # true: load users from the Secret's users.acl
clientCertificates: false # true: clients need a certificate signed by the Secret's client-ca.crt
domain: ""             # suffix of the pods' DNS names; NAMESPACE.svc for clients in other namespaces,
                       # which is the default in cluster mode with credentials.generate

# A Job makes the Secrets RELEASE, RELEASE-client and RELEASE-authority, which outlast the release.
credentials:
  generate: false      # true also turns on acl and, without cluster mode, forwardService
  renewal: ""          # a new text, like a date, renews the nodes' certificates and restarts the pods

# Clients connect without TLS, and a password alone gives the rights of app. The operator logs in as
# the user operator. Needs credentials.generate. A later change interrupts clients until all pods
# have restarted.
insecureClients:
  enabled: false
  from: []             # the peers in the NetworkPolicy; default: all pods of the namespace

image:
  repository: localhost/repld
  tag: ""              # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []      # like [{name: registry}]

storage:
  size: 20Gi           # to raise it, see "Grow the volumes" in the manual
  className: ""        # default: the default StorageClass

resources:             # of a data node
  requests: {cpu: 250m, memory: 512Mi}
helperResources:       # of the Job, the updater, and a data node's containers claim and role-label
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 128Mi}
agentResources:        # of the sidecar repld.agent
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 512Mi}

# The user of all containers. Keep it after the installation, because it owns the data.
userId: 10001          # auto: the platform assigns the user and the fsGroup, as OpenShift does
groupId: ""            # default: userId

# Further settings of repld.yml, like {state: {cache: 1GiB}} or a list of groups. The witness gets
# those in witness-settings.yaml.
config: {}
# Further environment of the data nodes, like [{secretRef: {name: s3-credentials}}].
envFrom: []

# Cluster mode. Keep these values after the installation. replctl reshard copies the data into a
# second release that has others.
sharding:
  shards: 0            # groups on the ports from 6379 on; 0: no cluster mode
  firstNodes: 0        # with several shards: replicas at the installation
  copies: 3            # data nodes of each shard: 3, or 2 with allowOneCopy
  slotSpace: ""        # default: derived from the namespace and the release's name

# Backups and log archiving. The credentials come from envFrom or the ServiceAccount's role.
archive:
  url: ""              # like s3://bucket/prefix?region=eu-west-1 or azure://account/container/prefix
  backupEvery: 1d
  retain: 7d
  encrypted: false     # true: with the Secret's archive-key, from replctl backup keygen
  keySecret: ""        # another Secret that has archive-key; required with credentials.generate

# The ServiceAccount of the data nodes.
serviceAccount:
  name: ""             # an existing one; default: the chart creates RELEASE
  annotations: {}      # like {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/repld"}

# The Deployment RELEASE-updater, which replaces outdated pods without a loss of quorum.
updater:
  enabled: true        # false: a pod is updated only when you delete it
  imageTag: ""         # default: image.tag; a version below the chart's is replaced by the chart's

# Nodes that replctl node remove has removed. Lowering replicas is refused for any other.
removedNodes: []

# Permits two data nodes, also in a shard or a group, and sets sync.policy to shrink. While one of
# them is down or stalls, writes are acknowledged with one copy, and are lost with that disk.
allowOneCopy: false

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

# For all pods: the nodes, the Job, the updater, and one with the sidecar repld.agent.
podAnnotations: {}
podLabels: {}
extraVolumes: []       # like [{name: ca, configMap: {name: ca}}]; create those before the release
extraVolumeMounts: []  # in all of the chart's containers, like [{name: ca, mountPath: /etc/pki/tls/certs}]

disruptionBudget: true # evict at most one pod at a time
activeService: true    # the Service RELEASE-active, for which the data nodes may patch their pods
forwardService: false  # the Service RELEASE-forward, on which every data node takes writes

# Objects for the Prometheus Operator.
monitoring:
  podMonitor: false
  rules: false         # the alerts of alert-rules.yml; enable in only one release
  labels: {}           # by which Prometheus selects both
