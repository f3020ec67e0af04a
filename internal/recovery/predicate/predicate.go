// Package predicate matches effects in the log against an operator's expression, such as 'DEL
// user:*'.
package predicate

import (
	"slices"
	"strings"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/redis/glob"
	"repld/wal"
)

// EffectFilter selects effects by their kind and key: 'DEL user:*'.
type EffectFilter struct {
	op        layout.EffectKind // 0 = any
	pattern   []byte
	databases []int // all if empty
}

// Parse parses "KIND [PATTERN]", where KIND is DEL, SET, CLEAR or ANY. DEL also matches a clear of
// all keys, but no pop, move or GETDEL. UNLINK stands for DEL, and FLUSHALL and FLUSHDB for CLEAR:
// the log has only effects.
func Parse(text string) (EffectFilter, error) {
	kind, pattern, _ := strings.Cut(strings.TrimSpace(text), " ")
	p := EffectFilter{pattern: []byte(strings.TrimSpace(pattern))}
	switch strings.ToUpper(kind) {
	case "DEL", "UNLINK":
		p.op = layout.OpDelete
	case "SET":
		p.op = layout.OpSet
	case "CLEAR", "FLUSHALL", "FLUSHDB":
		if len(p.pattern) > 0 {
			return p, admin.UsageErrorf("predicate %q: CLEAR removes every key and takes no pattern", text)
		}
		p.op = layout.OpClear
		return p, nil
	case "ANY":
	default:
		return p, admin.UsageErrorf("predicate %q: want 'KIND PATTERN' with kind DEL, SET, CLEAR or ANY", text)
	}
	if len(p.pattern) == 0 {
		return p, admin.UsageErrorf("predicate %q names no key pattern", text)
	}
	return p, nil
}

// InDatabases returns a predicate that matches only in these databases, if there are any.
func (p EffectFilter) InDatabases(list []int) EffectFilter {
	p.databases = list
	return p
}

// Covers reports whether the predicate can match in a database.
func (p EffectFilter) Covers(db int) bool {
	return len(p.databases) == 0 || db == layout.NoDatabase || slices.Contains(p.databases, db)
}

// NamesFlushes reports whether the predicate is CLEAR.
func (p EffectFilter) NamesFlushes() bool { return p.op == layout.OpClear }

// NamesOneKey reports whether the pattern has no wildcard.
func (p EffectFilter) NamesOneKey() bool {
	return len(p.pattern) > 0 && len(glob.LiteralPrefix(p.pattern)) == len(p.pattern)
}

// NamesRemovals reports whether the predicate is DEL or CLEAR.
func (p EffectFilter) NamesRemovals() bool { return p.op == layout.OpDelete || p.NamesFlushes() }

// Matches reports whether the predicate matches e.
func (p EffectFilter) Matches(e layout.Effect) bool {
	switch {
	case e.Conversion || !p.Covers(e.Database):
		return false
	case e.Row == layout.RowCollection: // removing an element does not delete a key
		return (p.op == 0 || p.op == layout.OpSet && e.Op == layout.OpSet) && e.Key != nil && glob.Match(p.pattern, e.Key, false)
	case e.Row != layout.RowKey || e.Op == layout.OpSwap:
		return false
	case e.Op == layout.OpClear:
		return p.op != layout.OpSet
	case p.op == layout.OpClear || (p.op != 0 && (p.op != e.Op || e.IsTake())):
		return false
	}
	return glob.Match(p.pattern, e.Key, false)
}

// MatchesKey reports whether the predicate matches the change of a key, with all of its rows. Every
// change that leaves the key in existence counts as SET.
func (p EffectFilter) MatchesKey(k *keychange.Key) bool {
	e := layout.Effect{Op: layout.OpSet, Row: layout.RowKey, Database: k.Database, Key: []byte(k.Key)}
	if k.Deleted {
		e.Op = layout.OpDelete
	}
	if !k.Taken {
		e.Loss = layout.LostValue
	}
	return p.Matches(e)
}

// Count returns the number of matching effects in a record.
func (p EffectFilter) Count(r wal.Record) (n uint64, err error) {
	if !r.Kind.Effects() {
		return 0, nil
	}
	err = layout.WalkEffects(r, func(e layout.Effect) error {
		if p.Matches(e) {
			n++
		}
		return nil
	})
	if err != nil || n > 0 || p.op != layout.OpClear { // a small FLUSHDB deletes each key
		return n, err
	}
	origin, err := layout.ReadOrigin(r)
	for _, db := range origin.Flushed {
		if p.Matches(keychange.FlushOf(db)) {
			n++
		}
	}
	return n, err
}

// List matches what any of its predicates matches.
type List []EffectFilter

// ParseList parses each text as [Parse] does. It returns nil if there are none.
func ParseList(texts []string) (list List, _ error) {
	for _, text := range texts {
		p, err := Parse(text)
		if err != nil {
			return nil, err
		}
		list = append(list, p)
	}
	return list, nil
}

// NamesFlushes reports whether one of the predicates is CLEAR.
func (l List) NamesFlushes() bool { return slices.ContainsFunc(l, EffectFilter.NamesFlushes) }

// MatchesKey is like [EffectFilter.MatchesKey].
func (l List) MatchesKey(k *keychange.Key) bool {
	return slices.ContainsFunc(l, func(p EffectFilter) bool { return p.MatchesKey(k) })
}
