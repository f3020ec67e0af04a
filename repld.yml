# One node of a repld cluster. Every setting is here, with its default unless it says otherwise; delete what you do not need.
#
# The same settings can be given as environment variables (sync.k is REPLD_SYNC_K) and as flags (--sync-k); a flag wins over the
# environment, the environment over this file. `repld check-config --config FILE` says all that is wrong with a file at once,
# `repld print-config --config FILE` what is in force and where each value came from. Relative paths start at this file's folder.

cluster: shop                     # required; the same on every node
node: a                           # required; unique in the cluster
data: /var/lib/repld              # required; log and state of this node, nobody else's

# Every node of the cluster, this one too: the list is the same on all nodes. Leave it out for a node that stands alone.
# `client` is where the node's clients connect; other nodes tell it to clients who want to write. `mode` is for display.
# `role: witness` is for a node that votes and holds no data. `addr` may be a list, the best network first.
peers:
  - {name: a, addr: "192.0.2.11:7600"}
  - {name: b, addr: "192.0.2.12:7600"}
  - {name: c, addr: "192.0.2.13:7600", mode: lagged}

# Instead of peers, on a node that `replctl node add` takes in: data nodes, one of which tells it the rest.
# join: ["192.0.2.11:7600", "192.0.2.12:7600"]

# Several groups, each with its own data, socket and active (docs/operating/groups.md). The rest of this file is what each has unless its entry says otherwise.
# groups:
#   - {name: default}             # the one group of a file without this list
#   - {name: orders, nodes: [a, b], client: {tcp: "127.0.0.1:6380"}}

# Nodes show each other who they are: TLS 1.3, certificates of one authority, each naming its node. `replctl certs init` and `issue` make them; changed files
# are taken while the node runs.
tls:
  ca: /etc/repld/tls/ca.crt       # may hold several certificates, while one replaces another
  cert: /etc/repld/tls/a.crt
  key: /etc/repld/tls/a.key       # mode 0600

# Without tls, traffic between nodes is in plain text and anybody who reaches the port may claim to be a node. That has to be written out, as consent to a
# trusted network.
# insecure: false

# listen: 192.0.2.11:7600         # default: this node's addr in peers
# announce: 192.0.2.11:7600       # default: listen; set it behind address translation

role: data                        # data, or witness: votes on the token and answers heartbeats, holds no data, serves no clients; then it must say so in peers, too

mode: hot                         # hot: applies at once. lagged: receives and acknowledges at once, applies after apply_delay
# apply_delay: 1h                 # for lagged only: how far the state stays behind, against mistakes that replicate

# A write is answered when it is on disk here and on k of the members besides the active.
sync:
  k: 1                            # default: 1 with peers, 0 alone. 0 loses the newest writes with the active's disk
  members: [a, b, c]              # default: all peers; the active itself never counts
  policy: block                   # block: too few standbys stop writes. shrink: drop silent ones (needs a token that all nodes see, and is the default then with a single standby)
  # shrink_after: 5s              # for shrink only: how long writes wait for a silent standby; default: half of limits.commit_timeout

# Who may write is decided by the epoch token.
token:
  store: file                     # default: raft with three voters and failover.mode automatic or a witness, else file. file: each node keeps its own record. raft: all nodes and witnesses keep one by majority, at least three. etcd: an etcd cluster keeps it
  # path: /mnt/shared/repld       # for file: an existing folder for the token's files; default: in DATA
  shared: false                   # for file, true: path is on storage that all nodes share
  # election: 600ms               # for raft: silence of the token log's leader before another voter asks to lead
  etcd:                           # for etcd
    # endpoints: ["https://192.0.2.21:2379", "https://192.0.2.22:2379"]
    prefix: /repld                # the token is the key PREFIX/CLUSTER/default/token
    # user: repld                 # default: none
    # password_file: /etc/repld/etcd-password  # mode 0600, one line
    # ca: /etc/repld/etcd-ca.pem  # default: the authorities of the system
    # cert: /etc/repld/etcd.pem   # default: none
    # key: /etc/repld/etcd.key

# The Redis protocol side.
client:
  # socket: /run/repld/client.sock # default: DATA/client.sock, which other users cannot reach; at most 107 bytes
  socket_mode: 0660
  # tcp: 127.0.0.1:6379           # default: none; an address that other hosts reach needs password_file, and tls_cert or insecure
  # tls_cert: /etc/repld/tls/clients.crt # certificate shown to clients over TCP; TLS 1.2 or newer; changed files are taken while the node runs
  # tls_key: /etc/repld/tls/clients.key  # mode 0600
  # tls_ca: /etc/repld/tls/apps.crt # clients have to show a certificate of this authority; default: none
  insecure: false                 # true: consent to plain text over TCP from other hosts
  # password_file: /etc/repld/password  # mode 0600, one line
  # acl_file: /etc/repld/users.acl # mode 0600; named users, each with its passwords, commands and keys, in the words of Redis' ACL files: docs/operating/security.md
  # users: [shop]                 # whose processes may connect to the socket, by name or id; default: all whom its permissions let in
  # groups: [www-data]            # the same by primary group
  allow_shutdown: false           # true: clients may stop the node with SHUTDOWN
  max_clients: 10000
  idle_timeout: 0s                # 0s: never
  max_bulk: 512MiB                # largest value
  # output_limit: 576MiB          # default: 64MiB more than max_bulk; a client with more unread replies is disconnected
  reads: linearizable             # on the active. confirmed: the others are asked each time, not once a lease; local: nobody is asked whether another node has taken over
  forward: off                    # on: clients of the socket keep their connection while this node is a standby; the active executes their commands
  forward_wait: 10s               # how long such a command waits for an active
  standby_reads: false            # true: a standby answers reads, which may be stale
  # address_from: /run/repld-address/socket # of repld-address, which holds a network address on the machine of the active; default: there is none
  # events: KEA                   # keyspace events, by the letters of Redis' notify-keyspace-events; default: none. What a client sets with CONFIG SET holds on all nodes, and for good

# The Sentinel API, by which Redis clients find the active. It answers only while this node hears a majority.
sentinel:
  # listen: 192.0.2.11:26379      # default: none; needs client.tcp, but for a witness
  # name: shop                    # what clients call the group; default: the cluster's name
  # announce: 192.0.2.11:26379    # default: listen; set it when listen names no host or behind address translation
  # password_file: /etc/repld/sentinel-password  # mode 0600, one line; default: none
  # tls_cert: /etc/repld/tls/clients.crt # certificate that Sentinel clients are shown, which may be that of client: most use TLS for both or for neither; default: plain text
  # tls_key: /etc/repld/tls/clients.key  # mode 0600
  # tls_ca: /etc/repld/tls/apps.crt # Sentinel clients have to show a certificate of this authority; default: none
  failover: false                 # true: SENTINEL FAILOVER hands the group over, for whoever may connect here

# replctl and monitoring.
admin:
  # socket: /run/repld/admin.sock # default: DATA/admin.sock
  socket_mode: 0600               # whoever may open it may administer the node
  # users: [ops]                  # whose processes may connect to it, by name or id; default: all whom its permissions let in
  # groups: [ops]                 # the same by primary group
  # http: 127.0.0.1:7680          # default: none; /metrics, /livez, /readyz, /active, /standby; no password

# Programs to run, each with its arguments; absolute paths, no shell. They read JSON on standard input; their output goes to the journal (replctl events).
hooks:
  # on_role_change: [/usr/local/bin/repld-role] # after each change of this node's role
  # on_alarm: [/usr/local/bin/page, ops]        # after each alarm that begins or ends here
  # pre_promote: [/usr/local/bin/fence]         # before this node is promoted; when it fails the promotion does not happen
  timeout: 10s                    # of each; then it is killed and has failed

log:
  level: info                     # debug, info, warn, error; SIGHUP re-reads it
  format: text                    # text or json

# The write-ahead log.
wal:
  codec: s2                       # s2, zstd or none; on disk and on the wire
  segment_size: 64MiB
  retain: 1GiB                    # history kept in the log; up to twice that while a connected standby needs it, beyond that it is seeded anew
  memory_tail: 8MiB               # newest log kept in memory for the standbys' streams

# The state.
state:
  cache: 160MiB
  memtable: 16MiB

limits:
  bulk_rate: 0                    # bytes a second of snapshots and catch-up to standbys; 0: as fast as clients let it
  digest_rate: 0                  # bytes a second that `replctl verify` reads here; 0: as fast as clients let it, see docs/operating/verify.md
  commit_timeout: 10s             # a write without enough acknowledgements is then answered -UNKNOWN
  stall: 5s                       # a disk that stands still for longer makes the node step down
  processors: 0                   # in use at a time, but for flushes and compactions, which may have all; 0: half of them
  script: 10s                     # a script that runs for longer is ended, and nothing that it wrote is kept
  queue_bytes: 64MiB              # writes waiting for the log before clients are slowed down

heartbeat:
  # listen: 198.51.100.11:7601    # default: at listen. An address apart from bulk traffic; say it in every node's peers as `heartbeat: …`
  interval: 100ms                 # how often nodes, and idle log streams, say that they live
  suspect: 500ms                  # silence after which a node counts as gone
  epochs: 200ms                   # how often nodes tell each other their epochs
  pause: 400ms                    # an active that stood still for longer asks its peers before it answers another write
  doze: 5s                        # one of several groups beats and looks seldom after so long without traffic; 0: never

# Who takes over, and when: docs/operating/automatic-failover.md.
failover:
  mode: manual                    # manual: a person promotes. automatic: needs three voters and a token that all share
  lease: 500ms                    # for how long a node supports the active that it heard; at most heartbeat.suspect
  step_down: 5s                   # an active that no majority supports gives up after so long
  startup: 2s                     # a node that started waits so long for the others before it takes over without them
  backoff: 30s                    # most that follows between failovers when there were more than five in a minute; 0s: none
  priority: 0                     # among standbys that are as good otherwise the highest goes first
  # zone: rack1                   # where this node is
  # prefer_zone: rack1            # standbys there go first
  # preferred: a                  # node that should be the active when it can
  take_back: 0s                   # how long it must have been well before the active hands over to it; 0s: never by itself
  # Consent, given beforehand, to lose acknowledged writes when none can be shown to be safe (sync.k 0). None set: no consent.
  max_loss_records: 0
  max_loss_bytes: 0
  max_loss_time: 0s

# How this node asks the application on its host whether it is well; a sick active hands over. At most one of resp, command, http.
probe:
  # resp: PING                    # a command that the application at addr answers without an error
  # addr: 127.0.0.1:9000
  # command: [/usr/local/bin/app-ok]
  # http: http://127.0.0.1:8080/healthz
  interval: 2s
  timeout: 1s
  failures: 3                     # in a row

# The disk that data lies on.
disk:
  reserve: 64MiB                  # held back in DATA/reserve; when a quarter of it is no longer free besides, writes get -OOM until there is room again. 0: none

# Log and state are read again now and then, so that what a disk has lost is repaired while a peer still has it.
scrub:
  rate: 8MiB                      # bytes a second; 0: unlimited
  every: 6h

# The active has all nodes digest their states at one position and compares them; a difference is an alarm. The last result is in `replctl status`.
verify:
  every: 24h                      # 0s: only at a person's word (replctl verify)
  rate: 8MiB                      # bytes a second that each node reads for it; 0: as fast as clients let it

# What a failover may cost, and how a standby tries that out: it promotes a fork of itself in a sandbox, see docs/operating/drill.md.
objectives:
  rto: 2s                         # from the loss of the active to the first answer of the next one; 0s: none
  rpo: 0s                         # how much time of writes may be missing then

drill:
  every: 0s                       # 0s: only at a person's word (replctl drill)
  # command: [/usr/local/bin/shop-check] # asks the fork more than SET and GET; gets {"socket": …} on standard input
  timeout: 10s                    # of the command

stop:
  timeout: 30s                    # SIGTERM: drain and flush, at most so long

# Copies of the state that the node keeps for itself: links, so they take space only for what has changed since. An old active is rewound to one instead of being seeded anew, drills use them.
checkpoints:
  every: 15m                      # 0s: only on request (replctl checkpoints --create)
  count: 3
  age: 24h                        # older ones are dropped, but for the newest; 0s: none
  bytes: 0                        # what they may take beyond the state itself; 0: no bound, but they go first when the disk is short

# For a log-shipping standby, alone in a cluster of its own: it lives from another cluster's archive and is promoted by hand. See docs/operating/log-shipping.md.
ship:
  # url: s3://bucket/prefix?endpoint=host:port # archive of the other cluster; default: none
  # of: shop                      # that cluster's name
  # key_file: /etc/repld.key      # when the archive is encrypted
  every: 5s                       # between two looks
  rate: 0                         # bytes a second; 0: unlimited

# Copies outside the cluster: see docs/operating/backup-and-restore.md.
archive:
  # url: file:///backup/repld     # or s3://bucket/prefix?endpoint=host:port, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; default: no archive
  # key_file: /etc/repld.key      # encrypt on this side; made by `replctl backup keygen`
  interval: 10s                   # how old a committed write may get before it is archived
  role: active                    # which nodes archive the log: active, standby, any
  rate: 0                         # bytes a second of backups and of the archived log; 0: unlimited
  seed: active                    # where a standby with an empty data directory takes its first state from: active, archive (then the active is not read for it)
