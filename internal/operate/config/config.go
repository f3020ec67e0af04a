package config

import (
	"io/fs"
	"time"

	"gopkg.in/yaml.v3"
)

// ApplyMode says when a standby applies what it has received.
type ApplyMode string

// Modes of a node. Both fsync and acknowledge the log at once.
const (
	ModeHot    ApplyMode = "hot"    // applies committed frames at once
	ModeLagged ApplyMode = "lagged" // applies them apply_delay after they were written
)

// Role says whether a node holds data.
type Role string

// Roles of a node.
const (
	RoleData    Role = "data"    // holds the state; may become active
	RoleWitness Role = "witness" // votes on the token and answers heartbeats; holds no data
)

// Token stores.
const (
	StoreFile = "file" // in each node's directory, or in a shared one
	StoreRaft = "raft" // replicated among the nodes and witnesses
	StoreEtcd = "etcd" // in an etcd cluster
)

// Policies for a sync set that cannot be met.
const (
	PolicyBlock  = "block"  // writes wait, then are answered with an unknown outcome
	PolicyShrink = "shrink" // the set is reduced after shrink_after, with an alarm
	PolicyAuto   = "auto"   // not valid in a file; see Config.SyncPolicy
)

// Config holds all settings of one repld process. Sizes are in bytes, and paths are absolute after
// Load.
type Config struct {
	Cluster  string   `key:"cluster" doc:"name of the cluster, the same on every node (a-z, 0-9, -, at most 32)"`
	Node     string   `key:"node" doc:"name of this node, unique in the cluster, like a, db_1 or db1.example.com (a-z, 0-9, -, _ and ., at most 63)"`
	Data     string   `key:"data" kind:"path" doc:"directory for this node's log and state; each node needs its own"`
	Listen   string   `key:"listen" doc:"address that the other nodes connect to (default: this node's own address in peers, else 127.0.0.1:7600)"`
	Announce string   `key:"announce" doc:"address to display, if it differs from listen"`
	Peers    []Peer   `key:"peers" doc:"all nodes of the cluster, including this one; use the same list on every node; as a flag: a=host:port,b=host:port"`
	Join     []string `key:"join" doc:"alternative to peers, after replctl node add: addresses of data nodes from which to fetch the peer list and the cluster-wide settings"`
	Insecure bool     `key:"insecure" default:"false" doc:"allow plain-text traffic between nodes; required if peers is set without tls"`

	Role Role `key:"role" default:"data" oneof:"data witness" doc:"data or witness; a witness votes in elections but holds no data and serves no clients"`

	Mode       ApplyMode     `key:"mode" default:"hot" oneof:"hot lagged" doc:"hot applies writes immediately; lagged (a delayed replica) applies them after apply_delay"`
	ApplyDelay time.Duration `key:"apply_delay" default:"0s" zero:"ok" doc:"delay before a lagged standby applies a write"`

	Slots     string `key:"slots" doc:"hash slots of the group, which turn on the Redis Cluster protocol; 0-16383 for a single group"`
	SlotSpace string `key:"slot_space" doc:"id shared by the groups that divide the hash slots; the same on every node, and never changed"`

	TLS       TLS       `key:"tls"`
	Sync      Sync      `key:"sync"`
	Token     Token     `key:"token"`
	Client    Client    `key:"client"`
	Sentinel  Sentinel  `key:"sentinel"`
	Admin     Admin     `key:"admin"`
	Hooks     Hooks     `key:"hooks"`
	Log       Log       `key:"log"`
	WAL       WAL       `key:"wal"`
	State     State     `key:"state"`
	Limits    Limits    `key:"limits"`
	Evict     Evict     `key:"evict"`
	Heartbeat Heartbeat `key:"heartbeat"`
	Failover  Failover  `key:"failover"`
	Probe     Probe     `key:"probe"`
	Disk      Disk      `key:"disk"`
	Scrub     Scrub     `key:"scrub"`
	Verify    Verify    `key:"verify"`

	Objectives RecoveryObjectives `key:"objectives"`
	Drill      Drill              `key:"drill"`

	Stop    Shutdown `key:"stop"`
	Archive Archive  `key:"archive"`

	Checkpoints Checkpoints `key:"checkpoints"`
	Ship        LogShipping `key:"ship"`

	// Group is the name of the group that these settings apply to.
	Group string `key:"-"`
	// HasNodeList reports whether the group's entry lists its data nodes.
	HasNodeList bool `key:"-"`
	// GroupSize is the number of nodes and witnesses in the entry of a sharded group.
	GroupSize int `key:"-"`
	// Groups holds the settings of each entry in the groups list, if there is one.
	Groups []*Config `key:"-"`

	// Warnings lists non-fatal problems to log.
	Warnings []string `key:"-"`
	// SecurityWarnings lists the warnings about unauthorized access. They raise an alarm.
	SecurityWarnings []string `key:"-"`

	groupArchive Archive // Archive of a group, also if this node is its witness
	// firstNodes and firstWitnesses are the lists in the entry of a sharded group.
	firstNodes, firstWitnesses []string

	clientHost string            // this node's client address in peers, if the group has moved
	groupsYAML *yaml.Node        // the groups list as written in the file
	sources    map[string]source // key → where its value came from
}

// Peer is one node of the cluster.
type Peer struct {
	Name string   // matches the peer's `node` setting
	Addr string   // host:port that the other nodes connect to
	More []string // addresses on other networks, if addr is a list
	// Client host:port or socket path, to which other nodes refer clients; may be empty.
	Client string
	// Heartbeat is the host:port of the peer's heartbeat.listen. If it is empty, Addr is used.
	Heartbeat string
	Mode      ApplyMode // the peer's `mode`, displayed until the peer is reached; may be empty
	Role      Role      // the peer's `role`; empty means data
}

// addrs returns all addresses of the peer.
func (p Peer) addrs() []string { return append([]string{p.Addr}, p.More...) }

// TLS configures mutual TLS between nodes. The PEM files come from replctl certs or from an
// external CA.
type TLS struct {
	CA   string `key:"ca" kind:"path" doc:"CA certificates that nodes trust"`
	Cert string `key:"cert" kind:"path" doc:"certificate of this node; it must contain the node's name"`
	Key  string `key:"key" kind:"path" doc:"private key of this node, mode 0600"`
}

// Enabled reports whether nodes use TLS.
func (t TLS) Enabled() bool { return t != TLS{} }

// Sync is the sync set and what happens when it cannot be met.
type Sync struct {
	K           int           `key:"k" default:"auto" doc:"number of standbys that must have a write on disk before it is acknowledged (default: 1 with peers, otherwise 0)"`
	Members     []string      `key:"members" doc:"nodes that can be synchronous standbys; the active never counts toward k (default: all peers)"`
	Policy      string        `key:"policy" default:"auto" oneof:"block shrink" doc:"what to do when too few standbys respond: block writes, or shrink the sync set after shrink_after (default: shrink with one standby and a shared token store, otherwise block)"`
	ShrinkAfter time.Duration `key:"shrink_after" default:"auto" doc:"how long writes wait for an unresponsive standby before policy shrink drops it (default: half of limits.commit_timeout, so that those writes still succeed)"`
}

// SyncPolicy returns Sync.Policy, or PolicyAuto if no policy was set and both could work. In that
// case Sync.Policy reflects only the peers in the file, and the node derives the policy from the
// current membership.
func (c *Config) SyncPolicy() string {
	if c.sources["sync.policy"].kind == "default" && c.Token.IsShared() {
		return PolicyAuto
	}
	return c.Sync.Policy
}

// Token configures the store of the epoch token.
type Token struct {
	Store    string        `key:"store" default:"file" oneof:"file raft etcd" doc:"where the token (leader lock) is stored: file, raft (embedded; needs at least three nodes, including witnesses) or etcd"`
	Path     string        `key:"path" kind:"path" doc:"for file: an existing directory for the token files (default: in DATA)"`
	Shared   bool          `key:"shared" default:"false" doc:"for file: path is on storage that all nodes share"`
	Election time.Duration `key:"election" default:"600ms" doc:"for raft: election timeout of the token store"`
	Etcd     Etcd          `key:"etcd"`
}

// Etcd configures the connection to the etcd cluster that stores the token.
type Etcd struct {
	Endpoints    []string `key:"endpoints" doc:"addresses of the etcd cluster, like https://192.0.2.21:2379"`
	Prefix       string   `key:"prefix" default:"/repld" doc:"the token is the key PREFIX/CLUSTER/GROUP/token"`
	User         string   `key:"user" doc:"name to authenticate with (default: none)"`
	PasswordFile string   `key:"password_file" kind:"path" doc:"file with the user's password, mode 0600"`
	CA           string   `key:"ca" kind:"path" doc:"certificate authority of the etcd servers (default: that of the system)"`
	Cert         string   `key:"cert" kind:"path" doc:"client certificate for etcd (default: none)"`
	Key          string   `key:"key" kind:"path" doc:"private key of cert"`

	// Password is the content of PasswordFile without the line end.
	Password string `key:"-"`
}

// IsShared reports whether all nodes see the same token, so that a node being promoted knows of any
// change to the sync set.
func (t *Token) IsShared() bool { return t.Store != StoreFile || t.Shared }

// Client configures the Redis protocol server.
type Client struct {
	Socket        string        `key:"socket" kind:"path" doc:"unix socket for clients (default: DATA/client.sock)"`
	SocketMode    fs.FileMode   `key:"socket_mode" default:"0660" doc:"permissions of the socket, octal"`
	TCP           string        `key:"tcp" doc:"host:port for clients over TCP (default: none)"`
	Announce      string        `key:"announce" doc:"host:port, or :port, to which cluster clients are sent, if tcp is mapped to another address (default: client in peers, or tcp)"`
	TLSCert       string        `key:"tls_cert" kind:"path" doc:"server certificate for TCP clients; TLS 1.2 or newer"`
	TLSKey        string        `key:"tls_key" kind:"path" doc:"private key of tls_cert, mode 0600"`
	TLSCA         string        `key:"tls_ca" kind:"path" doc:"CA of the certificates that TCP clients must present (default: no client certificates)"`
	Insecure      bool          `key:"insecure" default:"false" doc:"allow plain-text TCP clients; required without TLS if other hosts can connect"`
	PasswordFile  string        `key:"password_file" kind:"path" doc:"file with the password that clients must send, mode 0600"`
	ACLFile       string        `key:"acl_file" kind:"path" doc:"file with users and permissions in Redis ACL syntax, mode 0600 (default: only the user default exists)"`
	Users         []string      `key:"users" doc:"system users, by name or id, that may connect to the socket (default: all that its permissions allow)"`
	Groups        []string      `key:"groups" doc:"system groups, by name or id, that may connect to the socket; only a process's primary group counts"`
	Shutdown      bool          `key:"allow_shutdown" default:"false" doc:"let clients stop the node with SHUTDOWN"`
	RedisVersion  string        `key:"redis_version" default:"7.4.0" doc:"version of Redis that clients are told; where versions differ, repld answers like this one"`
	MaxClients    int           `key:"max_clients" default:"10000" doc:"maximum number of connections, for TCP and the socket each; reduced to fit the open file limit"`
	IdleTimeout   time.Duration `key:"idle_timeout" default:"0s" zero:"ok" doc:"close a connection after this idle time; 0s: never"`
	MaxBulk       Size          `key:"max_bulk" default:"512MiB" doc:"largest value a client may send"`
	OutputLimit   Size          `key:"output_limit" default:"auto" doc:"size of unread replies at which a client is disconnected (default: 64MiB more than max_bulk)"`
	Reads         string        `key:"reads" default:"linearizable" oneof:"linearizable confirmed local" doc:"read consistency on the active: linearizable needs a valid lease, confirmed checks with the other nodes on each read, local does not check"`
	Forward       string        `key:"forward" default:"off" oneof:"off on" doc:"on: while this node is a standby, forward commands from the unix socket to the active"`
	ForwardListen string        `key:"forward_listen" doc:"host:port for TCP clients whose commands are forwarded while this node is a standby; has the TLS settings and users of tcp (default: none)"`
	ForwardWait   time.Duration `key:"forward_wait" default:"10s" doc:"how long a forwarded command waits for an active"`
	StandbyReads  bool          `key:"standby_reads" default:"false" doc:"answer reads while this node is a standby (they may be stale)"`
	AddressFrom   string        `key:"address_from" kind:"path" doc:"socket of repld-address, which assigns a virtual IP address to the active's host (default: none)"`
	Events        string        `key:"events" doc:"keyspace events to publish until a client sets notify-keyspace-events, in Redis syntax (default: none)"`

	// Password is the content of PasswordFile without the line end, ACL that of ACLFile.
	Password Secret `key:"-"`
	ACL      Secret `key:"-"`
}

// namedAddr is the value of a setting that holds an address.
type namedAddr struct{ key, addr string }

// tcpListeners returns the addresses that are set for clients over TCP.
func (c *Client) tcpListeners() (list []namedAddr) {
	for _, x := range []namedAddr{{"client.tcp", c.TCP}, {"client.forward_listen", c.ForwardListen}} {
		if x.addr != "" {
			list = append(list, x)
		}
	}
	return list
}

// Sentinel is the Sentinel API, by which Redis clients find the active.
type Sentinel struct {
	Listen       string `key:"listen" doc:"host:port of the Sentinel API (default: none; clients expect port 26379)"`
	Name         string `key:"name" doc:"master name that Sentinel clients use (default: the group name, or the cluster name for the default group)"`
	Announce     string `key:"announce" doc:"host:port of this node's Sentinel API as clients reach it (default: listen)"`
	PasswordFile string `key:"password_file" kind:"path" doc:"file with the password that Sentinel clients must send, mode 0600 (default: no password)"`

	TLSCert  string `key:"tls_cert" kind:"path" doc:"server certificate for Sentinel clients; may be the same as client.tls_cert, as most clients use TLS for both or neither (default: plain text)"`
	TLSKey   string `key:"tls_key" kind:"path" doc:"private key of tls_cert, mode 0600"`
	TLSCA    string `key:"tls_ca" kind:"path" doc:"CA of the certificates that Sentinel clients must present (default: no client certificates)"`
	Failover bool   `key:"failover" doc:"allow any client of the Sentinel API to start a switchover with SENTINEL FAILOVER"`

	// Password is the content of PasswordFile without the line end.
	Password Secret `key:"-"`
}

// Admin configures the admin API.
type Admin struct {
	Socket string      `key:"socket" kind:"path" doc:"unix socket of the admin API (default: DATA/admin.sock)"`
	Mode   fs.FileMode `key:"socket_mode" default:"0600" doc:"permissions of the socket, octal; anyone who can open it can administer the node"`
	Users  []string    `key:"users" doc:"system users, by name or id, that may connect to the socket (default: all that its permissions allow)"`
	Groups []string    `key:"groups" doc:"system groups, by name or id, that may connect to the socket; only a process's primary group counts"`
	HTTP   string      `key:"http" doc:"host:port for health checks and metrics (default: none)"`
}

// Hooks are programs that a node runs, each with its arguments; no shell is involved.
type Hooks struct {
	OnRoleChange []string      `key:"on_role_change" doc:"program to run after each change of this node's role"`
	OnAlarm      []string      `key:"on_alarm" doc:"program to run when an alarm is raised or cleared on this node"`
	PrePromote   []string      `key:"pre_promote" doc:"program to run before this node is promoted; when it fails the promotion does not happen"`
	Timeout      time.Duration `key:"timeout" default:"10s" doc:"time after which a hook is killed and counts as failed"`
}

// Log configures diagnostic logging, not the write-ahead log.
type Log struct {
	Level  string `key:"level" default:"info" oneof:"debug info warn error" doc:"minimum log level; reloaded on SIGHUP"`
	Format string `key:"format" default:"text" oneof:"text json" doc:"text or json, on standard error"`
}

// WAL is the write-ahead log.
type WAL struct {
	Codec       string `key:"codec" default:"s2" oneof:"s2 zstd none" doc:"compression of frames, on disk and on the wire"`
	SegmentSize Size   `key:"segment_size" default:"64MiB" doc:"size of one log file"`
	Retain      Size   `key:"retain" default:"1GiB" doc:"amount of log to retain; a standby that falls further behind is reseeded"`
	MemoryTail  Size   `key:"memory_tail" default:"8MiB" doc:"amount of recent log cached in memory for replication"`
}

// State is the Pebble store.
type State struct {
	Cache    Size `key:"cache" default:"160MiB" doc:"read cache size; auto: a quarter of the memory of the machine or cgroup"`
	Memtable Size `key:"memtable" default:"16MiB" doc:"size of one memtable"`
}

// Limits bound waits, queues, bulk traffic and the size of the data.
type Limits struct {
	BulkRate      Size          `key:"bulk_rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for snapshots and standby catch-up; 0: adapt to client load"`
	DigestRate    Size          `key:"digest_rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for replctl verify on this node; 0: adapt to client load"`
	CommitTimeout time.Duration `key:"commit_timeout" default:"10s" doc:"how long a write waits for acknowledgements before the client gets -UNKNOWN"`
	Stall         time.Duration `key:"stall" default:"5s" doc:"how long disk I/O for the log or state may stall before the node steps down"`
	Processors    int           `key:"processors" default:"0" zero:"ok" doc:"number of processors to use, except that flushes, compactions and uncached reads may use all; 0: half of them, which lowers latency for clients on the same host; GOMAXPROCS overrides it"`
	Script        time.Duration `key:"script" default:"10s" doc:"time after which a script is aborted and its writes are discarded; a running script blocks other writes"`
	QueueBytes    Size          `key:"queue_bytes" default:"64MiB" doc:"size of queued writes at which clients are throttled"`
	WriteRows     int           `key:"write_rows" default:"1000000" doc:"most keys and elements that one command, transaction or script may change, which bounds its memory; a member of a sorted set counts twice, and a removed range once"`
	Size          Size          `key:"size" default:"0" zero:"ok" doc:"uncompressed size of a group's data at which writes that add data get -OOM; see also evict; 0: no limit"`
}

// Heartbeat configures failure detection, including detection of the node's own stalls.
type Heartbeat struct {
	Listen   string        `key:"listen" doc:"host:port for heartbeats, to separate them from bulk traffic (default: same as listen)"`
	Interval time.Duration `key:"interval" default:"100ms" doc:"interval between heartbeats of nodes and of idle replication streams"`
	Suspect  time.Duration `key:"suspect" default:"500ms" doc:"time without heartbeats after which a node is considered failed"`
	Epochs   time.Duration `key:"epochs" default:"200ms" doc:"interval at which nodes exchange their epochs"`
	Pause    time.Duration `key:"pause" default:"400ms" doc:"an active that stalls for longer than this checks with its peers before it acknowledges another write"`
	Doze     time.Duration `key:"doze" default:"5s" doc:"with several groups: idle time after which a group slows its heartbeats and periodic checks; 0: never"`
}

// Failover configures which node takes over, and when.
type Failover struct {
	Mode           string        `key:"mode" default:"manual" oneof:"manual automatic" doc:"manual: an operator promotes a standby; automatic: a majority of the nodes elects one"`
	Lease          time.Duration `key:"lease" default:"500ms" doc:"duration of the active's lease after each heartbeat; at most heartbeat.suspect"`
	StepDown       time.Duration `key:"step_down" default:"5s" doc:"time without a majority after which the active steps down (automatic)"`
	Startup        time.Duration `key:"startup" default:"2s" doc:"how long a node waits for the others after startup before it takes over without them (automatic)"`
	Backoff        time.Duration `key:"backoff" default:"30s" zero:"ok" doc:"maximum delay between failovers after more than five in a minute; 0s: none"`
	Priority       int           `key:"priority" default:"0" doc:"among otherwise equal standbys, the one with the highest priority is promoted"`
	Zone           string        `key:"zone" doc:"name of this node's zone"`
	PreferZone     string        `key:"prefer_zone" doc:"prefer standbys in this zone for promotion"`
	Preferred      string        `key:"preferred" doc:"node that should be the active when it can"`
	TakeBack       time.Duration `key:"take_back" default:"0s" zero:"ok" doc:"how long the preferred node must be healthy before an automatic failback to it; 0s: never"`
	MaxLossRecords int           `key:"max_loss_records" default:"0" doc:"number of records that a failover may lose if it cannot prove that all acknowledged writes are safe; 0: no limit by records"`
	MaxLossBytes   Size          `key:"max_loss_bytes" default:"0" zero:"ok" doc:"like max_loss_records, in bytes of log; 0: no limit by bytes"`
	MaxLossTime    time.Duration `key:"max_loss_time" default:"0s" zero:"ok" doc:"like max_loss_records, as the time since the standby was last caught up; 0s: no limit by time. If none of the three is set, no loss is allowed"`
}

// Probe configures the health check of the application on the node's host.
type Probe struct {
	RESP     string        `key:"resp" doc:"command, like PING, that the application at probe.addr must answer without an error"`
	Addr     string        `key:"addr" doc:"host:port or the path of a unix socket, for probe.resp"`
	Command  []string      `key:"command" doc:"program and arguments that must end with exit code 0"`
	HTTP     string        `key:"http" doc:"URL that must answer with a status of 2xx"`
	Interval time.Duration `key:"interval" default:"2s" doc:"interval between health checks"`
	Timeout  time.Duration `key:"timeout" default:"1s" doc:"timeout of one health check"`
	Failures int           `key:"failures" default:"3" doc:"consecutive failures after which the active switches over (automatic)"`
}

// Disk configures disk space management.
type Disk struct {
	Reserve Size `key:"reserve" default:"64MiB" zero:"ok" doc:"reserved disk space, so that the node can refuse writes and stop cleanly before the disk is full; 0: none"`
}

// Scrub configures the background scan for corruption on disk.
type Scrub struct {
	Rate  Size          `key:"rate" default:"8MiB" zero:"ok" doc:"rate limit in bytes per second for the scrub (corruption scan) of log and state; 0: unlimited"`
	Every time.Duration `key:"every" default:"6h" doc:"time between two scrubs"`
}

// Verify configures the active's scheduled consistency check of all nodes.
type Verify struct {
	Every time.Duration `key:"every" default:"24h" zero:"ok" doc:"interval between consistency checks of all nodes; 0s: only on request"`
	Rate  Size          `key:"rate" default:"8MiB" zero:"ok" doc:"rate limit in bytes per second for the consistency check on each node; 0: adapt to client load"`
}

// RecoveryObjectives holds the recovery objectives that drills are measured against.
type RecoveryObjectives struct {
	RTO time.Duration `key:"rto" default:"2s" zero:"ok" doc:"recovery time objective: maximum time from losing the active to the first reply of the new one; 0s: none"`
	RPO time.Duration `key:"rpo" default:"0s" zero:"ok" doc:"recovery point objective: maximum period of writes that a failover may lose; 0s: no loss"`
}

// Drill configures failover drills, in which a standby promotes a fork of itself in a sandbox.
type Drill struct {
	Every   time.Duration `key:"every" default:"0s" zero:"ok" doc:"interval between failover drills of a standby; 0s: only on request"`
	Command []string      `key:"command" doc:"program that runs checks beyond SET and GET against the drill's sandbox; it gets {\"socket\": ...} on standard input"`
	Timeout time.Duration `key:"timeout" default:"10s" doc:"timeout of drill.command"`
}

// Shutdown configures graceful shutdown.
type Shutdown struct {
	Timeout time.Duration `key:"timeout" default:"30s" doc:"how long SIGTERM may take to drain and flush before the process exits hard"`
}

// LogShipping configures log shipping: a node without peers replays another cluster's archive.
type LogShipping struct {
	URL     string        `key:"url" doc:"archive that this log-shipping standby replays; needs its own cluster name and no peers (default: none)"`
	Of      string        `key:"of" doc:"name of the cluster that writes the archive"`
	KeyFile string        `key:"key_file" kind:"path" doc:"key of an encrypted archive"`
	Backup  string        `key:"backup" doc:"id of the backup that seeds this node (default: the newest that is usable)"`
	Every   time.Duration `key:"every" default:"5s" doc:"interval at which the archive is polled"`
	Rate    Size          `key:"rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for reading the archive; 0: unlimited"`
}

// Checkpoints configures local copies of the state, made of hard links.
type Checkpoints struct {
	Every time.Duration `key:"every" default:"15m" zero:"ok" doc:"interval between local checkpoints, to which the node can rewind; 0s: only on request"`
	Count int           `key:"count" default:"3" doc:"number of checkpoints to keep"`
	Age   time.Duration `key:"age" default:"24h" zero:"ok" doc:"delete checkpoints older than this, except the newest; 0s: no limit"`
	Bytes Size          `key:"bytes" default:"0" zero:"ok" doc:"maximum additional disk space for checkpoints; 0: no limit, but they are deleted first when space is low"`
}

// Archive configures storage outside the cluster for backups and the log.
type Archive struct {
	URL      string        `key:"url" doc:"where backups and the log go: file:///path, or s3://bucket/prefix?endpoint=host:port&region=…&insecure=true with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY (default: no archive)"`
	KeyFile  string        `key:"key_file" kind:"path" doc:"key file for client-side encryption, created by replctl backup keygen"`
	Interval time.Duration `key:"interval" default:"10s" doc:"maximum delay before a committed write is archived"`
	Role     string        `key:"role" default:"active" oneof:"active standby any" doc:"which nodes archive the log"`
	Rate     Size          `key:"rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for backups and log archiving; 0: unlimited"`
	Seed     string        `key:"seed" default:"active" oneof:"active archive" doc:"source of the initial state for a standby with an empty data directory"`

	BackupEvery time.Duration `key:"backup_every" default:"0s" zero:"ok" doc:"interval between scheduled backups; 0s: only on request"`
	Retain      time.Duration `key:"retain" default:"0s" zero:"ok" doc:"with backup_every: period that stays restorable; older backups and log are deleted; 0s: delete nothing"`
}

// OtherPeers returns the peers without this node.
func (c *Config) OtherPeers() []Peer {
	var out []Peer
	for _, p := range c.Peers {
		if p.Name != c.Node {
			out = append(out, p)
		}
	}
	return out
}

// Voters returns the names of all data nodes and witnesses, including this node. They vote in the
// raft token store and in failure detection.
func (c *Config) Voters() []string {
	if len(c.Peers) == 0 {
		return []string{c.Node}
	}
	var out []string
	for _, p := range c.Peers {
		out = append(out, p.Name)
	}
	return out
}

// DataNodes returns the entries of the nodes that hold data.
func (c *Config) DataNodes() []Peer {
	var out []Peer
	for _, p := range c.Peers {
		if p.Role != RoleWitness {
			out = append(out, p)
		}
	}
	return out
}

// Self returns this node's own entry in Peers, or one made of Node and Announce when there are no
// peers.
func (c *Config) Self() Peer {
	for _, p := range c.Peers {
		if p.Name == c.Node {
			return p
		}
	}
	return Peer{Name: c.Node, Addr: c.Announce, Mode: c.Mode}
}
