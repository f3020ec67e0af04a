package alarms

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"repld/internal/operate/events"
)

// Registry holds the raised alarms by name. Each has a one-sentence text that status shows until
// the alarm is cleared. Local alarms are recorded in the journal when they are raised and cleared.
// Cluster-wide alarms are held by every node but reported by only one; see ClusterMonitor.
type Registry struct {
	journal     *events.Log
	mu          sync.Mutex
	texts       map[string]string
	clusterWide map[string]bool // the value is true if this node reported the alarm
}

func New(journal *events.Log) *Registry {
	return &Registry{journal: journal, texts: map[string]string{}, clusterWide: map[string]bool{}}
}

func (a *Registry) Raise(name, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, raised := a.texts[name]; !raised {
		// a changed text, such as a new number, is not a new alarm.
		a.recordRaised(name, text)
	}
	a.texts[name] = text
}

func (a *Registry) Clear(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, raised := a.texts[name]; raised {
		a.recordCleared(name)
	}
	delete(a.texts, name)
}

func (a *Registry) recordRaised(name, text string) {
	a.journal.Record(events.Alarm, "alarm raised", slog.String("alarm", name), slog.String("text", text))
}

func (a *Registry) recordCleared(name string) {
	a.journal.Record(events.Cleared, "alarm cleared", slog.String("alarm", name))
}

// ClearPrefix clears every alarm whose name begins with prefix.
func (a *Registry) ClearPrefix(prefix string) {
	a.mu.Lock()
	names := slices.Collect(maps.Keys(a.texts))
	a.mu.Unlock()
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			a.Clear(name)
		}
	}
}

// Snapshot returns the sorted names of this node's alarms, and the text of each.
func (a *Registry) Snapshot() (names, texts []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	names = slices.Sorted(maps.Keys(a.texts))
	for _, name := range names {
		texts = append(texts, a.texts[name])
	}
	return names, texts
}

// List returns the alarms of this node in order of their names.
func (a *Registry) List() []string {
	_, texts := a.Snapshot()
	return texts
}

// Names returns the sorted names of this node's alarms.
func (a *Registry) Names() []string {
	names, _ := a.Snapshot()
	return names
}

// AllNames returns the names of the local and the cluster-wide alarms, in no order.
func (a *Registry) AllNames() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.AppendSeq(slices.Collect(maps.Keys(a.texts)), maps.Keys(a.clusterWide))
}

// Get returns one alarm's text, "" if it is not raised.
func (a *Registry) Get(name string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.texts[name]
}

// Count returns the number of local and cluster-wide alarms that this node knows of.
func (a *Registry) Count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.texts) + len(a.clusterWide)
}

// RaiseClusterWide raises a cluster-wide alarm. If report is set, it also records the alarm in the
// journal, but only once.
func (a *Registry) RaiseClusterWide(name, text string, report bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if report && !a.clusterWide[name] {
		a.recordRaised(name, text)
	}
	a.clusterWide[name] = report || a.clusterWide[name]
}

// ClearClusterWide clears the cluster-wide alarms that are resolved. It writes a journal entry for
// those that this node reported.
func (a *Registry) ClearClusterWide(resolved func(name string) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.clusterWide)) {
		if !resolved(name) {
			continue
		}
		if a.clusterWide[name] {
			a.recordCleared(name)
		}
		delete(a.clusterWide, name)
	}
}

func (a *Registry) HasClusterWide(name string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ok := a.clusterWide[name]
	return ok
}

// ReportedClusterAlarms returns the names of the cluster-wide alarms that this node reported.
func (a *Registry) ReportedClusterAlarms() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.clusterWide)) {
		if a.clusterWide[name] {
			names = append(names, name)
		}
	}
	return names
}
