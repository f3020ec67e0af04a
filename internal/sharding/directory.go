package sharding

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
)

// Assignment is the configuration of one group.
type Assignment struct {
	Group string
	Slots *slots.Set
	Size  int      // number of members
	First []string // the configured members: NAME, or NAME:witness
	// Detection is how long its standbys may need to notice a failure and outwait the lease.
	Detection time.Duration
}

// Endpoint is a node and its peer address.
type Endpoint struct {
	Node string `json:"node"`
	Addr string `json:"addr"`
}

// Options configure a Directory.
type Options struct {
	Cluster, Space string
	Groups         []Assignment
	Self           Endpoint
	Witness        bool            // the process holds no data
	Lagged         []string        // groups of which it is, or would be, a lagged standby
	Seeds          []Endpoint      // configured data nodes; a join address has no name
	CacheFile      string          // keeps the members of all groups over a restart; optional
	MachinesFile   string          // keeps which machines have left over a restart; optional
	FreeBytes      func() int64    // returns the free disk space, 0 if unknown; optional
	ReplacedFile   string          // keeps the histories that restores have replaced; optional
	Restores       http.Handler    // serves the calls below PathRestore; optional
	TLS            *certs.Identity // nil for plain text
	Dial           DialFunc
	Logger         *slog.Logger
}

// Directory is what a process knows about all groups that own slots.
type Directory struct {
	*Network
	o       Options
	relays  map[string]*relay // by group
	slotMap atomic.Pointer[slots.Map]
	dropped atomic.Uint64
	// replacing serializes changes of mu.replaced and of its file. It is locked before mu.
	replacing sync.Mutex

	savedMachines struct { // locked before mu
		sync.Mutex
		all map[string]standing
	}

	mu struct {
		sync.Mutex
		local     map[string]report // by group
		version   uint64            // of local
		seeds     []Endpoint
		polled    map[Endpoint]pollResult
		best      map[string]report   // by group
		confirmed memberCache         // as last reported by an active with a slot record
		callers   map[string]caller   // by node
		outages   map[string]*outage  // by group
		reporters map[string]bool     // by group; see ReportOutages
		machines  map[string]standing // by node
		replaced  replacedHistories
		sealed    map[string]bool // by group; see SetSealed
		waiting   map[string]bool // groups for which this node awaits an invitation
		listening time.Time       // since when other nodes can poll this one
		changed   chan struct{}
	}
}

// NewDirectory returns a Directory that knows no active yet.
func NewDirectory(o Options) *Directory {
	d := &Directory{Network: NewNetwork(o), o: o, relays: map[string]*relay{}}
	d.mu.local, d.mu.polled, d.mu.callers = map[string]report{}, map[Endpoint]pollResult{}, map[string]caller{}
	d.mu.best = map[string]report{}
	d.mu.seeds, d.mu.changed = slices.Clone(o.Seeds), make(chan struct{})
	d.mu.version = uint64(time.Now().UnixNano()) // must differ from the version before a restart
	d.mu.outages, d.mu.reporters = map[string]*outage{}, map[string]bool{}
	d.mu.Lock() // against the timers of the outages
	defer d.mu.Unlock()
	d.mu.machines = d.readMachines()
	d.mu.replaced, d.mu.sealed, d.mu.waiting = d.readReplaced(), map[string]bool{}, map[string]bool{}
	cached := d.readCache()
	d.mu.confirmed = memberCache{}
	maps.Copy(d.mu.confirmed, cached)
	for _, a := range o.Groups {
		d.relays[a.Group] = &relay{wake: make(chan struct{}, 1)}
		d.mu.best[a.Group] = report{GroupPlacement: admin.GroupPlacement{Group: a.Group, Members: cached[a.Group]}}
		d.beginOutageLocked(a.Group, max(pendingGrace, a.Detection+promotionTime))
	}
	d.rebuildLocked()
	return d
}

// Has reports whether the group is in the directory. A nil Directory has none.
func (d *Directory) Has(group string) bool { return d != nil && d.relays[group] != nil }

// Map returns the groups as clients see them.
func (d *Directory) Map() *slots.Map { return d.slotMap.Load() }

// setLocal publishes this node's report of a group, or withdraws it if r is nil.
func (d *Directory) setLocal(group string, r *report) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case r == nil:
		delete(d.mu.local, group)
	case d.mu.local[group].sameAs(*r):
		d.mu.local[group] = *r
		return
	default:
		d.mu.local[group] = *r
	}
	d.mu.version++
	d.rebuildLocked()
}

// rebuildLocked selects the best report of each group and publishes the slot map.
func (d *Directory) rebuildLocked() {
	candidates := map[string][]report{}
	add := func(from Endpoint, reports map[string]report) {
		for name, r := range reports {
			if r.from = from; !d.mu.replaced.has(name, r.History) {
				candidates[name] = append(candidates[name], r)
			}
		}
	}
	add(d.o.Self, d.mu.local)
	for from, result := range d.mu.polled {
		add(from, result.Groups)
	}
	m := new(slots.Map)
	for _, a := range d.o.Groups {
		best := d.mu.best[a.Group].expired()
		if d.mu.replaced.has(a.Group, best.History) {
			best.Active, best.Members = "", nil // no client is sent to a former member
		}
		former := func(r report) bool { return r.isFromFormerMember(d.mu.confirmed[a.Group], best) }
		if all := slices.DeleteFunc(candidates[a.Group], former); len(all) > 0 {
			best = bestReport(all, best.History)
		}
		best.Slots, best.Size, best.DownSince = d.hello.Slots[a.Group], a.Size, time.Time{}
		d.mu.best[a.Group] = best
		if best.Open && best.hasRecord() {
			d.mu.confirmed[a.Group] = best.expired().CurrentMembers()
			d.observeMembersLocked(best)
		}
		m.Shards = append(m.Shards, d.shard(best, a.Slots, d.trackOutageLocked(a, best.serves())))
	}
	d.slotMap.Store(m)
	close(d.mu.changed)
	d.mu.changed = make(chan struct{})
}

// lookup returns the best report of a group, and a channel that is closed at the next change.
func (d *Directory) lookup(group string) (report, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.best[group], d.mu.changed
}

// dataNodes returns the other nodes that are trusted with data, and a channel that is closed at the
// next change.
func (d *Directory) dataNodes() ([]Endpoint, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := slices.Clone(d.mu.seeds)
	for from, result := range d.mu.polled {
		if !d.hasLeftLocked(from.Node) {
			all = append(all, result.Sources...)
		}
	}
	for name, r := range d.mu.best {
		// The only report may be that of a former member, which does not know the current ones.
		for _, m := range slices.Concat(r.CurrentMembers(), d.mu.confirmed[name]) {
			if e := (Endpoint{m.Node, m.Addr}); !m.Witness && !slices.Contains(all, e) {
				all = append(all, e)
			}
		}
	}
	return slices.DeleteFunc(all, func(e Endpoint) bool { return e.Node == d.o.Self.Node || d.isRemovedLocked(e.Node) }), d.mu.changed
}

func (d *Directory) isDataNode(name string) bool {
	all, _ := d.dataNodes()
	return slices.ContainsFunc(all, func(e Endpoint) bool { return e.Node == name })
}

// groupPlacementLocked returns the best report of a group. An unclaimed group is in conflict if a
// caller has its data: nodes that have lost their volumes do not know where it has moved.
func (d *Directory) groupPlacementLocked(group string) admin.GroupPlacement {
	g := d.mu.best[group].GroupPlacement
	if lists := d.lastMembersLocked(group); g.State == admin.SlotsUnclaimed && len(lists) > 0 {
		g.LastMembers = lists[0]
	}
	g.Histories = d.historiesLocked(group, func(r report) bool { return r.State != admin.SlotsUnclaimed })
	g.Unapplied = slices.ContainsFunc(d.reportsLocked(group), func(r report) bool {
		return r.Unapplied && !d.mu.replaced.has(group, r.History)
	})
	for _, name := range slices.Sorted(maps.Keys(d.mu.callers)) {
		if g.State == admin.SlotsUnclaimed && slices.Contains(d.mu.callers[name].serving, group) {
			g.State = admin.SlotsConflict
			g.Problem = "its data is on node " + name + "; list that node in peers, correct the group's nodes, and restart this node"
		}
	}
	d.describeOutageLocked(&g)
	return g
}

// Placement returns the groups in the order of the configuration, and the nodes by name.
func (d *Directory) Placement() admin.Placement {
	free := d.freeBytes()
	d.mu.Lock()
	defer d.mu.Unlock()
	p := admin.Placement{Cluster: d.o.Cluster, ReportedBy: d.o.Self.Node}
	for _, a := range d.o.Groups {
		p.Groups = append(p.Groups, d.groupPlacementLocked(a.Group))
	}
	nodes := map[string]admin.PlacementNode{}
	for name, c := range d.mu.callers {
		if time.Since(c.at) < pollTimeout {
			nodes[name] = admin.PlacementNode{Node: name, Addr: c.Addr, Witness: c.Witness, Online: true}
		}
	}
	for e, result := range d.mu.polled {
		name := cmp.Or(e.Node, e.Addr)
		if result.err == nil {
			nodes[name] = admin.PlacementNode{Node: name, Addr: e.Addr, Online: true}
		} else if other := nodes[name]; !other.Online || other.Addr == e.Addr {
			nodes[name] = admin.PlacementNode{Node: name, Addr: e.Addr, Error: result.err.Error()}
		}
	}
	nodes[d.o.Self.Node] = admin.PlacementNode{Node: d.o.Self.Node, Addr: d.o.Self.Addr, Witness: d.o.Witness, Online: true}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		n := nodes[name]
		if c := d.mu.callers[name]; time.Since(c.at) < pollTimeout {
			n.FreeBytes, n.Lagged = c.free, c.lagged
		} else if name == d.o.Self.Node {
			n.FreeBytes, n.Lagged = free, d.o.Lagged
		}
		if n.Removed = d.isRemovedLocked(name); n.Online || !n.Removed {
			p.Nodes = append(p.Nodes, n)
		}
	}
	return p
}

// mismatch describes a node that is refused because of its configuration, or returns "".
func (d *Directory) mismatch() (text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, result := range d.mu.polled {
		if refusal, ok := errors.AsType[mismatchError](result.err); ok {
			text = max(text, refusal.Error()) // independent of the map's order
		}
	}
	return text
}

// otherHistory returns a node that is active for the slots of own with different data, or "". That
// happens if a group is restored while its members still run elsewhere. A restored copy that does
// not serve yet is no reason to stop.
func (d *Directory) otherHistory(own report) (node string) {
	owns := func(r report) bool {
		return r.Open && r.hasRecord() && r.History != "" && r.State != admin.SlotsRestoring
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for from, result := range d.mu.polled {
		if r := result.Groups[own.Group]; owns(own) && owns(r) && r.History != own.History && !d.mu.replaced.has(own.Group, r.History) {
			node = max(node, from.Node)
		}
	}
	return node
}

// await returns the first report of a group that satisfies done.
func (d *Directory) await(ctx context.Context, group string, done func(report) bool) (report, error) {
	for ctx.Err() == nil {
		r, changed := d.lookup(group)
		if done(r) {
			return r, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return report{}, context.Cause(ctx)
}

// AwaitMembership waits until the active of a group lists this node, and returns its address. It
// returns [ErrSealed] if a restore seals the group.
func (d *Directory) AwaitMembership(ctx context.Context, group string) (addr string, err error) {
	d.setWaiting(group, true)
	defer d.setWaiting(group, false)
	r, err := d.await(ctx, group, func(r report) bool { return d.isSealed(group) || r.invites(d.o.Self.Node) })
	if err == nil && (d.isSealed(group) || !r.invites(d.o.Self.Node)) {
		return "", ErrSealed
	}
	return r.from.Addr, err
}

// AwaitRemoval returns election.ErrRemoved or [ErrReplaced] once this node's copy of a group is
// obsolete, [ErrSealed] if a restore needs it closed, or nil when ctx ends. The group cannot tell a
// node that was down while all its peers moved away.
func (d *Directory) AwaitRemoval(ctx context.Context, o *group.Options, members *election.Members) (why error) {
	_, _ = d.await(ctx, o.Group, func(r report) bool { // fails only when ctx ends
		switch own := members.Get(); {
		case d.isSealed(o.Group):
			why = ErrSealed
		case d.losesToOtherRestore(o.Group, own, o.AllNodes()):
			// This lets the winner begin a generation of the archive. It holds even if the disk
			// fails.
			_ = d.MarkReplaced(o.Group, own.Cluster.ID)
			why = ErrReplaced
		case d.replacesCopy(r, own):
			why = ErrReplaced
		case r.supersedes(o.Own, own, o.AllNodes()):
			why = election.ErrRemoved
		}
		return why != nil
	})
	return why
}
