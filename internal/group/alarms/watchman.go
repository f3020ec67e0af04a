package alarms

import (
	"context"
	"slices"
	"time"

	"repld/internal/base/doze"
	"repld/internal/operate/admin"
)

// ClusterMonitor raises cluster-wide alarms, such as a missing active or an unreachable node. It
// polls the same status that operators see, so every alarm in the status also reaches the journal,
// the on_alarm hook and the metrics. Every node runs a monitor and counts the alarms, but only one
// node reports each:
//
//   - The first reachable node in the order of chooseReporter reports an alarm, unless another
//     reachable node already has.
//   - The node that reported an alarm also reports its end. If that node fails, the next one
//     reports the alarm again.
//
// Each alarm is therefore reported as long as any node is running, and on both sides of a network
// partition.
type Watchman struct {
	node     string
	alarms   *Board
	status   func(ctx context.Context) admin.ClusterStatus
	suspects func() []string // returns the peers that are unresponsive or dead
	bell     *doze.Bell

	seen map[string]time.Time // when each alarm that is not raised yet was first seen
}

const (
	watchEvery  = 5 * time.Second // or every second while something is changing
	alarmsAfter = 3 * time.Second // alarmDelay is how long a condition must last to raise an alarm, so that a restart or a failover raises none.
)

// Run monitors the cluster until ctx is done.
func (w *Watchman) Run(ctx context.Context) error {
	w.seen = map[string]time.Time{}
	t := w.bell.Ticker(time.Second, watchEvery)
	defer t.Stop()
	var last time.Time
	var suspects []string
	var lookedIn <-chan struct{} // This identifies the quiesced period of the last check. Any later change wakes the group.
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

// check reconciles the registry with the alarms in the cluster status.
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

// chooseReporter returns the node that reports cluster-wide alarms. It prefers a node with an alarm
// hook, then the active, then the first by name.
func teller(st admin.ClusterStatus) (name string) {
	best := 0
	for _, n := range st.Nodes { // sorted by name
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

// alreadyReported reports whether a reachable node has reported the alarm.
func toldBy(st admin.ClusterStatus, alarm string) bool {
	return slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool { return n.Watch != nil && slices.Contains(n.Watch.Told, alarm) })
}

// NewClusterMonitor returns the monitor of a node. status returns the cluster status as operators
// see it, and suspects returns the peers that are unresponsive or dead.
func NewWatchman(node string, a *Board, status func(ctx context.Context) admin.ClusterStatus, suspects func() []string, bell *doze.Bell) *Watchman {
	return &Watchman{node: node, alarms: a, status: status, suspects: suspects, bell: bell}
}

// MonitorStatus returns what the other nodes' monitors need to know about this node. hook indicates
// that an alarm hook is configured.
func Watched(a *Board, hook bool) *admin.Watch {
	return &admin.Watch{Hook: hook, Told: a.Told()}
}
