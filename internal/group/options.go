package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/membudget"
	"repld/internal/base/privatefs"
	"repld/internal/base/quiesce"
	"repld/internal/base/slots"
	"repld/internal/group/archiving"
	"repld/internal/group/clocks"
	"repld/internal/group/diskspace"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/heartbeat"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/wal"
)

// Default is the group name used when a node hosts only one group.
const Default = datadir.DefaultGroup

// Options configure one group on a node. Start from [DefaultOptions]: a field that is zero means
// zero. A field with a key tag is the section of the configuration with that name, and package
// settings documents its contents.
type Options struct {
	// Memory is the memory budget that all groups of the process share. nil means no limit.
	Memory *membudget.Budget
	// Siblings is set if the process hosts several groups.
	Siblings *diskspace.Siblings
	// FirstUsers returns the rows of users with which a new group begins. It is optional.
	FirstUsers func() map[string]string

	Cluster string // required; the same on all nodes
	Name    string // required
	Group   string
	Dir     string // data directory, required
	FS      vfs.FS
	Version string // program version, shown in status
	Sandbox bool   // the node is a drill's temporary copy

	Peers             failover.Roster // all other nodes, until the cluster has a roster
	Own               Peer            // this node's entry, with the addresses that peers use
	ExplicitPlacement bool            // an operator chose which nodes hold this group's data
	Joined            bool            // Peers came from the cluster; their number is not checked
	Slots             *slots.Set      // the configured hash slots; nil if cluster mode is off

	// LastRestore is the restore that has begun the history, if this node has taken part in it.
	LastRestore admin.Branch

	settings.Apply
	Sync        settings.Sync            `key:"sync"`
	Hooks       settings.Hooks           `key:"hooks"`
	WAL         WALOptions               `key:"wal"`
	State       StateOptions             `key:"state"`
	Limits      settings.Limits          `key:"limits"`
	Evict       settings.Evict           `key:"evict"`
	Heartbeat   settings.Heartbeat       `key:"heartbeat"`
	Failover    settings.Failover        `key:"failover"`
	Probe       settings.Probe           `key:"probe"`
	Disk        settings.Disk            `key:"disk"`
	Scrub       settings.Scrub           `key:"scrub"`
	Verify      settings.Verify          `key:"verify"`
	Objectives  settings.Objectives      `key:"objectives"`
	Drill       DrillOptions             `key:"drill"`
	Archive     archiving.ArchiveOptions `key:"archive"`
	Checkpoints settings.Checkpoints     `key:"checkpoints"`
	Ship        archiving.ShipOptions    `key:"ship"`

	Token      failover.Store // nil: see Raft
	CloseToken func() error   // closes Token; may be nil
	// Raft, if Token is nil, stores the token in a Raft log on which all data nodes and witnesses
	// vote. If both are nil, a file store in Dir is used.
	Raft *RaftOptions

	// ShrinkOnLoss makes the policy shrink drop a standby without waiting for sync.shrink_after, if
	// it is proven dead, has a full disk, or is silent to a majority of the voters. It is set
	// unless the configuration has that setting.
	ShrinkOnLoss bool

	Reads        settings.Reads    // client.reads
	StandbyReads bool              // client.standby_reads
	StandbyLease bool              // client.standby_lease
	Resource     ExclusiveResource // held by this machine while it is the active; may be nil
	// AdvertisedAddr is the host:port at which clients reach this node over TCP, or "" if they
	// cannot. All nodes report it to their clients.
	AdvertisedAddr string
	// Announce is the host:port of this node's Sentinel API, or "" if it has none. Other nodes
	// report it to their clients.
	Announce string
	// Service returns what this node offers as the active. It returns the same pointer until the
	// settings change. By default it returns nil, which is compared with no other node.
	Service func() *failover.Service

	// Stopping reports whether the node shuts down, or is drained in order to stop. It may be nil.
	Stopping func() bool

	Logger *slog.Logger // discards by default
	// Pending lists the changed settings that are not in force, for the status. It may be nil.
	Pending *admin.PendingChanges
	// DiagnoseHost checks the process's settings and its host. If it is nil, diagnostics cover only
	// the network paths between nodes.
	DiagnoseHost func(ctx context.Context) admin.Checkup
	// GrownFromOneNode means that a member had data before it had peers. Blank nodes therefore
	// start no new history without --bootstrap.
	GrownFromOneNode bool
	// SmallFootprint makes a node without peers quiesce, trim its log as it grows, and allocate
	// most of its disk reserve only once it is written to.
	SmallFootprint bool

	Clock    func() failover.Mono // lease clock; CLOCK_BOOTTIME by default
	Skew     time.Duration        // added to the wall clock; simulations set it per node
	Observer Observer             // for tests

	members    *election.Members // see [Options.SetMembers]
	quiescence *quiesce.Signal   // see [Options.EnableQuiescing]
	roundRobin *heartbeat.RoundRobin
}

// WALOptions configure the log.
type WALOptions struct {
	settings.WAL
	MaxFrameBytes uint32
	TrimEvery     time.Duration // interval at which old segments are removed
	// RepairWait is how long a node whose log is damaged looks for a peer that can repair it before
	// it refuses to start.
	RepairWait time.Duration
}

// codec returns the compression of new frames.
func (o *WALOptions) codec() wal.Codec {
	c, _ := wal.ParseCodec(o.Codec) // checked by [Options.Validate]
	return c
}

// StateOptions configure the state.
type StateOptions struct {
	settings.State
	OpenFiles int    // how many files the state may keep open
	OnFetch   func() // see [kv.Options]
}

// DrillOptions configure failover drills on a standby.
type DrillOptions struct {
	settings.Drill
	Stage func(string) // test hook, called at each stage of a drill
}

// DefaultOptions returns the options of a node without peers whose settings all have their
// defaults. The caller sets at least Cluster, Name and Dir.
func DefaultOptions() Options {
	o := settings.Default[Options]()
	o.Group = Default
	o.FS = privatefs.Default
	o.Sync.Policy = settings.PolicyBlock
	o.Sync.ShrinkAfter = o.Limits.DefaultShrinkAfter()
	o.WAL.MaxFrameBytes = wal.DefaultMaxFrameBytes
	o.WAL.TrimEvery = 5 * time.Second
	o.WAL.RepairWait = 30 * time.Second
	o.State.OpenFiles = kv.DefaultOpenFiles
	o.Archive.CandidateWait = time.Second
	o.Archive.FinishTimeout = archiving.MaxFinishTimeout
	o.Reads = settings.ReadsLinearizable
	o.Service = func() *failover.Service { return nil }
	o.Logger = slog.New(slog.DiscardHandler)
	o.Clock = clocks.NewBoot().Now
	o.Observer = nopObserver{}
	return o
}

// Complete sets the fields that follow from others: the name in Own, and the members of the sync
// set, which are all data nodes unless they are listed.
func (o *Options) Complete() {
	o.Own.Name = o.Name
	o.completeFootprint()
	if o.Sync.Members == nil {
		for _, p := range o.Peers {
			if !p.Witness {
				o.Sync.Members = append(o.Sync.Members, p.Name)
			}
		}
	}
}

// SizeLimit returns the bound on the size of the data that limits.size and evict describe.
func SizeLimit(l settings.Limits, e settings.Evict) eviction.Limit {
	return eviction.Limit{
		Bytes: int64(l.Size), Keys: e.Keys, Databases: e.Databases,
		Policy: kv.EvictionPolicy(e.Policy),
	}
}

// fullStandbyRemedy returns [diskspace.Options.Remedy].
func (o *Options) fullStandbyRemedy() string {
	if o.Ship.Enabled() {
		return "delete keys in " + o.Ship.Of + " until the data fits, run replctl backup create " +
			"there, and restart this node with an empty data directory"
	}
	text := "delete keys until the data fits and run replctl reseed " + o.Name + " --discard-copy"
	if o.Siblings != nil {
		text += " --group " + o.Group
	}
	text += ", which deletes this node's copy first if a second one does not fit"
	if o.ApplyDelay > 0 {
		text += "; the new copy is current, so the delayed state is lost"
	}
	return text
}

// headroom returns the disk space that bulk transfers must leave free.
func (o *Options) headroom() int64 { return diskspace.Headroom(int64(o.Disk.Reserve)) }

// CheckSet returns an error if o lacks what [DefaultOptions] sets.
func (o *Options) CheckSet() error {
	if err := settings.CheckSet(o); err != nil {
		return fmt.Errorf("node options do not start from group.DefaultOptions: %w", err)
	}
	return nil
}

// Validate returns an error that lists all invalid options.
func (o *Options) Validate() error {
	if err := o.CheckSet(); err != nil {
		return err
	}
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
	if n := len(o.syncMembers()); o.Sync.K < 0 || (o.Sync.K > n && !o.Joined && !o.awaitsFirstStandby()) {
		bad("node options: sync k=%d of %d members besides this node", o.Sync.K, n)
	}
	if o.Ship.Enabled() && (len(o.Peers) > 0 || o.Ship.Of == "" || o.Ship.Of == o.Cluster) {
		bad("node options: a log-shipping standby must have no peers, and its cluster name must differ from that of its archive, %q",
			o.Ship.Of)
	}
	if _, err := wal.ParseCodec(o.WAL.Codec); err != nil {
		bad("node options: %v", err)
	}
	o.validateFailover(bad)
	if (o.Mode == settings.ModeLagged) != (o.ApplyDelay > 0) {
		bad("node options: mode %q with apply delay %s", o.Mode, o.ApplyDelay)
	}
	return errors.Join(errs...)
}
