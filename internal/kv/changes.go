package kv

import (
	"hash/maphash"
	"sync/atomic"

	"repld/internal/kv/layout"
)

// changeTable records which commit has last changed a row. It lets a reader validate its reads
// without a snapshot, which would drain the write buffer:
//
//  1. The reader takes the current version.
//  2. After each read, it checks that no later commit has changed the row.
//
// If all checks pass, it has read the state of that version. Rows share entries, so a check may
// fail needlessly, but a commit that changes other keys usually disturbs nobody.
type changeTable struct {
	// counter is incremented before and after each commit. Its odd value is the commit's version.
	counter atomic.Uint64
	seed    maphash.Seed
	all     atomic.Uint64 // the last commit that may have changed any row
	rows    [8192]atomic.Uint64
	// Collections have entries of their own, so that writes to keys leave cached scans valid.
	collections [8192]atomic.Uint64
}

func newChangeTable() *changeTable { return &changeTable{seed: maphash.MakeSeed()} }

// version returns a number that exceeds the versions of all complete commits, and no others.
func (c *changeTable) version() uint64 { return c.counter.Load() &^ 1 }

// entry returns the entry of a row. All rows of a collection have the same one, as do all rows of a
// class other than keys. One check therefore covers a scan, unless it is a scan of keys.
func (c *changeTable) entry(row []byte) *atomic.Uint64 {
	switch layout.RowClass(row[0]) {
	case layout.RowKey, layout.RowOtherKey:
	case layout.RowCollection:
		id, _, _ := layout.SplitRowKey(row)
		return &c.collections[id%ID(len(c.collections))]
	default:
		return &c.rows[row[0]]
	}
	return &c.rows[maphash.Bytes(c.seed, row)%uint64(len(c.rows))]
}

// beginCommit must be called before ops become visible, and endCommit afterwards.
func (c *changeTable) beginCommit(ops []byte, g *applyBatch) {
	version := c.counter.Add(1)
	if g.clears || g.mapping != nil {
		c.all.Store(version)
		return
	}
	for len(ops) > 0 {
		op, rest, _ := layout.NextOperation(ops) // validated by addToBatch
		if e := c.entry(op.Key); e.Load() != version {
			e.Store(version)
		}
		ops = rest
	}
}

func (c *changeTable) endCommit() { c.counter.Add(1) }

// anyChanged reports whether a commit has begun since version was taken.
func (c *changeTable) anyChanged(version uint64) bool { return c.counter.Load() != version }

// changed reports whether a commit may have changed row since version was taken.
func (c *changeTable) changed(row []byte, version uint64) bool {
	return c.anyChanged(version) && (c.all.Load() > version || c.entry(row).Load() > version)
}

// BeginReads starts a sequence of reads that ReadsAreConsistent validates.
func (v *ReadView) BeginReads() {
	v.since, v.conflict = v.s.changes.version(), false
	v.validates = v.snap == nil
}

// ReadsAreConsistent reports whether all reads since BeginReads have seen the same state. That is
// always true of a view that was pinned before BeginReads.
func (v *ReadView) ReadsAreConsistent() bool { return !v.conflict }

// Pinned reports whether Pin has been called.
func (v *ReadView) Pinned() bool { return v.snap != nil }

// validate is called after row was read, or a scan that starts at row was opened.
func (r *stateReader) validate(row []byte) {
	r.conflict = r.conflict || (r.validates && r.s.changes.changed(row, r.since))
}

// validateAll is called after a read that depends on all keys.
func (v *ReadView) validateAll() {
	v.conflict = v.conflict || (v.validates && v.s.changes.anyChanged(v.since))
}

// ChangeCounter returns a counter that increases with every commit and is odd during one. It is 0
// for a pinned view.
func (v *ReadView) ChangeCounter() uint64 {
	if v.err != nil || v.snap != nil {
		return 0
	}
	return v.s.changes.counter.Load()
}
