package eviction

import (
	"slices"
	"time"

	"repld/internal/kv"
)

// maxExpiryLag is how far the removal of expired data may be behind before eviction waits for it.
// It exceeds the interval of that job, so that steady expiry delays no eviction.
const maxExpiryLag = 500 * time.Millisecond

// facts is what decides whether the stored limit may evict keys now.
type facts struct {
	stored, configured Limit
	compared           bool          // this active has tried to store the configured limit
	suspended          bool          // an import or a reshard controls the keys
	inheritedRanges    bool          // the size may include ranges that an earlier active removed
	expiryLag          time.Duration // since the oldest key or field that is still counted expired
}

type verdict int

const (
	proceed verdict = iota
	// wait lasts until other work of this node shows whether eviction is needed at all.
	wait
	// withhold may last until an operator acts.
	withhold
)

// decide keeps live keys while the size includes dead data, or this node's settings protect them.
func decide(f facts) verdict {
	// Without a policy, the stored limit alone counts, as in release 0.4.0. An active of that
	// release cannot remove a stored policy.
	hasPolicy := f.stored.Policy != "" || f.configured.Policy != ""
	switch {
	case !f.compared && !f.stored.Equal(f.configured):
		return wait
	case f.suspended, hasPolicy && !evictsNoMore(f.stored, f.configured):
		return withhold
	case f.inheritedRanges, f.expiryLag > maxExpiryLag:
		return wait
	}
	return proceed
}

// evictsNoMore reports whether b may evict each key whenever a may.
func evictsNoMore(a, b Limit) bool {
	if !a.Evicts() {
		return true
	}
	policyCovers := a.Policy != kv.AllKeysLRU || b.Policy == kv.AllKeysLRU
	return b.Evicts() && a.Bytes >= b.Bytes && policyCovers &&
		selectsNoMore(a.Keys, b.Keys) && selectsNoMore(a.Databases, b.Databases)
}

// selectsNoMore compares two lists, of which an empty one selects everything.
func selectsNoMore[T comparable](a, b []T) bool {
	isExtra := func(x T) bool { return !slices.Contains(b, x) }
	return len(b) == 0 || (len(a) > 0 && !slices.ContainsFunc(a, isExtra))
}

// relaxes reports whether l is no lower than stored, and evicts no other keys. Without a policy,
// only a higher size counts.
func relaxes(l, stored Limit) bool {
	noLower := stored.IsSet() && l.Bytes >= stored.Bytes
	if stored.Policy == "" && l.Policy == "" {
		l.Bytes = stored.Bytes
		return noLower && l.Equal(stored)
	}
	return !l.IsSet() || (noLower && evictsNoMore(l, stored))
}
