package alarms

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"repld/internal/operate/events"
)

// Board are the conditions that a person should know of, by name; each is one sentence, shown in status until it is cleared. Those of this node are told when they are raised and when they are
// cleared. Those of the whole cluster every node has; one tells them (watchman).
type Board struct {
	journal *events.Log
	mu      sync.Mutex
	by      map[string]string
	shared  map[string]bool // of the whole cluster: whether this node told it
}

func New(journal *events.Log) *Board {
	return &Board{journal: journal, by: map[string]string{}, shared: map[string]bool{}}
}

func (a *Board) Raise(name, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, raised := a.by[name]; !raised { // a text that changes, with a number in it, is the same alarm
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

// Names returns the names of the alarms in the order of list.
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

// Count is how many alarms there are, as far as this node knows.
func (a *Board) Count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.by) + len(a.shared)
}

// Share raises an alarm of the whole cluster, and tells it, once, if this node is to.
func (a *Board) Share(name, text string, tell bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if tell && !a.shared[name] {
		a.begins(name, text)
	}
	a.shared[name] = tell || a.shared[name]
}

// Unshare clears those alarms of the whole cluster that are over, and tells the end of those that this node told.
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

// Told names the alarms of the whole cluster that this node told.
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
