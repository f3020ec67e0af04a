package salvage

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/wal"
)

// connections divides the keys into components: a record connects the keys that it changes. Salvage
// writes the net effect of a key, which includes all of its records. So a record is applied whole
// or not at all only if its component is.
//
// It is a disjoint-set forest over [hashName]. A collision only holds more keys back.
type connections struct {
	parents    map[uint64]uint64     // roots have none
	components map[uint64]*component // by root
	// besideSkipped has the keys that a record changes beside a skipped change, with its LSN.
	besideSkipped map[uint64]wal.LSN
}

type component struct {
	root     uint64
	keys     int
	selected bool   // --keys selects one of them
	obstacle string // why none of its keys is written, or ""
	// isWritten is set if this or an earlier salvage changes one of the selected keys.
	isWritten bool
}

// isUnwritten reports whether all keys are left as they were because of an obstacle.
func (c *component) isUnwritten() bool { return c != nil && c.obstacle != "" && !c.isWritten }

// isSmall reports whether the keys are decided and written in one record. Those of a larger
// component are all decided before the first is written.
func (c *component) isSmall() bool { return c != nil && c.keys <= salvageKeys }

func newConnections() connections {
	return connections{
		parents: map[uint64]uint64{}, components: map[uint64]*component{}, besideSkipped: map[uint64]wal.LSN{},
	}
}

func (all connections) rootOf(h uint64) uint64 {
	for {
		parent, ok := all.parents[h]
		if !ok {
			return h
		}
		h = parent
	}
}

// of returns the component of a key, or nil if it has no selected key or no record connects it.
func (all connections) of(name keychange.Name) *component {
	if c := all.components[all.rootOf(hashName(name))]; c != nil && c.selected {
		return c
	}
	return nil
}

// join adds a key and its component to c, which may be nil, and returns the union.
func (all connections) join(c *component, name keychange.Name) *component {
	root := all.rootOf(hashName(name))
	other := all.components[root]
	if other == nil {
		other = &component{root: root, keys: 1}
		all.components[root] = other
	}
	if c == nil || c == other {
		return other
	}
	if c.keys < other.keys { // so that paths stay short
		c, other = other, c
	}
	all.parents[other.root] = c.root
	delete(all.components, other.root)
	c.keys += other.keys
	c.selected = c.selected || other.selected
	return c
}

// connect adds a record of the suffix to s.connections.
func (s *job) connect(lsn wal.LSN, changes keychange.Record) {
	if len(changes.Keys)+len(changes.Databases) < 2 || isRemoval(changes) {
		return
	}
	var c *component
	isSkipped := func(k *keychange.Key) bool { return !k.Expired && s.excludesKey(k) }
	skipsPart := len(changes.Databases) > 0 || slices.ContainsFunc(changes.Keys, isSkipped)
	for _, k := range changes.Keys {
		if k.Expired || s.excludesKey(k) { // no client has asked for an expiry
			continue
		}
		c = s.connections.join(c, k.Name)
		c.selected = c.selected || s.selectsKey(k.Name)
		if skipsPart {
			s.connections.besideSkipped[hashName(k.Name)] = lsn
		}
	}
}

// noteObstacles gives an obstacle to each component with a key that is not written, and reports
// whether one is new. A key that an earlier run has written or resolved has its changes.
func (s *job) noteObstacles(keys linkedKeys) (found bool) {
	for _, k := range keys {
		c := s.connections.of(k.Name)
		if c != nil && k.salvaged { // known before the first key is reported
			c.isWritten = true
		}
		if c == nil || c.obstacle != "" || k.verdict != admin.SalvageConflict || k.salvaged {
			continue
		}
		if k.hasExpiredAnyway(s.now) { // no resolution could write it
			continue
		}
		// Otherwise the protection of a key would be the reason for which holdBack lifts it.
		if k.reason == reasonUnnamed && s.req.Resolve.WritesHeldKeys() {
			continue
		}
		c.obstacle, found = fmt.Sprintf("%.200q, which is a conflict", k.Key), true
		if !s.selectsKey(k.Name) {
			c.obstacle = fmt.Sprintf("%.200q, which is not selected", k.Key)
		}
	}
	return found
}

// hasExpiredAnyway reports whether the key's changes are gone by a TTL that is not the mistake's.
func (k *netEffect) hasExpiredAnyway(now time.Time) bool {
	if k.expired {
		return !k.expiredByMistake
	}
	return k.entry.Expired(now.UnixMilli()) && k.entry.ExpireAt != k.exceptedExpiry
}

// holdBack turns the writes of a unit into conflicts if their component has an obstacle, or one of
// their records a skipped change. With --resolve replace or keep, the operator asks for the
// selected keys all the same, and it returns true.
func (s *job) holdBack(u linkedKeys) (isOverridden bool) {
	for _, k := range u {
		c := s.connections.of(k.Name)
		skipped := s.connections.besideSkipped[hashName(k.Name)]
		switch {
		case c == nil || (c.obstacle == "" && skipped == 0) || !k.changesState():
		case s.req.Resolve == admin.ResolveReplace, s.req.Resolve == admin.ResolveKeep && skipped == 0:
			// A deletion may be the mistake.
			isOverridden = isOverridden || (!k.deleted() && k.verdict == admin.SalvageApply)
		case skipped != 0:
			k.verdict, k.reason = admin.SalvageConflict, fmt.Sprintf(reasonBesideSkipped, skipped)
		case s.phase != phaseTargets:
			k.verdict, k.heldBack = admin.SalvageConflict, true
			k.reason = "held back: transactions, scripts or moves connect it with " + c.obstacle
		}
	}
	return isOverridden
}

// writesPartOfComponent reports whether a batch changes a component that takes several records.
func (s *job) writesPartOfComponent(batch []linkedKeys) bool {
	return slices.ContainsFunc(slices.Concat(batch...), func(k *netEffect) bool {
		c := s.connections.of(k.Name)
		return c != nil && (s.isSplitting || !c.isSmall()) && k.changesState()
	})
}

// changesState reports whether the key's verdict writes or deletes it.
func (k *netEffect) changesState() bool {
	deletes := k.verdict == admin.SalvageExpired && !k.touched && k.current.Type != 0
	return k.verdict == admin.SalvageApply || deletes
}

// orderByComponent makes the units of each small component adjacent, with its sources last.
func (s *job) orderByComponent(units []linkedKeys) {
	rank := func(u linkedKeys) (root uint64, isSource int) {
		if c := s.connections.of(u[0].Name); c.isSmall() {
			root = c.root
		}
		if s.sources.has(u[0].Name) {
			isSource = 1
		}
		return root, isSource
	}
	slices.SortFunc(units, func(a, b linkedKeys) int {
		rootA, sourceA := rank(a)
		rootB, sourceB := rank(b)
		return cmp.Or(cmp.Compare(rootA, rootB), cmp.Compare(sourceA, sourceB))
	})
}

// shareRecord reports whether two units belong to one small component.
func (s *job) shareRecord(a, b linkedKeys) bool {
	c := s.connections.of(a[0].Name)
	return c.isSmall() && c == s.connections.of(b[0].Name)
}
