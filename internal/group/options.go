package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/doze"
	"repld/internal/base/slots"
	"repld/internal/group/archiving"
	"repld/internal/group/clocks"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/healthcheck"
	"repld/internal/group/heartbeat"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
	"repld/wal"
)

// Default is the group name used when a node hosts only one group.
const Default = "default"

// ApplyMode says how a standby applies the log.
type ApplyMode string

// Modes of a standby.
const (
	ModeHot    ApplyMode = "hot"    // applies committed records immediately
	ModeLagged ApplyMode = "lagged" // receives and fsyncs at once, applies after ApplyDelay
)

// SyncPolicy selects what the active does when fewer than SyncOptions.K standbys acknowledge
// writes.
type SyncPolicy string

// Policies of a degraded sync set.
const (
	PolicyBlock SyncPolicy = "block" // writes wait until enough standbys acknowledge them
	// PolicyShrink reduces the sync set after ShrinkAfter. The change is first recorded in the
	// token store.
	PolicyShrink SyncPolicy = "shrink"
	PolicyAuto   SyncPolicy = "auto" // shrink while the roster has a single standby, else block
)

// SyncOptions configure synchronous replication.
type SyncOptions struct {
	K           int           // acks that a commit needs; 0 = asynchronous. Default 0
	Members     []string      // standbys whose acks count. Default: all peers
	Policy      SyncPolicy    // default block
	ShrinkAfter time.Duration // how long to wait before shrinking. Default 10 s
}

// Options configure one group on a node. The zero value of a field means its default.
type Options struct {
	Cluster string // required; the same on all nodes
	Name    string // required
	Group   string // default "default"
	Dir     string // data directory, required
	FS      vfs.FS // default vfs.Default
	Version string // program version, shown in status

	Peers             failover.Roster // all other nodes, until the cluster has a roster
	Own               Peer            // this node's entry, with the addresses that peers use
	ExplicitPlacement bool            // an operator chose which nodes hold this group's data
	// Peers came from the cluster, so their number is not validated.
	Joined   bool
	Failover FailoverOptions
	Probe    healthcheck.Options
	Clock    func() failover.Mono // lease clock. Default CLOCK_BOOTTIME
	Skew     time.Duration        // added to the wall clock; simulations set it per node

	Mode         ApplyMode     // default hot
	ApplyDelay   time.Duration // lagged only
	StandbyReads bool          // serve reads, possibly stale, as a standby
	Sync         SyncOptions
	Token        failover.Store // default: see Raft
	CloseToken   func() error   // closes Token; may be nil
	// Raft, if Token is nil, stores the token in a Raft log on which all data nodes and witnesses
	// vote. If both are nil, a file store in Dir is used.
	Raft *RaftOptions

	Archive archiving.ArchiveOptions
	// Ship makes a node without peers a log-shipping standby, which is fed only by an archive.
	Ship archiving.ShipOptions
	// Checkpoints configures the local state checkpoints that are used for rewinding.
	Checkpoints store.CheckpointOptions
	Hooks       hooks.Options
	Resource    ExclusiveResource // held by this machine while it is the active; may be nil
	// AdvertisedAddr is the host:port at which clients reach this node over TCP, or "" if they
	// cannot. All nodes report it to their clients.
	AdvertisedAddr string

	Codec         wal.Codec // compression of new frames; default S2
	SegmentBytes  int64     // default: wal's
	MaxFrameBytes uint32    // default: wal's
	MemoryTail    int64     // bytes of log kept in memory for standbys; default: wal's
	// QueueBytes limits both the bytes queued for the log writer and the uncommitted bytes in the
	// log. Default 64 MiB.
	QueueBytes    int
	LogBudget     int64  // bytes of log kept on disk; default 1 GiB
	MaxRecordRows int    // rows that one write may change; default: kv's
	CacheBytes    int64  // caches of the state; default: kv's
	OnFetch       func() // see kv.Options
	MemTableBytes int64  // default: kv's
	OpenFiles     int    // open file limit of the state; default: kv's
	// StallLimit is how long I/O on the state or the log may stall before the node stops. Default 5
	// s.
	StallLimit time.Duration
	// bytes/s for snapshots and catch-up; 0 = limited only by client load.
	BulkRate int64
	// bytes/s for state digests; 0 = limited only by client load (kv.Snapshot.ThrottleWhile).
	DigestRate int64

	Heartbeat time.Duration // heartbeat interval. Default 100 ms
	Gossip    time.Duration // interval of epoch exchanges. Default 200 ms
	// PauseLimit is the longest process pause after which an active may acknowledge writes without
	// checking with its peers. Default 400 ms.
	PauseLimit time.Duration
	// Idle time before quiescing; see EnableQuiescing. Default 5 s; negative: never.
	QuiesceAfter time.Duration
	// How long a write waits for its acks before its client is told -UNKNOWN. Default 10 s.
	CommitTimeout time.Duration
	Trim          time.Duration // interval of log trimming. Default 5 s

	// DiskReserve is the number of bytes of disk space kept in reserve. Writes are refused before
	// the disk is full, and the reserve lets the node stop cleanly. Default 0: none.
	DiskReserve int64
	// SizeLimit is the configured bound on the size of the data. Default: none.
	SizeLimit eviction.Limit
	// bytes/s that the scrub of log and state reads; negative: unlimited. Default 8 MiB/s.
	ScrubRate  int64
	ScrubEvery time.Duration // scrub interval. Default 6 h
	Verify     VerifyOptions
	Drill      DrillOptions
	// How long a node whose log is damaged looks for a peer that can repair it before it refuses to
	// start. Default 30 s.
	RepairWait time.Duration

	// Slots are the configured hash slots, or nil if cluster mode is off.
	Slots *slots.Set

	Logger *slog.Logger // default: discard
	// PendingRestart lists the reloaded settings that need a restart, for the status. It may be
	// nil.
	PendingRestart *admin.PendingRestart
	// Service returns what this node offers as the active. It returns the same pointer until the
	// settings change. Default: it returns nil, which is compared with no other node.
	Service func() *failover.Service
	// DiagnoseHost checks the process's settings and its host. If it is nil, diagnostics cover only
	// the network paths between nodes.
	DiagnoseHost func(ctx context.Context) admin.Checkup
	Observer     Observer // for tests; default: none

	members    *election.Members // see SetMembers
	activity   *doze.Bell        // see EnableQuiescing
	roundRobin *heartbeat.RoundRobin

	// Announce is the host:port of this node's Sentinel API, or "" if it has none. Other nodes
	// report it to their clients.
	Announce string

	Sandbox bool // the node is a drill's temporary copy
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	setDefault(&o.Group, Default)
	o.Own.Name = o.Name
	setDefault(&o.Mode, ModeHot)
	setDefault(&o.Sync.Policy, PolicyBlock)
	setDefault(&o.Sync.ShrinkAfter, 10*time.Second)
	setDefault(&o.Codec, wal.CodecS2)
	setDefault(&o.LogBudget, 1<<30)
	setDefault(&o.QueueBytes, wal.DefaultQueueBytes)
	setDefault(&o.StallLimit, 5*time.Second)
	setDefault(&o.Heartbeat, 100*time.Millisecond)
	setDefault(&o.Gossip, 200*time.Millisecond)
	setDefault(&o.PauseLimit, 400*time.Millisecond)
	setDefault(&o.QuiesceAfter, 5*time.Second)
	setDefault(&o.CommitTimeout, 10*time.Second)
	setDefault(&o.Trim, 5*time.Second)
	o.Failover.ensureDefaults()
	if o.Clock == nil {
		o.Clock = clocks.NewBoot().Now
	}
	setDefault(&o.RepairWait, 30*time.Second)
	setDefault(&o.ScrubRate, 8<<20)
	setDefault(&o.ScrubEvery, 6*time.Hour)
	o.Archive.EnsureDefaults()
	setDefault(&o.Ship.Every, 5*time.Second)
	o.Verify.ensureDefaults()
	setDefault(&o.Drill.Timeout, 10*time.Second)
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Service == nil {
		o.Service = func() *failover.Service { return nil }
	}
	if o.Observer == nil {
		o.Observer = nopObserver{}
	}
	if o.Sync.Members == nil {
		for _, p := range o.Peers {
			if !p.Witness {
				o.Sync.Members = append(o.Sync.Members, p.Name)
			}
		}
	}
}

// Validate returns an error that lists all invalid options.
func (o *Options) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if o.Cluster == "" || o.Name == "" || o.Dir == "" {
		bad("node options: cluster, name and dir are required")
	}
	names, data := map[string]bool{o.Name: true}, map[string]bool{o.Name: true}
	for _, p := range o.Peers {
		if names[p.Name] {
			bad("node options: peer %q is named twice or is this node itself", p.Name)
		}
		names[p.Name], data[p.Name] = true, !p.Witness
	}
	for _, m := range o.Sync.Members {
		if !data[m] {
			bad("node options: sync member %q is not a node with data", m)
		}
	}
	if n := len(o.syncMembers()); o.Sync.K < 0 || o.Sync.K > n && !o.Joined {
		bad("node options: sync k=%d of %d members besides this node", o.Sync.K, n)
	}
	if o.Ship.Enabled() && (len(o.Peers) > 0 || o.Ship.SourceCluster == "" || o.Ship.SourceCluster == o.Cluster) {
		bad("node options: a log-shipping standby must have no peers, and its cluster name must differ from that of its archive, %q", o.Ship.SourceCluster)
	}
	o.validateFailover(bad)
	if (o.Mode == ModeLagged) != (o.ApplyDelay > 0) {
		bad("node options: mode %q with apply delay %s", o.Mode, o.ApplyDelay)
	}
	return errors.Join(errs...)
}

func setDefault[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

// VerifyOptions configure the periodic consistency check that the active runs across all data
// nodes.
type VerifyOptions struct {
	Every time.Duration // interval. Default 24 h; negative: never
	Rate  int64         // read rate per node in bytes/s. Default 8 MiB/s; negative: unlimited
}

func (o *VerifyOptions) ensureDefaults() {
	setDefault(&o.Every, 24*time.Hour)
	setDefault(&o.Rate, 8<<20)
}

// DrillOptions configure failover drills on a standby.
type DrillOptions struct {
	Every time.Duration // interval. Default 0: only on request
	// Command is a program, with arguments, that runs after the fork has answered SET and GET. It
	// receives {"socket": …} on standard input.
	Command []string
	Timeout time.Duration // of Command. Default 10 s
	RTO     time.Duration // maximum time from losing the active to the first reply; 0: no objective
	RPO     time.Duration // maximum period of lost writes; negative: no objective
	Stage   func(string)  // test hook, called at each stage of a drill
}
