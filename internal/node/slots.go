package node

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/sharding"
)

// directory returns the process's directory if the group shares the slots with others, or else nil.
func (o *Options) directory() *sharding.Directory {
	if o.Groups == nil || !o.Groups.directory.Has(o.Group) {
		return nil
	}
	return o.Groups.directory
}

// openSlots turns cluster mode on if slots are configured.
func (n *Node) openSlots() error {
	if n.o.Slots != nil {
		n.slots = sharding.NewOwner(n.group, &n.o.Options, n.o.directory(), n.alarms)
		n.o.Client.Cluster = n.slots
	} else if n.rejectsSlotRecord() {
		return sharding.CheckNoSlots(n.group)
	} else if n.o.Group != group.Default && !n.o.Sandbox {
		n.group.Seq.CheckRecord = new(sharding.KeyGuard).Check
	}
	return nil
}

// rejectsSlotRecord reports whether the node may be a member of a slot group whose file lacks the
// slots. A node without peers is a drill, a log-shipping standby or a backup under inspection.
func (n *Node) rejectsSlotRecord() bool { return n.o.Group != group.Default && len(n.o.Peers) > 0 }

// slotGuard returns what refuses clients until watchForSlotRecord stops the node, or nil.
func (n *Node) slotGuard() *sharding.Guard {
	if n.slots != nil || !n.rejectsSlotRecord() {
		return nil
	}
	return &sharding.Guard{Group: n.group}
}

func (n *Node) slotTasks() []group.Task {
	switch {
	case n.slots != nil:
		run := func(ctx context.Context) error { return n.slots.Run(ctx, n.server.PublishFromGroup) }
		return append(n.o.placementTasks(n.members, n.alarms),
			group.Task{Name: "slots", Run: run}, group.Task{Name: "restored members", Run: n.slots.AddRestoredMembers})
	case n.rejectsSlotRecord():
		return []group.Task{{Name: "slots", Run: n.watchForSlotRecord}}
	}
	return nil
}

// slotRecordInterval is how often a node without slots checks whether it has received a record.
const slotRecordInterval = 5 * time.Second

func (n *Node) watchForSlotRecord(ctx context.Context) error {
	for {
		roles := n.group.Roles.Changed()
		if err := sharding.CheckNoSlots(n.group); err != nil {
			return err
		}
		select {
		case <-roles:
		case <-time.After(slotRecordInterval):
		case <-ctx.Done():
			return nil
		}
	}
}

// placementTasks returns the tasks of a group that shares the slots with others. They stop it after
// it has moved away, and report the groups that are down.
func (o *Options) placementTasks(members *election.Members, registry *alarms.Registry) []group.Task {
	d := o.directory()
	if d == nil {
		return nil
	}
	return []group.Task{
		{Name: "placement", Run: func(ctx context.Context) error { return d.AwaitRemoval(ctx, &o.Options, members) }},
		{Name: "outages", Run: func(ctx context.Context) error { return d.ReportOutages(ctx, o.Group, registry) }},
	}
}

// movedAway reports whether err ends the group on this node because of a move, which is routine.
func (o *Options) movedAway(err error) bool {
	return o.directory() != nil && errors.Is(err, ErrRemoved)
}

// withSlotRoutes adds the admin requests of cluster mode to api.
func (n *Node) withSlotRoutes(api http.Handler) http.Handler {
	if n.slots == nil {
		return api
	}
	audited := admin.Options{Audit: n.group.API().Audit, Logger: n.logger}
	claim := func(ctx context.Context, _ admin.None) error { return n.slots.ClaimAfterDataLoss(ctx) }
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.Handle("GET "+admin.PathPlacement, placementHandler(n.slots.Placement))
	mux.Handle(admin.ClaimSlots.Path, admin.ClaimSlots.Handler(audited, claim))
	mux.Handle("POST "+admin.PathContains, peers.JSONHandler(n.group.Contains))
	return mux
}

func placementHandler(get func() admin.Placement) http.Handler {
	return peers.JSONHandler(func(context.Context, struct{}) (admin.Placement, error) { return get(), nil })
}

func (n *Node) registerSlotMetrics(to prometheus.Registerer) {
	if n.slots == nil {
		return
	}
	gauge := func(name, help string, value func() int) {
		to.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
	}
	gauge("repld_slots_configured", "hash slots that the configuration assigns to the group", n.o.Slots.Len)
	gauge("repld_slots_served", "hash slots that this node's state allows the group to serve", func() int {
		if owned, err := n.slots.Owned(); err == nil {
			return owned.Len()
		}
		return 0
	})
	if n.o.directory() == nil {
		registerShardDown(to, n.slots.Map, n.o.Group)
	}
}

func registerShardDown(to prometheus.Registerer, slotMap func() *slots.Map, group string) {
	to.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "repld_shard_down", Help: "1 if this node has known no active that serves the group's slots for longer than a failover takes",
	}, func() float64 {
		if slotMap().Group(group).Down {
			return 1
		}
		return 0
	}))
}
