package kv

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// Deletions follows the work that one background job had at some time, as ranges of rows that the
// job deletes. Its cursor never moves back, so later work cannot keep it from ending.
type Deletions struct {
	s      *Store
	ranges []rowRange
	skip   func(row []byte) bool // may be nil
}

// DueDeletions returns the work of a kind that is due at now. It leaves out the garbage for which
// retained returns true.
func (s *Store) DueDeletions(kind Work, now time.Time, retained func(ID) bool) *Deletions {
	d := &Deletions{s: s}
	expired := func(class layout.RowClass) rowRange {
		to := binary.BigEndian.AppendUint64([]byte{byte(class)}, uint64(max(now.UnixMilli()+1, 0)))
		return rowRange{from: to[:1], to: to}
	}
	switch kind {
	case WorkKeys:
		d.ranges = []rowRange{expired(layout.RowExpiry), expired(layout.RowOtherExpiry)}
	case WorkFields:
		d.ranges = []rowRange{expired(layout.RowFieldExpiry)}
	case WorkResults:
		d.ranges = []rowRange{expired(layout.RowResultExpiry)}
	case WorkAbandoned:
		for in := range layout.KeyspaceID(layout.Keyspaces) {
			from, to, _ := RangeOptions{}.bounds(in)
			d.ranges = append(d.ranges, rowRange{from: from, to: to})
		}
	case WorkGarbage:
		marks := rowRange{from: []byte(firstGarbageRow), to: layout.AppendGarbageKey(nil, s.NextID())}
		d.ranges = []rowRange{marks, marks} // the sweep of a stream marks its consumer groups
		d.skip = func(row []byte) bool {
			id, _, _ := layout.SplitRowKey(row)
			return retained(id)
		}
	}
	return d
}

// RemovedRanges returns the collections whose removed ranges are yet to be deleted.
func (s *Store) RemovedRanges() *Deletions {
	marks := scriptSectionRange(layout.SectionRemoved)
	marks.to = layout.RemovedMarkRow(s.NextID())
	return &Deletions{s: s, ranges: []rowRange{marks}}
}

// NextID returns an ID above those of all applied collections.
func (s *Store) NextID() ID { return ID(s.next.Load()) }

// Done reports whether all the work has been applied.
func (d *Deletions) Done() bool { return len(d.ranges) == 0 }

var errFound = errors.New("found")

// Advance moves to the first row that is left, and reports whether that is another one than before.
func (d *Deletions) Advance() (moved bool, _ error) {
	state, err := d.s.Snapshot()
	if err != nil {
		return false, err
	}
	defer state.Close()
	mapping, err := readDBMapping(state.sn)
	for ; err == nil && !d.Done(); d.ranges = d.ranges[1:] {
		r := &d.ranges[0]
		if isKeyOfDatabase(r.from, mapping) {
			continue
		}
		bounds := &pebble.IterOptions{LowerBound: r.from, UpperBound: r.to}
		err := walkBounded(snapshotOf(state.sn), bounds, func(row, _ []byte) error {
			if d.skip != nil && d.skip(row) {
				return nil
			}
			moved = !bytes.Equal(row, r.from)
			r.from = bytes.Clone(row)
			return errFound
		})
		if errors.Is(err, errFound) {
			return moved, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, err
}

func isKeyOfDatabase(row []byte, mapping layout.DBMapping) bool {
	if class := layout.RowClass(row[0]); class != layout.RowKey && class != layout.RowOtherKey {
		return false
	}
	in, _ := layout.SplitKeyRow(row)
	return mapping.Database(in) >= 0
}

// EachResult calls fn for each saved reply and each result of an idempotent write.
func (s *Store) EachResult(ctx context.Context, fn func(Result)) error {
	state, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer state.Close()
	class := byte(layout.RowResult)
	bounds := &pebble.IterOptions{LowerBound: []byte{class}, UpperBound: []byte{class + 1}}
	return walkBounded(snapshotOf(state.sn), bounds, func(_, value []byte) error {
		r, err := layout.DecodeResult(value)
		if err != nil {
			return err
		}
		fn(r)
		return ctx.Err()
	})
}
