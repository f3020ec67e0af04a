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
type Board struct {
	journal *events.Log
	mu      sync.Mutex
	by      map[string]string
	shared  map[string]bool // the value is true if this node reported the alarm
}

func New(journal *events.Log) *Board {
	return &Board{journal: journal, by: map[string]string{}, shared: map[string]bool{}}
}

func (a *Board) Raise(name, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, raised := a.by[name]; !raised { // a changed text, such as a new number, is not a new alarm
		a.begins(name, text)
	}
	a.by[name] = text
}

func (a *Board) Clear(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, raised := a.by[name]; raised {
		a.ends(name)
	}
	delete(a.by, name)
}

func (a *Board) begins(name, text string) {
	a.journal.Record(events.Alarm, "alarm raised", slog.String("alarm", name), slog.String("text", text))
}

func (a *Board) ends(name string) {
	a.journal.Record(events.Cleared, "alarm cleared", slog.String("alarm", name))
}

// ClearAll clears every alarm whose name begins with prefix.
func (a *Board) ClearAll(prefix string) {
	a.mu.Lock()
	names := slices.Collect(maps.Keys(a.by))
	a.mu.Unlock()
	for _, name := range names {
		if strings.HasPrefix(name, prefix) {
			a.Clear(name)
		}
	}
}

// List returns the alarms of this node in order of their names.
func (a *Board) List() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []string
	for _, name := range slices.Sorted(maps.Keys(a.by)) {
		all = append(all, a.by[name])
	}
	return all
}

// Names returns the alarm names in the same order as List.
func (a *Board) Names() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(maps.Keys(a.by))
}

// Get returns one alarm's text, "" if it is not raised.
func (a *Board) Get(name string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.by[name]
}

// Count returns the number of local and cluster-wide alarms that this node knows of.
func (a *Board) Count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.by) + len(a.shared)
}

// RaiseClusterWide raises a cluster-wide alarm. If report is set, it also records the alarm in the
// journal, but only once.
func (a *Board) Share(name, text string, tell bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if tell && !a.shared[name] {
		a.begins(name, text)
	}
	a.shared[name] = tell || a.shared[name]
}

// ClearClusterWide clears the cluster-wide alarms that are resolved. It writes a journal entry for
// those that this node reported.
func (a *Board) Unshare(over func(name string) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.shared)) {
		if !over(name) {
			continue
		}
		if a.shared[name] {
			a.ends(name)
		}
		delete(a.shared, name)
	}
}

func (a *Board) IsShared(name string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ok := a.shared[name]
	return ok
}

// Reported returns the names of the cluster-wide alarms that this node reported.
func (a *Board) Told() (names []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.shared)) {
		if a.shared[name] {
			names = append(names, name)
		}
	}
	return names
}
