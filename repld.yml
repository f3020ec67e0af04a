# Reference configuration for one repld node. It lists every setting, with its default unless noted
# otherwise. Delete what you do not need. Relative paths start at this file's directory.
#
# A flag (--sync-k) overrides an environment variable (REPLD_SYNC_K), which overrides this file
# (sync.k). `repld check-config --config FILE` validates a file, and
# `repld print-config --config FILE` shows the effective values and their sources.

cluster: shop                     # required; the same on every node
node: a                           # required; unique in the cluster
data: /var/lib/repld              # required; each node needs its own directory

# All nodes, including this one. Use the same list on every node, or omit it for a single node.
# `addr` may be a list, with the preferred network first. `client` is the address to which other
# nodes direct clients. `mode` is for display only. Mark a witness with `role: witness`.
peers:
  - {name: a, addr: "192.0.2.11:7600"}
  - {name: b, addr: "192.0.2.12:7600"}
  - {name: c, addr: "192.0.2.13:7600", mode: lagged}

# Alternative to peers after `replctl node add`: data nodes from which to fetch the membership.
# join: ["192.0.2.11:7600", "192.0.2.12:7600"]

# Independent groups, each with its own data, socket and active (docs/operating/groups.md). A group
# inherits the rest of this file unless its entry overrides it.
# groups:
#   - {name: default}             # the only group if this list is omitted
#   - {name: orders, nodes: [a, b], client: {tcp: "127.0.0.1:6380"}}

# The Redis Cluster protocol. One group has all hash slots. Several groups share a slot_space, and
# each entry sets its slots, nodes and witnesses; `replctl init --shards` writes them.
# slots: 0-16383
# slot_space: 5f0c9b1e

# Mutual TLS 1.3 between nodes. Each certificate must name its node and be signed by the CA. Create
# them with `replctl certs init` and `issue`. Changed files are reloaded automatically.
tls:
  ca: /etc/repld/tls/ca.crt       # may hold several certificates during a CA rotation
  cert: /etc/repld/tls/a.crt
  key: /etc/repld/tls/a.key       # mode 0600

# Set to true to run without tls, on a trusted network only. Traffic is then in plain text, and
# anyone who can reach the port can impersonate a node.
# insecure: false

# listen: 192.0.2.11:7600         # default: this node's addr in peers
# announce: 192.0.2.11:7600       # default: listen; set it behind NAT

# data or witness. A witness votes, but holds no data and serves no clients. The role must match
# this node's entry in peers.
role: data

# hot applies writes immediately. lagged (a delayed replica) stores and acknowledges them
# immediately, but applies them after apply_delay.
mode: hot
# apply_delay: 1h                 # lagged only; the time you have to undo a mistake

# Synchronous replication. A write is acknowledged once the active and k standbys have it on disk.
sync:
  # Default: 1 with peers, otherwise 0. With 0, losing the active's disk loses the newest writes.
  k: 1
  members: [a, b, c]              # default: all peers; the active never counts toward k
  # If too few standbys respond, block stops writes. shrink drops those standbys, which can leave
  # writes on one disk. It needs a shared token store, and with k 1 applies only to a single standby.
  policy: block
  # For shrink, how long writes wait for a standby. Default: only until the token has the change
  # if its process has ended or a majority of the voters suspects it, otherwise half of
  # limits.commit_timeout.
  # shrink_after: 5s

# The token (leader lock) determines which node may write.
token:
  # file (one copy per node), raft (embedded; at least three voters) or etcd. The default is raft if
  # there are three voters and either automatic failover or a witness, otherwise file.
  store: file
  # path: /mnt/shared/repld       # for file: an existing directory; default: in DATA
  shared: false                   # for file: true if path is on storage that all nodes share
  # election: 600ms               # for raft: election timeout; 600ms grows with heartbeat.suspect
  etcd:                           # for etcd
    # endpoints: ["https://192.0.2.21:2379", "https://192.0.2.22:2379"]
    prefix: /repld                # the token is the key PREFIX/CLUSTER/default/token
    # user: repld                 # default: none
    # password_file: /etc/repld/etcd-password  # mode 0600, one line
    # ca: /etc/repld/etcd-ca.pem  # default: the system's CAs
    # cert: /etc/repld/etcd.pem   # default: none
    # key: /etc/repld/etcd.key

# Redis protocol listeners.
client:
  # At most 107 bytes. Default: DATA/client.sock, which other users cannot access.
  # socket: /run/repld/client.sock
  socket_mode: 0660
  # Default: none. A non-loopback address needs password_file or acl_file, and tls_cert or insecure.
  # tcp: 127.0.0.1:6379
  # IP addresses at which tcp and forward_listen, given as :port, listen. One with a leading - may be
  # absent. Default: all.
  # bind: [192.0.2.11, "-::1"]
  # Without a password or users, an address that other hosts can reach is an error (strict), serves
  # only loopback clients (on), or serves everyone (off).
  protected_mode: strict
  # In cluster mode, or on a single node: the address for clients if tcp is mapped to another one.
  # :port keeps the host. Default: client in this node's entry of peers, or tcp.
  # announce: 203.0.113.11:30379
  # Server certificate for TCP clients (TLS 1.2 or newer). Changed files are reloaded.
  # tls_cert: /etc/repld/tls/clients.crt
  # tls_key: /etc/repld/tls/clients.key  # mode 0600
  # tls_ca: /etc/repld/tls/apps.crt # CA for required client certificates; default: none
  # tls_issuers: /etc/repld/tls/issuers.crt # completes the chain of tls_cert; default: none
  insecure: false                 # true allows plain-text TCP from other hosts
  # password_file: /etc/repld/password  # mode 0600, one line
  # Users and permissions in Redis ACL syntax, mode 0600. See docs/operating/users.md.
  # acl_file: /etc/repld/users.acl
  replicated_users: false         # true: ACL SETUSER and replctl user store users in the group
  default_history: true           # false: the user default may not read the change feed
  remove_copied_users: true       # false: accept the users that replctl restore --as has copied
  # System users, by name or id, that may use the socket. Default: all that its mode allows.
  # users: [shop]
  # groups: [www-data]            # like users, by primary group
  allow_shutdown: false           # true: clients may stop the node with SHUTDOWN
  debug_sleep: true               # false: refuse DEBUG SLEEP, as the files of replctl init do
  redis_version: 7.4.0            # what clients are told; repld answers like that version
  max_clients: 10000
  idle_timeout: 0s                # 0s: never
  max_bulk: 512MiB                # maximum size of a value
  # Size of unread replies at which a client is disconnected. Default: max_bulk plus 64MiB.
  # output_limit: 576MiB
  # Read consistency on the active. linearizable (or confirmed) asks the nearest standby. lease
  # saves that round trip, but a paused machine may return stale data. local does not check at all.
  reads: linearizable
  forward: off                    # on: a standby forwards unix socket commands to the active
  # A second TCP address, which takes writes in every role by forwarding them. It has the TLS
  # settings and users of tcp, and does not need forward: on. Default: none.
  # forward_listen: 127.0.0.1:6380
  forward_wait: 10s               # how long a forwarded command waits for an active
  standby_reads: false            # true: a standby answers reads, which may be stale
  # true: a standby that every commit needs answers reads itself instead of forwarding them. They
  # stay linearizable. Set it on all data nodes; see docs/operating/standby-leases.md.
  standby_lease: false
  # Socket of repld-address, which assigns a virtual IP to the active's host. Default: none.
  # address_from: /run/repld-address/socket
  # Keyspace events, as in Redis notify-keyspace-events. Default: none. CONFIG SET overrides this
  # permanently on all nodes.
  # events: KEA

# The Sentinel API. It reports the active only while this node reaches a majority.
sentinel:
  # listen: 192.0.2.11:26379      # default: none; on a data node it needs client.tcp
  # name: shop                    # master name; default: the cluster name
  # announce: 192.0.2.11:26379    # default: listen; set it behind NAT or if listen has no host
  # password_file: /etc/repld/sentinel-password  # mode 0600, one line; default: none
  # Server certificate; may be the same as client.tls_cert. Most clients use TLS for both or
  # neither. Default: plain text.
  # tls_cert: /etc/repld/tls/clients.crt
  # tls_key: /etc/repld/tls/clients.key  # mode 0600
  # tls_ca: /etc/repld/tls/apps.crt # CA for required client certificates; default: none
  failover: false                 # true: any Sentinel client may run SENTINEL FAILOVER

# replctl and monitoring.
admin:
  # socket: /run/repld/admin.sock # default: DATA/admin.sock
  socket_mode: 0600               # anyone who can open the socket can administer the node
  # users: [ops]                  # like client.users
  # groups: [ops]                 # like client.groups
  # Serves the status page, /metrics and the health checks without a password. Default: none.
  # http: 127.0.0.1:7680

# Each hook is an absolute program path with arguments, run without a shell. It receives JSON on
# standard input, and its output goes to the event journal (replctl events).
hooks:
  # on_role_change: [/usr/local/bin/repld-role] # after each change of this node's role
  # on_alarm: [/usr/local/bin/page, ops]        # when an alarm is raised or cleared here
  # pre_promote: [/usr/local/bin/fence]         # before promotion; a failure cancels it
  timeout: 10s                    # a hook that runs longer is killed and counts as failed

log:
  level: info                     # debug, info, warn or error; reloaded on SIGHUP
  format: text                    # text or json

# The write-ahead log.
wal:
  codec: s2                       # compression on disk and on the wire: s2, zstd or none
  segment_size: 64MiB
  # Amount of log to retain, or up to twice this while a connected standby needs it. A standby that
  # falls further behind is reseeded.
  retain: 1GiB
  memory_tail: 8MiB               # recent log cached in memory for replication

# Read cache and write buffer of the key-value store. With less than 1GiB of memory, their defaults
# and those of wal.memory_tail and limits.queue_bytes can be lower (docs/operating/sizing.md).
state:
  cache: 160MiB                   # auto: a quarter of the memory budget
  memtable: 16MiB

limits:
  bulk_rate: 0                    # bytes/s for snapshots and catch-up; 0: adapt to client load
  digest_rate: 0                  # bytes/s for `replctl verify`; 0: adapt to client load
  commit_timeout: 10s             # a write that is not committed in this time gets -UNKNOWN
  stall: 5s                       # the node exits if disk I/O stalls for longer
  # Number of processors to use; 0 means half of them. Long work and uncached reads may use all.
  processors: 0
  memory: 0                       # memory budget of the process; 0: that of its cgroup or machine
  script: 10s                     # a longer script is aborted and its writes are discarded
  queue_bytes: 64MiB              # size of queued writes at which clients are throttled
  write_rows: 1000000             # most keys and elements that one write may change
  size: 0                         # size of the data at which writes that add get -OOM; 0: no limit

# Keys that may be evicted to stay below limits.size. A key must match every list that is set. By
# default, no key is evicted. See docs/operating/eviction.md.
evict:
  # allkeys-lru, volatile-lru, volatile-ttl or noeviction, as in Redis. Default: keys with a TTL,
  # and only if a list is set.
  # policy: allkeys-lru
  # keys: ["cache:*"]             # glob patterns
  databases: []                   # database numbers, such as [1]

heartbeat:
  # Separates heartbeats from bulk traffic. Also set `heartbeat: host:port` in peers on every node.
  # Default: the node's listen address.
  # listen: 198.51.100.11:7601
  interval: 100ms                 # between heartbeats of nodes and idle replication streams
  suspect: 500ms                  # a node that is silent for this long is considered failed
  epochs: 200ms                   # interval at which nodes exchange their epochs
  # An active that stalls for longer checks with its peers before it acknowledges another write.
  pause: 400ms
  # With several groups, the idle time after which a group slows its heartbeats and checks. 0:
  # never.
  doze: 5s
  # true: nodes connect through proxies, so a refused connection does not prove that a node has
  # failed. A failover after a crash then waits for heartbeat.suspect.
  proxied: false

# See docs/operating/automatic-failover.md.
failover:
  mode: manual                    # manual, or automatic (needs three voters and a shared token)
  lease: 500ms                    # duration of the active's lease; at most heartbeat.suspect
  step_down: 5s                   # time without a majority after which the active steps down
  startup: 2s                     # how long a starting node waits for peers before an election
  # Maximum delay between failovers after more than five in a minute. 0s: none.
  backoff: 30s
  priority: 0                     # the highest wins among otherwise equal standbys
  # zone: rack1                   # this node's zone
  # prefer_zone: rack1            # prefer standbys in this zone
  # preferred: a                  # node that should be the active when it can
  take_back: 0s                   # fail back once preferred is healthy this long; 0s: never
  slow_after: 20s                 # switch over from a far slower disk after this long; 0s: never
  lagged_on_shutdown: false       # true: a clean stop may promote a lagged standby
  # Acknowledged writes that a failover may lose (sync.k 0). Every nonzero limit must hold. If all
  # are zero, no loss is allowed.
  max_loss_records: 0
  max_loss_bytes: 0
  max_loss_time: 0s

# Health check of the application on this host. If it fails, the active switches over. Set at most
# one of resp, command and http.
probe:
  # resp: PING                    # sent to addr; must not return an error
  # addr: 127.0.0.1:9000
  # command: [/usr/local/bin/app-ok]
  # http: http://127.0.0.1:8080/healthz
  interval: 2s
  timeout: 1s
  failures: 3                     # consecutive failures before the application is unhealthy

# Protection against a full disk.
disk:
  # Space reserved in DATA/reserve. If other free space falls below a quarter of this, writes get
  # -OOM until space is freed. 0: none.
  reserve: 64MiB

# Periodic scan of log and state, so that corruption is repaired while a peer still has the data.
scrub:
  rate: 8MiB                      # bytes/s; 0: unlimited
  every: 6h

# Consistency check that compares all nodes at one log position (docs/operating/verify.md). A
# difference raises an alarm. `replctl status` shows the last result.
verify:
  every: 24h                      # 0s: only on request (replctl verify)
  rate: 8MiB                      # bytes/s on each node; 0: adapt to client load

# Recovery objectives that failover drills check. See docs/operating/verify.md.
objectives:
  rto: 2s                         # maximum time until a new active replies; 0s: no objective
  rpo: 0s                         # maximum period of lost writes

drill:
  every: 0s                       # 0s: only on request (replctl drill)
  # Additional check of the drill's sandbox. It receives {"socket": …} on standard input.
  # command: [/usr/local/bin/shop-check]
  timeout: 10s                    # timeout of command

stop:
  timeout: 30s                    # maximum time to stop after SIGTERM

# Local copies of the state. They use hard links, so only later changes take space. Drills use them,
# and a former active rewinds to one to avoid a reseed.
checkpoints:
  every: 15m                      # 0s: only on request (replctl checkpoints --create)
  count: 3
  age: 24h                        # delete older ones, except the newest; 0s: no limit
  # Maximum additional disk space, beyond what deletions have freed since the oldest checkpoint.
  # 0: no limit, but checkpoints are deleted first when space is low.
  bytes: 0

# A log-shipping standby replays another cluster's archive. It has its own cluster name and no
# peers, and is promoted manually. See docs/operating/log-shipping.md.
ship:
  # url: s3://bucket/prefix?endpoint=host:port # source archive; default: none
  # of: shop                      # name of the source cluster
  # key_file: /etc/repld.key      # when the archive is encrypted
  # backup: 3f9c0a1b77de          # backup that seeds the node; default: the newest usable one
  every: 5s                       # polling interval
  rate: 0                         # bytes/s; 0: unlimited

# Backups and continuous log archiving. See docs/operating/archive.md.
archive:
  # A directory, s3://bucket/prefix?endpoint=host:port or azure://account/container/prefix.
  # Credentials are in the environment or in repld.env. Default: no archive.
  # url: file:///backup/repld
  # key_file: /etc/repld.key      # client-side encryption; see `replctl backup keygen`
  interval: 10s                   # maximum delay before a committed write is archived
  role: active                    # which nodes archive the log: active, standby, any
  rate: 0                         # bytes/s for backups and log archiving; 0: unlimited
  seed: active                    # source from which an empty standby is seeded: active or archive
  backup_every: 0s                # interval between scheduled backups, like 1d; 0s: only on request
  retain: 0s                      # period that stays restorable, like 7d; 0s: delete nothing
