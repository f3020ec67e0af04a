package kv

import (
	"slices"

	"repld/internal/kv/layout"
)

// DropCopied deletes what a copy brings and [Txn.Clear] leaves: the results of idempotent writes,
// scripts, libraries, replicated users and the selected settings. It deletes up to limit results,
// and the rest once no more than that are left. If more is true, another record must follow.
func (t *Txn) DropCopied(limit int, setting func(name string) bool) (more bool, err error) {
	t.CountAsDeletion()
	if more, err = t.dropClientResults(limit); more || err != nil {
		return more, err
	}
	_ = t.DropScripts() // errors are sticky
	for _, section := range sharedSections {
		_ = t.deleteScriptRows(section, func(row, _ []byte) bool { return isSharedRow(row, setting) })
	}
	return false, t.err
}

// dropClientResults deletes up to limit results whose ids are not reserved.
func (t *Txn) dropClientResults(limit int) (more bool, err error) {
	ids, err := t.clientResultIDs(limit + 1)
	if err != nil {
		return false, t.fail(err)
	}
	for _, id := range ids[:min(limit, len(ids))] {
		if r, ok, _ := t.IdempotentResult([]byte(id)); ok { // errors are sticky
			t.deleteResult([]byte(id), r)
		}
	}
	return len(ids) > limit, t.err
}

// clientResultIDs returns the ids that are not reserved of all results in flight, and of applied
// ones until it has limit.
func (t *Txn) clientResultIDs(limit int) ([]string, error) {
	var ids []string
	for p := range t.q.overlay.results.latest {
		if !p.deleted && !IsReservedResultID([]byte(p.id)) {
			ids = append(ids, p.id)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	if err := t.q.s.DrainBuffer(); err != nil {
		return nil, err
	}
	for _, rows := range clientResultRanges() {
		it := t.q.reader.scan(rows, 1)
		for len(ids) < limit && it.Next() {
			if t.q.overlay.results.get(it.Name()) == nil {
				ids = append(ids, string(it.Name()))
			}
		}
		if err := it.Close(); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// clientResultRanges returns the ranges of the results whose ids are not reserved.
func clientResultRanges() []rowRange {
	all, reserved := classRange(layout.RowResult), layout.ResultRow([]byte(reservedPrefix))
	afterReserved := slices.Clone(reserved)
	afterReserved[len(afterReserved)-1]++
	return []rowRange{{from: all.from, to: reserved}, {from: afterReserved, to: all.to}}
}
