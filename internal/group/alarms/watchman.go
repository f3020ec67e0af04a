package alarms

import (
	"context"
	"slices"
	"time"

	"repld/internal/base/doze"
	"repld/internal/operate/admin"
)

// Watchman has people told of alarms that concern the whole cluster: nobody is active, a node does not answer. It looks at the status that people see, so what is an alarm there reaches the
// journal, the hook on_alarm and the metrics by itself. Every node has one and counts the alarms; one node tells them:
//
//   - the first that answers, in the order of teller, unless another one that answers has told the alarm already;
//   - whoever told an alarm tells its end. If that node is gone, the alarm is told once more, by the next one.
//
// So each alarm is told by somebody while any node lives, and on both sides of a cut.
type Watchman struct {
	node     string
	alarms   *Board
	status   func(ctx context.Context) admin.ClusterStatus
	suspects func() []string // peers that are silent or dead
	bell     *doze.Bell

	seen map[string]time.Time // alarms that are not raised yet: since when
}

const (
	watchEvery  = 5 * time.Second // and each second while something is not as it was
	alarmsAfter = 3 * time.Second // for which an alarm of the whole cluster has to last: a restart, or a failover, is none
)

// Run looks after the cluster until ctx ends.
func (w *Watchman) Run(ctx context.Context) error {
	w.seen = map[string]time.Time{}
	t := w.bell.Ticker(time.Second, watchEvery)
	defer t.Stop()
	var last time.Time
	var suspects []string
	var lookedIn <-chan struct{} // the doze of the last look: what changes later wakes the group
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		every := watchEvery
		if w.bell.Dozing() && w.bell.Woken() == lookedIn {
			every = doze.Seldom
		}
		if now := w.suspects(); len(w.seen) == 0 && slices.Equal(now, suspects) && time.Since(last) < every {
			continue
		}
		suspects, last, lookedIn = w.suspects(), time.Now(), w.bell.Woken()
		if st := w.status(ctx); ctx.Err() == nil {
			w.look(st, last)
		}
		if len(w.seen) > 0 {
			w.bell.Ring()
		}
	}
}

// look compares the alarms of the cluster with those that are raised here.
func (w *Watchman) look(st admin.ClusterStatus, now time.Time) {
	tell := teller(st) == w.node
	for _, a := range st.Named {
		since, ok := w.seen[a.Name]
		if !ok && !w.alarms.IsShared(a.Name) {
			since = now
			w.seen[a.Name] = now
		}
		if now.Sub(since) >= alarmsAfter {
			delete(w.seen, a.Name)
			w.alarms.Share(a.Name, a.Text, tell && !toldBy(st, a.Name))
		}
	}
	over := func(name string) bool {
		return !slices.ContainsFunc(st.Named, func(a admin.Alarm) bool { return a.Name == name })
	}
	for name := range w.seen {
		if over(name) {
			delete(w.seen, name)
		}
	}
	w.alarms.Unshare(over)
}

// teller is the node that tells alarms of the whole cluster: one whose hook somebody has set up, the active, the first by name.
func teller(st admin.ClusterStatus) (name string) {
	best := 0
	for _, n := range st.Nodes { // in the order of their names
		if n.Error != "" || n.Watch == nil {
			continue
		}
		rank := 1
		if n.Node == st.Active {
			rank++
		}
		if n.Watch.Hook {
			rank += 2
		}
		if rank > best {
			best, name = rank, n.Node
		}
	}
	return name
}

// toldBy reports whether a node that answers has told an alarm.
func toldBy(st admin.ClusterStatus, alarm string) bool {
	return slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool { return n.Watch != nil && slices.Contains(n.Watch.Told, alarm) })
}

// NewWatchman makes the watchman of a node: status is the cluster as people see it, suspects are the peers that are silent or dead.
func NewWatchman(node string, a *Board, status func(ctx context.Context) admin.ClusterStatus, suspects func() []string, bell *doze.Bell) *Watchman {
	return &Watchman{node: node, alarms: a, status: status, suspects: suspects, bell: bell}
}

// Watched is what the other nodes' watchmen need to know of this one; hook: somebody has set one up for alarms.
func Watched(a *Board, hook bool) *admin.Watch {
	return &admin.Watch{Hook: hook, Told: a.Told()}
}
