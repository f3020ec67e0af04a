package sharding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/group/peers"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
)

const (
	alarmSlots     = "slots"
	alarmDirectory = "slot-directory"

	// An Owner refreshes at every change of role or membership, and otherwise at these intervals.
	servingInterval = time.Second
	pendingInterval = 100 * time.Millisecond
	// pendingGrace is how long the first start may take without an alarm.
	pendingGrace = 10 * time.Second
)

// Owner tracks the slots of a group on one of its data nodes.
type Owner struct {
	options   *group.Options
	group     *group.Group
	alarms    *alarms.Registry
	directory *Directory
	claim     claim
	started   time.Time
	refusal   atomic.Pointer[error] // nil while the group may serve
	contact   func() backend.Contact
	// expectsActive is set if this node will learn of the next active itself.
	expectsActive atomic.Bool
	// cutOffSince is when other nodes began to reach an active that this one does not. It is owned
	// by Run.
	cutOffSince time.Time
	// awaitsStandby is set while a restored copy is the only one, so that no acknowledged write has
	// fewer copies than configured (R1). It is owned by Run.
	awaitsStandby bool
}

var _ backend.Cluster = (*Owner)(nil)

// NewOwner returns the Owner of g, whose options have slots. directory is nil if g has all slots.
func NewOwner(g *group.Group, options *group.Options, directory *Directory, alarms *alarms.Registry) *Owner {
	if directory == nil {
		directory = NewDirectory(Options{
			Cluster: options.Cluster, Self: Endpoint{options.Name, options.Own.Addr}, Logger: options.Logger,
			Groups: []Assignment{{Group: options.Group, Slots: options.Slots, Detection: options.Heartbeat.Suspect + options.Failover.Lease}},
		})
	}
	o := &Owner{
		options: options, group: g, alarms: alarms, directory: directory, started: time.Now(),
		claim: claim{directory.o.Space, options.Group, *options.Slots}, contact: group.NewBackend(g).Contact,
	}
	o.refusal.Store(new(backend.ErrSlotsPending))
	// AddRestoredMembers reports an error.
	record, err := rules.ReadRecord(options.FS, options.Dir)
	o.awaitsStandby = err != nil || len(record.Add) > 0 && !record.Alone
	g.Roles.PollAllPeers()
	return o
}

// Map implements backend.Cluster.
func (o *Owner) Map() *slots.Map { return o.directory.Map() }

// Owned implements backend.Cluster.
func (o *Owner) Owned() (*slots.Set, error) {
	if err := o.refusal.Load(); err != nil {
		return &o.claim.slots, *err
	}
	return &o.claim.slots, nil
}

// Active implements backend.Cluster.
func (o *Owner) Active() (endpoint string, serving bool) {
	if p, ok := o.remoteActive(); ok {
		if host, port := group.HostPort(cmp.Or(p.Client, o.options.ClientAddr(p.Node))); port != 0 {
			endpoint = slots.Node{Host: host, Port: port}.Endpoint()
		}
		return endpoint, true
	}
	master := o.Map().Group(o.claim.group).Master
	if o.expectsActive.Load() || master == nil || master.Name == o.options.Name || o.group.Voter.ProvenDead(master.Name) {
		return "", false
	}
	return master.Endpoint(), master.Health == slots.Online
}

// remoteActive returns the active of the current epoch, if it is another node that responds.
func (o *Owner) remoteActive() (peers.Profile, bool) {
	g := o.group
	p, ok := g.Roles.Active()
	return p, ok && p.Epoch >= g.Fence.Epoch() && g.Peers.Mesh.Connected(p.Node) && !g.Voter.Suspected(p.Node)
}

// Offsets implements backend.Cluster.
func (o *Owner) Offsets(group string) map[string]uint64 { return o.directory.offsets(group) }

// Broadcast implements backend.Cluster.
func (o *Owner) Broadcast(channel, payload []byte) {
	o.directory.broadcast(o.claim.group, message{channel, payload})
}

// Placement returns what the process knows about all groups.
func (o *Owner) Placement() admin.Placement { return o.directory.Placement() }

// Run keeps the Owner and its entry in the directory current until ctx ends. It passes the messages
// of other groups to deliver.
func (o *Owner) Run(ctx context.Context, deliver func(channel, payload []byte)) error {
	inbox := &o.directory.relays[o.claim.group].deliver
	inbox.Store(&deliver)
	defer inbox.Store(nil)
	defer o.directory.setLocal(o.claim.group, nil)
	for {
		roles, members, interval := o.group.Roles.Changed(), o.group.Members.Changed(), servingInterval
		o.refresh(ctx)
		if _, err := o.Owned(); errors.Is(err, backend.ErrSlotsPending) {
			interval = pendingInterval
		}
		select {
		case <-roles:
		case <-members:
		case <-time.After(interval):
		case <-ctx.Done():
			return nil
		}
	}
}

func (o *Owner) refresh(ctx context.Context) {
	r := o.describeGroup() // first, because the state is current only after the node has opened
	applied := o.group.State.Applied().LSN
	r.State, r.Problem = o.readState()
	r.Unapplied = r.State == admin.SlotsUnclaimed && o.group.Log.End().LSN > applied
	if o.awaitsStandby = o.awaitsStandby && !hasStandby(r.GroupPlacement); o.awaitsStandby && r.State == admin.SlotsServing {
		r.State, r.Problem = admin.SlotsRestoring, "it has been restored, and waits for its first standby; see replctl status "+r.Group
	}
	if other := o.directory.otherHistory(r); other != "" {
		r.State = admin.SlotsConflict
		r.Problem = "it has a second active, " + other + ", with another history; stop the nodes of the wrong one (docs/operating/histories.md)"
	}
	needsOperator := r.State == admin.SlotsConflict
	if r.Open && (r.State == admin.SlotsUnclaimed || r.State == admin.SlotsClaimed) {
		err := mayAdvance(r.Group, r.State, o.Placement().Groups)
		if err == nil {
			err = o.writeRecord(ctx, r.State == admin.SlotsClaimed)
		}
		if err != nil {
			r.Problem, needsOperator = err.Error(), errors.Is(err, errDataLost) || errors.Is(err, errDataElsewhere)
		}
	}
	if r.Active == "" && r.Problem == "" {
		r.Problem = "it has never had an active; see replctl status " + r.Group
	}
	text := fmt.Sprintf("group %s serves no keys: %s", r.Group, r.Problem)
	switch {
	case needsOperator:
		o.refusal.Store(new(errors.New(text)))
	case r.State == admin.SlotsServing:
		o.refusal.Store(nil)
	default:
		o.refusal.Store(new(backend.ErrSlotsPending))
	}
	setAlarm(o.alarms, alarmSlots, needsOperator || r.Open && r.Problem != "" && time.Since(o.started) > pendingGrace, text)
	r.Open = r.Open || r.Follows && o.claim.space == "" // a single group exchanges no reports
	r.cutOff = o.isCutOff(r)
	o.expectsActive.Store(r.hasQuorum() && !r.cutOff)
	o.directory.setLocal(r.Group, &r)
	mismatch := cmp.Or(o.directory.mismatch(), o.directory.replacedActive(r.Group))
	setAlarm(o.alarms, alarmDirectory, mismatch != "", mismatch)
}

// isCutOff reports whether the group has had an active that this node does not reach, for longer
// than the reports of other nodes can lag behind a failure.
func (o *Owner) isCutOff(own report) bool {
	if best, _ := o.directory.lookup(own.Group); own.hasActive() || !best.hasActive() || best.from == own.from {
		o.cutOffSince = time.Time{}
		return false
	}
	if o.cutOffSince.IsZero() {
		o.cutOffSince = time.Now()
	}
	return time.Since(o.cutOffSince) > o.options.Heartbeat.Suspect+o.options.Failover.Lease+servingInterval
}

// readState compares the applied state with the configuration.
func (o *Owner) readState() (_ admin.SlotState, problem string) {
	keys, countErr := o.group.KeyCounts() // first, because the record precedes all keys
	text, found, err := readRecord(o.group)
	switch err = cmp.Or(err, countErr); {
	case err != nil:
		return admin.SlotsUnknown, "its state cannot be read: " + err.Error()
	case found:
		return o.claim.compare(text)
	case o.claim.space != "" && len(keys) > 0:
		return admin.SlotsConflict, "it has keys but no slot record; remove slots from its configuration, and import the keys into a new cluster"
	case o.claim.space != "":
		return admin.SlotsUnclaimed, ""
	}
	if delete(keys, 0); len(keys) > 0 {
		return admin.SlotsConflict, fmt.Sprintf(
			"cluster mode has only database 0, but databases %v have keys; remove slots from the configuration, then move or delete them", slices.Sorted(maps.Keys(keys)))
	}
	return admin.SlotsServing, ""
}

func readRecord(g *group.Group) (text string, found bool, err error) {
	store, err := g.State.Acquire()
	if err != nil {
		return "", false, err
	}
	defer g.State.Release()
	v := store.View(time.Now())
	text, found, err = v.Setting(recordSetting)
	return text, found, errors.Join(err, v.Close())
}

// CheckNoSlots returns an error if the state of g has a slot record. A node without configured
// slots would report the keys of all other groups as missing.
func CheckNoSlots(g *group.Group) error {
	text, found := g.Setting(recordSetting)
	if !found {
		return nil
	}
	return missingSlotsError(text)
}

// missingSlotsError describes the record that a node without configured slots has found.
func missingSlotsError(text string) error {
	stored, _, err := decodeRecord(text)
	if err != nil {
		return fmt.Errorf("slot record: %w", err)
	}
	return fmt.Errorf("the data belongs to %s, but the configuration has no slots: copy slots and slot_space from another node", stored)
}
