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
	"repld/internal/group/clocks"
	"repld/internal/group/copies"
	"repld/internal/group/election"
	"repld/internal/group/heartbeat"
	"repld/internal/group/probe"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
	"repld/wal"
)

// Default is the name of the group of a node that has no others.
const Default = "default"

// Mode says how a standby applies the log.
type Mode string

// Modes of a standby.
const (
	ModeHot    Mode = "hot"    // applies what is committed at once
	ModeLagged Mode = "lagged" // receives and fsyncs at once, applies after ApplyDelay
)

// SyncPolicy says what the active does when fewer standbys ack than SyncOptions.K demands.
type SyncPolicy string

// Policies of a degraded sync set.
const (
	PolicyBlock  SyncPolicy = "block"  // writes wait: nothing is acked that was not promised
	PolicyShrink SyncPolicy = "shrink" // after ShrinkAfter the sync set is made smaller, recorded in the token store first
	PolicyAuto   SyncPolicy = "auto"   // shrink while the roster has a single standby, else block
)

// SyncOptions are what a commit needs besides the active.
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
	Version string // of the program, for status

	Peers    failover.Roster // all other nodes, until the cluster has a roster
	Own      Peer            // this node, as the others reach it
	Placed   bool            // a person chose which nodes hold this group's data
	Joined   bool            // Peers are what the cluster told this node, whose number is no mistake of a person
	Failover FailoverOptions
	Probe    probe.Options
	Clock    func() failover.Mono // of leases. Default CLOCK_BOOTTIME
	Skew     time.Duration        // added to the wall clock: a simulation gives each node its own

	Mode         Mode          // default hot
	ApplyDelay   time.Duration // lagged only
	StandbyReads bool          // serve reads, possibly stale, as a standby
	Sync         SyncOptions
	Token        failover.Store // default: see Raft
	CloseToken   func() error   // closes Token; may be nil
	Raft         *RaftOptions   // without Token: the token is in a raft log that all nodes and witnesses vote on. Default nil: a file store in Dir

	Archive copies.ArchiveOptions
	// Ship makes a node without peers a standby that lives from an archive alone.
	Ship copies.ShipOptions
	// Checkpoints that this node keeps of its state, for rewinding.
	Checkpoints store.CheckpointOptions
	Hooks       hooks.Options
	Resource    Resource // that this machine has while the group is active here; nil: none
	Reach       string   // host:port where clients reach this node over TCP, told to clients of all nodes; "" if they cannot

	Codec         wal.Codec     // of new frames; default S2
	SegmentBytes  int64         // default: wal's
	MaxFrameBytes uint32        // default: wal's
	MemoryTail    int64         // bytes of log kept in memory for standbys; default: wal's
	QueueBytes    int           // bytes of records that may wait for the log writer, and that may be in the log uncommitted; default 64 MiB
	LogBudget     int64         // bytes of log kept on disk; default 1 GiB
	CacheBytes    int64         // block cache of the state; default: kv's
	MemTableBytes int64         // default: kv's
	OpenFiles     int           // of the state; default: kv's
	StallLimit    time.Duration // longest that the state or the log may stand still before the node stops. Default 5 s
	BulkRate      int64         // bytes/s for snapshots and catch-up, 0 = as fast as clients let it
	DigestRate    int64         // bytes/s for state digests; 0 = as fast as clients let it (kv.Snapshot.YieldTo)

	Heartbeat     time.Duration // on log streams. Default 100 ms
	Gossip        time.Duration // exchange of epochs between nodes. Default 200 ms
	PauseLimit    time.Duration // standing still for longer makes an active ask its peers before it acks. Default 400 ms
	DozeAfter     time.Duration // without traffic, see Doze. Default 5 s; negative: never
	CommitTimeout time.Duration // how long a write waits for its acks before its client is told -UNKNOWN. Default 10 s
	Trim          time.Duration // interval of log trimming. Default 5 s

	// DiskReserve is how many bytes of the disk are held in reserve: writes are refused before the disk is full, and the reserve lets the node stop cleanly. Default 0: none.
	DiskReserve int64
	ScrubRate   int64         // bytes/s that the scrub of log and state reads; negative: unlimited. Default 8 MiB/s
	ScrubEvery  time.Duration // between two scrubs. Default 6 h
	Verify      VerifyOptions
	Drill       DrillOptions
	RepairWait  time.Duration // how long a node whose log is damaged looks for a peer that can repair it before it refuses to start. Default 30 s

	Logger *slog.Logger // default: discard
	// Waiting are the settings that were read again and wait for a restart, for the status. Default nil: none ever.
	Waiting *admin.Waiting
	// Service returns what this node offers as the active. It returns the same pointer until the
	// settings change. Default: it returns nil, which is compared with no other node.
	Service func() *failover.Service
	// Examine looks at what only the process knows: its settings and its host. Default nil: a checkup tells of the ways between nodes alone.
	Examine  func(ctx context.Context) admin.Checkup
	Observer Observer // for tests; default: none

	members *election.Members // see Know
	bell    *doze.Bell        // see Doze
	turns   *heartbeat.Turns

	// Announce is host:port of this node's Sentinel API, told to clients of other nodes; "" if it has none.
	Announce string

	Sandbox bool // the node is a drill's temporary copy
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	def(&o.Group, Default)
	o.Own.Name = o.Name
	def(&o.Mode, ModeHot)
	def(&o.Sync.Policy, PolicyBlock)
	def(&o.Sync.ShrinkAfter, 10*time.Second)
	def(&o.Codec, wal.CodecS2)
	def(&o.LogBudget, 1<<30)
	def(&o.QueueBytes, wal.DefaultQueueBytes)
	def(&o.StallLimit, 5*time.Second)
	def(&o.Heartbeat, 100*time.Millisecond)
	def(&o.Gossip, 200*time.Millisecond)
	def(&o.PauseLimit, 400*time.Millisecond)
	def(&o.DozeAfter, 5*time.Second)
	def(&o.CommitTimeout, 10*time.Second)
	def(&o.Trim, 5*time.Second)
	o.Failover.ensureDefaults()
	if o.Clock == nil {
		o.Clock = clocks.NewBoot().Now
	}
	def(&o.RepairWait, 30*time.Second)
	def(&o.ScrubRate, 8<<20)
	def(&o.ScrubEvery, 6*time.Hour)
	o.Archive.EnsureDefaults()
	def(&o.Ship.Every, 5*time.Second)
	o.Verify.ensureDefaults()
	def(&o.Drill.Timeout, 10*time.Second)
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
		o.Observer = noObserver{}
	}
	if o.Sync.Members == nil {
		for _, p := range o.Peers {
			if !p.Witness {
				o.Sync.Members = append(o.Sync.Members, p.Name)
			}
		}
	}
}

// Validate reports everything that cannot be worked with.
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
	if o.Ship.On() && (len(o.Peers) > 0 || o.Ship.Of == "" || o.Ship.Of == o.Cluster) {
		bad("node options: a log-shipping standby must have no peers, and its cluster name must differ from that of its archive, %q", o.Ship.Of)
	}
	o.validateFailover(bad)
	if (o.Mode == ModeLagged) != (o.ApplyDelay > 0) {
		bad("node options: mode %q with apply delay %s", o.Mode, o.ApplyDelay)
	}
	return errors.Join(errs...)
}

func def[T comparable](p *T, v T) {
	var zero T
	if *p == zero {
		*p = v
	}
}

// VerifyOptions say how the active compares all copies by itself.
type VerifyOptions struct {
	Every time.Duration // between two comparisons. Default 24 h; negative: never
	Rate  int64         // bytes/s that each node reads for it. Default 8 MiB/s; negative: as fast as it can
}

func (o *VerifyOptions) ensureDefaults() {
	def(&o.Every, 24*time.Hour)
	def(&o.Rate, 8<<20)
}

// DrillOptions say when a standby drills, and with what.
type DrillOptions struct {
	Every   time.Duration // between two drills. Default 0: only at a person's word
	Command []string      // after the fork answered SET and GET: program and arguments; it gets {"socket": …} on standard input
	Timeout time.Duration // of Command. Default 10 s
	RTO     time.Duration // objective: longest time from the loss of the active to the first answer. 0: none
	RPO     time.Duration // objective: longest time of writes that may be missing; negative: none
	Stage   func(string)  // for tests: is told how far a drill has come
}
