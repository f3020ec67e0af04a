package faultfs

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
)

// Rule selects the operations that get a fault. A condition with a zero value matches everything.
type Rule struct {
	Ops    []Kind  // kinds of operations; default: all
	Path   string  // path.Match pattern for the trailing elements of Op.Path or Op.To; default: any
	After  int     // number of matching operations to let through first
	Times  int     // maximum number of faults; 0 = unlimited
	Chance float64 // probability of a fault, drawn from the FS's seed; 0 = always
	Fault  Fault   // what happens; required
}

// matches reports whether the operation's kind and path match the rule.
func (r *Rule) matches(o Op) bool {
	return (len(r.Ops) == 0 || slices.Contains(r.Ops, o.Kind)) && (r.Path == "" || matchesPath(r.Path, o.Path) || o.To != "" && matchesPath(r.Path, o.To))
}

func matchesPath(pattern, name string) bool {
	want, have := strings.Split(pattern, "/"), strings.Split(path.Clean(name), "/")
	if len(have) < len(want) {
		return false
	}
	ok, err := path.Match(pattern, strings.Join(have[len(have)-len(want):], "/"))
	return ok && err == nil
}

// ActiveRule is a rule that is installed in an FS.
type ActiveRule struct {
	rule Rule
	fs   *FS

	mu struct {
		sync.Mutex
		seen int // operations that matched
		hits int // operations that triggered the fault
		off  bool
	}
}

// Stop disables the rule. Operations that are already blocked stay blocked.
func (a *ActiveRule) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.off = true
}

// Hits returns how many operations triggered the fault.
func (a *ActiveRule) Hits() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.hits
}

// fires counts an operation and reports whether it triggers the fault.
func (a *ActiveRule) fires(o Op, rng *rand.Rand) bool {
	if !a.rule.matches(o) {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.off || a.rule.Times > 0 && a.mu.hits >= a.rule.Times {
		return false
	}
	a.mu.seen++
	if a.mu.seen <= a.rule.After || a.rule.Chance > 0 && rng.Float64() >= a.rule.Chance {
		return false
	}
	a.mu.hits++
	return true
}
