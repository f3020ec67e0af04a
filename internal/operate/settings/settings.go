package settings

import "time"

// ApplyMode says when a standby applies what it has received.
type ApplyMode string

// Modes of a node. Both fsync and acknowledge the log at once.
const (
	ModeHot    ApplyMode = "hot"    // applies committed frames at once
	ModeLagged ApplyMode = "lagged" // applies them apply_delay after they were written
)

// Apply holds the top-level settings that say when a standby applies the log.
type Apply struct {
	Mode       ApplyMode     `key:"mode" default:"hot" oneof:"hot lagged" doc:"hot applies writes immediately; lagged (a delayed replica) applies them after apply_delay"`
	ApplyDelay time.Duration `key:"apply_delay" default:"0s" zero:"ok" doc:"delay before a lagged standby applies a write"`
}

// Reads is the consistency of reads on the active (client.reads).
type Reads string

// Values of [Reads].
const (
	// ReadsLinearizable delays a reply that reveals state until other nodes have confirmed the
	// active's epoch after the request arrived.
	ReadsLinearizable Reads = "linearizable"
	ReadsConfirmed    Reads = "confirmed" // another name for linearizable
	ReadsLease        Reads = "lease"     // a valid lease suffices
	ReadsLocal        Reads = "local"     // the active answers without a lease
)

// Confirms reports whether replies wait for a confirmation.
func (r Reads) Confirms() bool { return r != ReadsLease && r != ReadsLocal }

// Values of [Sync.Policy].
const (
	PolicyBlock  = "block"  // writes wait, then are answered with an unknown outcome
	PolicyShrink = "shrink" // the set is reduced after shrink_after, with an alarm
)

// Values of [Failover.Mode].
const (
	FailoverManual    = "manual"    // an operator promotes
	FailoverAutomatic = "automatic" // a majority elects; an operator can still promote
)

// Sync is the sync set and what happens when it cannot be met.
type Sync struct {
	K           int           `key:"k" default:"auto" doc:"number of standbys that must have a write on disk before it is acknowledged (default: 1 with peers, otherwise 0)"`
	Members     []string      `key:"members" doc:"nodes that can be synchronous standbys, as can those that peers does not list yet; the active never counts toward k (default: all peers)"`
	Policy      string        `key:"policy" default:"block" oneof:"block shrink" doc:"what to do when too few standbys respond: block writes, or shrink the sync set after shrink_after, which can leave writes on one disk; with k 1, shrink applies only while there is a single standby"`
	ShrinkAfter time.Duration `key:"shrink_after" default:"auto" doc:"how long writes wait for an unresponsive standby before policy shrink drops it (default: only until the token has the change if its process has ended or a majority of the voters suspects it, otherwise half of limits.commit_timeout, so that those writes still succeed)"`
}

// Hooks are programs that a node runs, each with its arguments; no shell is involved.
type Hooks struct {
	OnRoleChange []string      `key:"on_role_change" doc:"program to run after each change of this node's role"`
	OnAlarm      []string      `key:"on_alarm" doc:"program to run when an alarm is raised or cleared on this node"`
	PrePromote   []string      `key:"pre_promote" doc:"program to run before this node is promoted; when it fails the promotion does not happen"`
	Timeout      time.Duration `key:"timeout" default:"10s" doc:"time after which a hook is killed and counts as failed"`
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
	Cache    Size `key:"cache" default:"160MiB" doc:"read cache size; auto: a quarter of limits.memory"`
	Memtable Size `key:"memtable" default:"16MiB" doc:"size of one memtable; with cache: auto, the default grows up to 32MiB at the expense of the cache"`
}

// Limits bound waits, queues, bulk traffic and the size of the data.
type Limits struct {
	BulkRate      Size          `key:"bulk_rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for snapshots and standby catch-up; 0: adapt to client load"`
	DigestRate    Size          `key:"digest_rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for replctl verify on this node; 0: adapt to client load"`
	CommitTimeout time.Duration `key:"commit_timeout" default:"10s" doc:"how long a write waits for acknowledgements before the client gets -UNKNOWN"`
	Stall         time.Duration `key:"stall" default:"5s" doc:"how long disk I/O for the log or state may stall before the node exits"`
	Processors    int           `key:"processors" default:"0" zero:"ok" doc:"number of processors to use, except that flushes, compactions and uncached reads may use all; 0: half of them, which lowers latency for clients on the same host; GOMAXPROCS overrides it"`
	Memory        Size          `key:"memory" default:"0" zero:"ok" doc:"memory budget of the process; 0: that of its cgroup or machine"`
	Script        time.Duration `key:"script" default:"10s" doc:"time after which a script is aborted and its writes are discarded; a running script blocks other writes"`
	QueueBytes    Size          `key:"queue_bytes" default:"64MiB" doc:"size of queued writes at which clients are throttled"`
	WriteRows     int           `key:"write_rows" default:"1000000" doc:"most keys and elements that one command, transaction or script may change, which bounds its memory; a member of a sorted set counts twice, and a removed range once"`
	Size          Size          `key:"size" default:"0" zero:"ok" doc:"uncompressed size of a group's data at which writes that add data get -OOM; see also evict; 0: no limit"`
}

// DefaultShrinkAfter returns the default of [Sync.ShrinkAfter], which lets the writes that wait for
// an unresponsive standby succeed.
func (l Limits) DefaultShrinkAfter() time.Duration { return l.CommitTimeout / 2 }

// Evict selects the keys that may be deleted to stay below limits.size. A key must match every list
// that is set.
type Evict struct {
	Policy    string   `key:"policy" doc:"allkeys-lru, volatile-lru, volatile-ttl or noeviction, as in Redis (default: keys with a TTL, only if evict.keys or evict.databases is set)"`
	Keys      []string `key:"keys" doc:"glob patterns of the keys that may be evicted near limits.size"`
	Databases []int    `key:"databases" doc:"databases whose keys may be evicted near limits.size; with evict.keys, a key must match both"`
}

// Heartbeat configures failure detection, including detection of the node's own stalls.
type Heartbeat struct {
	Listen   string        `key:"listen" doc:"host:port for heartbeats, to separate them from bulk traffic (default: same as listen)"`
	Interval time.Duration `key:"interval" default:"100ms" doc:"interval between heartbeats of nodes and of idle replication streams"`
	Suspect  time.Duration `key:"suspect" default:"500ms" doc:"time without heartbeats after which a node is considered failed"`
	Epochs   time.Duration `key:"epochs" default:"200ms" doc:"interval at which nodes exchange their epochs"`
	Pause    time.Duration `key:"pause" default:"400ms" doc:"an active that stalls for longer than this checks with its peers before it acknowledges another write"`
	Doze     time.Duration `key:"doze" default:"5s" zero:"ok" doc:"with several groups: idle time after which a group slows its heartbeats and periodic checks; 0: never"`
	Proxied  bool          `key:"proxied" default:"false" doc:"nodes connect through proxies, so a refusal does not prove a failure"`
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
	SlowAfter      time.Duration `key:"slow_after" default:"20s" zero:"ok" doc:"how long the disk of the active may be far slower than those of its standbys before it switches over; 0s: never (automatic)"`
	MaxLossRecords int           `key:"max_loss_records" default:"0" doc:"number of records that a failover may lose if it cannot prove that all acknowledged writes are safe; 0: no limit by records"`
	MaxLossBytes   Size          `key:"max_loss_bytes" default:"0" zero:"ok" doc:"like max_loss_records, in bytes of log; 0: no limit by bytes"`
	MaxLossTime    time.Duration `key:"max_loss_time" default:"0s" zero:"ok" doc:"like max_loss_records, as the time since the standby was last caught up; 0s: no limit by time. If none of the three is set, no loss is allowed"`

	LaggedOnShutdown bool `key:"lagged_on_shutdown" default:"false" doc:"let a lagged standby take over when this node is stopped"`
}

// AllowsLoss reports whether an automatic failover may lose data when rule R5 is not met, as with
// asynchronous replication. Every limit that is set must then hold. The time of MaxLossTime grows
// until the promotion, so a value below [Heartbeat.Suspect] allows a loss only if the active's
// process is proven dead.
func (f Failover) AllowsLoss() bool {
	return f.MaxLossRecords != 0 || f.MaxLossBytes != 0 || f.MaxLossTime != 0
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

// Objectives holds the recovery objectives that drills are measured against.
type Objectives struct {
	RTO time.Duration `key:"rto" default:"2s" zero:"ok" doc:"recovery time objective: maximum time from losing the active to the first reply of the new one; 0s: none"`
	RPO time.Duration `key:"rpo" default:"0s" zero:"ok" doc:"recovery point objective: maximum period of writes that a failover may lose; 0s: no loss"`
}

// Drill configures failover drills, in which a standby promotes a fork of itself in a sandbox.
type Drill struct {
	Every   time.Duration `key:"every" default:"0s" zero:"ok" doc:"interval between failover drills of a standby; 0s: only on request"`
	Command []string      `key:"command" doc:"program that runs checks beyond SET and GET against the drill's sandbox; it gets {\"socket\": ...} on standard input"`
	Timeout time.Duration `key:"timeout" default:"10s" doc:"timeout of drill.command"`
}

// Ship configures log shipping: a node without peers replays another cluster's archive.
type Ship struct {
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
	Bytes Size          `key:"bytes" default:"0" zero:"ok" doc:"maximum additional disk space for checkpoints, beyond what deletions have freed since the oldest; 0: no limit, but they are deleted first when space is low"`
}

// Archive configures storage outside the cluster for backups and the log.
type Archive struct {
	URL      string        `key:"url" doc:"where backups and the log go: file:///path, s3://bucket/prefix?endpoint=host:port&region=…&insecure=true or azure://account/container/prefix, with credentials in repld.env (default: no archive)"`
	KeyFile  string        `key:"key_file" kind:"path" doc:"key file for client-side encryption, created by replctl backup keygen"`
	Interval time.Duration `key:"interval" default:"10s" doc:"maximum delay before a committed write is archived"`
	Role     string        `key:"role" default:"active" oneof:"active standby any" doc:"which nodes archive the log"`
	Rate     Size          `key:"rate" default:"0" zero:"ok" doc:"rate limit in bytes per second for backups and log archiving; 0: unlimited"`
	Seed     string        `key:"seed" default:"active" oneof:"active archive" doc:"source of the initial state for a standby with an empty data directory"`

	BackupEvery time.Duration `key:"backup_every" default:"0s" zero:"ok" doc:"interval between scheduled backups; 0s: only on request"`
	Retain      time.Duration `key:"retain" default:"0s" zero:"ok" doc:"with backup_every: period that stays restorable; older backups and log are deleted; 0s: delete nothing"`
}
