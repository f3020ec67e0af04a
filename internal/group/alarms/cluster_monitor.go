package alarms

import (
	"context"
	"slices"
	"time"

	"repld/internal/base/quiesce"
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
type ClusterMonitor struct {
	node       string
	alarms     *Registry
	status     func(ctx context.Context) admin.ClusterStatus
	suspects   func() []string // returns the peers that are unresponsive or dead
	quiescence *quiesce.Signal

	pending map[string]time.Time // when each alarm that is not raised yet was first seen
}

const (
	checkInterval = 5 * time.Second // or every second while something is changing
	// alarmDelay is how long a condition must last to raise an alarm, so that a restart or a
	// failover raises none.
	alarmDelay = 3 * time.Second
)

// Run monitors the cluster until ctx is done.
func (w *ClusterMonitor) Run(ctx context.Context) error {
	w.pending = map[string]time.Time{}
	t := w.quiescence.Ticker(time.Second, checkInterval)
	defer t.Stop()
	var last time.Time
	var suspects []string
	// This identifies the quiesced period of the last check. Any later change wakes the group.
	var lookedIn <-chan struct{}
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		every := checkInterval
		if w.quiescence.Quiesced() && w.quiescence.Woken() == lookedIn {
			every = quiesce.Interval
		}
		if now := w.suspects(); len(w.pending) == 0 && slices.Equal(now, suspects) && time.Since(last) < every {
			continue
		}
		suspects, last, lookedIn = w.suspects(), time.Now(), w.quiescence.Woken()
		if st := w.status(ctx); ctx.Err() == nil {
			w.check(st, last)
		}
		if len(w.pending) > 0 {
			w.quiescence.Wake()
		}
	}
}

// check reconciles the registry with the alarms in the cluster status.
func (w *ClusterMonitor) check(st admin.ClusterStatus, now time.Time) {
	report := chooseReporter(st) == w.node
	for _, a := range st.NamedAlarms {
		since, ok := w.pending[a.Name]
		if !ok && !w.alarms.HasClusterWide(a.Name) {
			since = now
			w.pending[a.Name] = now
		}
		if now.Sub(since) >= alarmDelay {
			delete(w.pending, a.Name)
			w.alarms.RaiseClusterWide(a.Name, a.Text, report && !alreadyReported(st, a.Name))
		}
	}
	over := func(name string) bool {
		return !slices.ContainsFunc(st.NamedAlarms, func(a admin.Alarm) bool { return a.Name == name })
	}
	for name := range w.pending {
		if over(name) {
			delete(w.pending, name)
		}
	}
	w.alarms.ClearClusterWide(over)
}

// chooseReporter returns the node that reports cluster-wide alarms. It prefers a node with an alarm
// hook, then the active, then the first by name.
func chooseReporter(st admin.ClusterStatus) (name string) {
	best := 0
	for _, n := range st.Nodes { // sorted by name
		if n.Error != "" || n.Monitor == nil {
			continue
		}
		rank := 1
		if n.Node == st.Active {
			rank++
		}
		if n.Monitor.Hook {
			rank += 2
		}
		if rank > best {
			best, name = rank, n.Node
		}
	}
	return name
}

// alreadyReported reports whether a reachable node has reported the alarm.
func alreadyReported(st admin.ClusterStatus, alarm string) bool {
	return slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool { return n.Monitor != nil && slices.Contains(n.Monitor.Reported, alarm) })
}

// NewClusterMonitor returns the monitor of a node. status returns the cluster status as operators
// see it, and suspects returns the peers that are unresponsive or dead.
func NewClusterMonitor(node string, a *Registry, status func(ctx context.Context) admin.ClusterStatus, suspects func() []string, quiescence *quiesce.Signal) *ClusterMonitor {
	return &ClusterMonitor{node: node, alarms: a, status: status, suspects: suspects, quiescence: quiescence}
}

// MonitorStatus returns what the other nodes' monitors need to know about this node. hook indicates
// that an alarm hook is configured.
func MonitorStatus(a *Registry, hook bool) *admin.AlarmMonitorStatus {
	return &admin.AlarmMonitorStatus{Hook: hook, Reported: a.ReportedClusterAlarms()}
}
