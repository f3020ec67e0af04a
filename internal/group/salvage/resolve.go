package salvage

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Reasons for a conflict that --resolve leaves.
const (
	reasonPartial     = "the records have only a part of its value; see replctl diverged export --keys"
	reasonUseMerge    = "it is a collection: use --resolve merge"
	reasonUseAdd      = "it is an integer: if it is a counter, use --resolve add"
	reasonUnmergeable = "it cannot be merged, and --resolve replace would lose its present value"
	reasonCollides    = "a merge would change or remove present elements; see replctl diverged export --keys"
	reasonOlder       = "its changes are logged with its older contents; see replctl diverged export --keys"
	reasonMixed       = "its changes are mixed with skipped ones; see replctl diverged export --keys"
	reasonMaybeAdded  = "an earlier salvage may have added it; see replctl diverged export --keys"
	reasonUnnamed     = "its change may be the mistake: name that in --except"
	reasonDeletion    = "its deletion may be the mistake; if it is wanted, delete the key with DEL"
	reasonOtherType   = "it now holds another type"
)

// valueBasis is what the changes of a key in a suffix build on.
type valueBasis int

const (
	basisOlder valueBasis = iota // its value from before the suffix
	basisEmpty                   // nothing, after a skipped flush or deletion
	basisMixed                   // a skipped write; or a skipped change lies between them
)

// noteSkipped updates the basis of the changes that may follow a skipped one.
func (k *netEffect) noteSkipped(empties bool) {
	k.nextBasis = basisMixed
	if empties && k.lsn == 0 {
		k.nextBasis = basisEmpty
	}
}

// markSetting marks a record of a salvage, with the end of its suffix as the value. A later
// salvage thus tells these writes from those of clients. Release 0.6.0 marks no record.
const markSetting = "salvage"

func (s *job) mark(t *kv.Txn) error { return t.StoreSetting(markSetting, s.suffix.to.String()) }

// resolvedSetting marks a record that resolves conflicts, with the exceptions of its run. Under
// other exceptions, the suffix may have changes of its keys that the resolution lacks.
const resolvedSetting = "salvage-resolved"

func (s *job) exceptionsText() string {
	return fmt.Sprintf("%q", slices.Compact(slices.Sorted(slices.Values(s.req.Exceptions()))))
}

// storedSetting returns the value that a record gives a setting, if it does.
func storedSetting(r wal.Record, name string) (value string, ok bool) {
	parsed, _ := layout.Parse(r.Kind, r.Payload) // the record has been decoded before
	row := layout.SettingRow(name)
	for rest := parsed.Ops; len(rest) > 0; {
		var op layout.Operation
		op, rest, _ = layout.NextOperation(rest)
		if op.Kind == layout.KindSet && bytes.Equal(op.Key, row) {
			return strings.TrimPrefix(string(op.Value), "\x00"), true
		}
	}
	return "", false
}

// recordWriter says what has written a record of the history.
type recordWriter int

const (
	unmarkedWriter   recordWriter = iota
	salvageOfThis                 // suffix
	salvageOfSameLog              // a longer or shorter copy of it, which ends in the same epoch
	salvageOfOther
)

// writerOf compares the mark of a record with the end of a suffix.
func writerOf(r wal.Record, end wal.Position) recordWriter {
	switch mark, ok := storedSetting(r, markSetting); {
	case !ok:
		return unmarkedWriter
	case strings.HasSuffix(mark, end.String()):
		return salvageOfThis
	case strings.HasPrefix(mark, fmt.Sprintf("%d/", end.Epoch)):
		return salvageOfSameLog
	}
	return salvageOfOther
}

func checkResolution(req admin.SalvageRequest) error {
	switch {
	case req.Resolve == "":
	case !req.Resolve.Combines() && !req.Resolve.WritesHeldKeys():
		return admin.UsageErrorf("--resolve %s: want add, merge, replace or keep", req.Resolve)
	case req.Keys == "":
		return admin.UsageErrorf("--resolve overwrites newer data: choose the keys with --keys")
	}
	return nil
}

// protectRestoredValues keeps a run with --resolve from changing the values that have no conflict,
// unless it names the mistake. Its --keys often match what the mistake hit, too.
func (s *job) protectRestoredValues(u linkedKeys) {
	if s.req.Resolve == "" || s.except != nil {
		return
	}
	for _, k := range u {
		changes := k.verdict == admin.SalvageApply || k.verdict == admin.SalvageExpired
		if changes && !k.touched && k.current.Type != 0 {
			k.verdict, k.reason = admin.SalvageConflict, reasonUnnamed
		}
	}
}

// resolve decides again on a conflict that the operator has chosen to resolve, and writes the key.
// It reports whether it has dealt with the key.
func (s *job) resolve(t *kv.Txn, k *netEffect) (bool, error) {
	how := s.req.Resolve
	if how == "" || how == admin.ResolveKeep || !s.selectsKey(k.Name) {
		return false, nil
	}
	t.SelectDB(k.Database)
	collides, err := k.collides(t)
	if err != nil {
		return false, err
	}
	obstacle := k.obstacle(how, collides)
	if how == admin.ResolveReplace && k.hasOlderChunks(t) {
		obstacle = ""
	}
	if losesMovedValue(how, s.hasUnwrittenTarget(k.Name), k.current) {
		obstacle = reasonKept
	}
	if s.except == nil && k.deleted() && k.current.Type != 0 {
		obstacle = cmp.Or(obstacle, reasonDeletion)
	}
	resolvable := []string{reasonTouched, reasonStream, reasonKept, reasonRows, s.skippedReason()}
	if !how.Combines() || k.accumulates() { // a merge of equal elements would add nothing
		resolvable = append(resolvable, reasonEqual)
	}
	// A counter or list that began again can equal the present one by chance.
	adds := how.Combines() && k.accumulates() && (obstacle == "" || obstacle == reasonMaybeAdded)
	if !slices.Contains(resolvable, k.reason) && (k.verdict != admin.SalvageSame || !adds) {
		return false, nil
	}
	switch obstacle = cmp.Or(s.misplaced(k), k.unsupported(t), obstacle); {
	case k.expired || k.entry.Expired(s.now.UnixMilli()):
		k.verdict, k.reason = admin.SalvageExpired, ""
	case how.Combines() && k.salvaged:
		k.verdict, k.reason = admin.SalvageSame, ""
	case obstacle != "":
		k.verdict, k.reason = admin.SalvageConflict, obstacle
	default:
		k.verdict, k.reason = admin.SalvageApply, k.describeResolution(how)
	}
	if k.verdict != admin.SalvageApply {
		return true, nil
	}
	if err := cmp.Or(s.mark(t), t.StoreSetting(resolvedSetting, s.exceptionsText())); err != nil {
		return true, err
	}
	if how.Combines() && (k.current.Type != 0 || k.entry.Type == kv.TypeStream) {
		return true, k.merge(t, s.now.UnixMilli())
	}
	if k.older.orphaned {
		if err := t.AdoptRows(k.entry.Rows); err != nil {
			return true, err
		}
	}
	replacement := *k
	replacement.touched = false
	if k.touched && k.current.Type != 0 {
		replacement.loss |= layout.LostValue
	}
	return true, replacement.write(t)
}

// describeResolution says how a key is resolved, and what a merge cannot know of its elements.
func (k *netEffect) describeResolution(how admin.Resolution) string {
	text := "resolved by " + string(how)
	if k.entry.Type == kv.TypeStream {
		return text + "; removals and changes of consumer groups are not repeated"
	}
	if how != admin.ResolveMerge || k.accumulates() {
		return text
	}
	if k.touched {
		text += "; elements that clients have removed since may return"
	}
	if k.entry.Type != kv.TypeSet {
		text += "; equal numbers are not added up"
	}
	return text
}

// losesMovedValue is the rule for the source of a move: while a target is not written, what the
// source holds may be the only copy. That is so whatever has made the source a conflict. Only
// replace removes anything.
func losesMovedValue(how admin.Resolution, unwrittenTarget bool, source kv.Entry) bool {
	return how == admin.ResolveReplace && unwrittenTarget && source.Type != 0
}

// hasUnwrittenTarget reports whether a value of the key may have moved to one that is a conflict,
// is not selected or is skipped.
func (s *job) hasUnwrittenTarget(name keychange.Name) bool {
	return s.kept.has(name) || (s.dependents.has(name) && s.sources.has(name))
}

// hasOlderChunks reports whether the key is a long string that the records have only renewed or
// edited, and whose chunks from before them are unchanged and belong to no other key.
func (k *netEffect) hasOlderChunks(t *kv.Txn) bool {
	if k.entry.Type != kv.TypeLargeString || k.complete || k.older.written || k.older.lost {
		return false
	}
	// Without the mark, their sweep may be in flight.
	return k.current.Rows == k.entry.Rows || (k.older.orphaned && t.HasGarbageMark(k.entry.Rows))
}

// accumulates reports whether combining the key's value twice would count it twice.
func (k *netEffect) accumulates() bool {
	return slices.Contains([]kv.Type{kv.TypeString, kv.TypeList, kv.TypeStream}, k.entry.Type)
}

// hasElementChanges reports whether the records name the elements that they change. Otherwise they
// have the whole value, or rows that make no sense without the others.
func (k *netEffect) hasElementChanges() bool {
	named := slices.Contains([]kv.Type{kv.TypeHash, kv.TypeSet, kv.TypeZSet}, k.entry.Type)
	return k.entry.Type == kv.TypeStream || (named && !k.complete)
}

// obstacle is the rule for resolutions. It says why one would lose a change of the key, repeat one
// or bring back what clients have removed, or returns "". The log has results and no commands, so a
// whole value is the sum of the undone changes only if it began from nothing. Only replace
// changes or removes an element that the key has.
func (k *netEffect) obstacle(how admin.Resolution, collides bool) string {
	typ, present := k.entry.Type, k.current.Type
	_, isInteger := k.sum()
	switch {
	case k.shortened && typ != kv.TypeStream:
		return reasonShortened
	case !k.complete && !k.hasElementChanges():
		return reasonPartial
	case how == admin.ResolveReplace && !k.hasElementChanges():
		return ""
	case !isInteger && (!isCollection(typ) || typ == kv.TypeModule):
		return reasonUnmergeable
	case isInteger && how != admin.ResolveAdd:
		return cmp.Or(k.obstacle(admin.ResolveAdd, collides), reasonUseAdd)
	case !isInteger && how != admin.ResolveMerge:
		return cmp.Or(k.obstacle(admin.ResolveMerge, collides), reasonUseMerge)
	case present != 0 && present != typ:
		return reasonOtherType
	case !k.complete && k.entry.Rows != k.current.Rows && typ != kv.TypeStream:
		return reasonPartial
	case !k.complete && k.assigned && !k.shortened: // a stream that restore --keys has staged
		return reasonPartial
	case k.basis == basisMixed:
		return reasonMixed
	case k.basis == basisOlder && !k.hasElementChanges():
		return reasonOlder
	case collides:
		return reasonCollides
	case k.maybeSalvaged && k.accumulates():
		return reasonMaybeAdded
	}
	return ""
}
