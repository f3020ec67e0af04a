package kv

import (
	"cmp"
	"fmt"

	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
	"repld/wal"
)

// logFollower adds the rows that the log has changed to a page, with their values in the snapshot.
//
//	row in the log                 what is sent
//	meta row                       the meta row, or its deletion
//	owner row of a collection      the whole key, because it has other rows than before
//	owner row of a consumer group  its deletion and creation; all its rows follow in the log
//	other row of either            the row, or its deletion
//	result, script, shared row     see [copySource.keylessOp]
//
// Indexes, counts and garbage are ignored, and so are rows that belong to no selected key or that
// the scan has not reached.
//
// After an exact page, each row was last sent from a snapshot at or after its last write. That
// write is followed with a snapshot that contains it, and sends the row unless the scan will, or
// unless its ID has no key or another key then, or the receiver has no rows for that key. In these
// cases either the ID ends up without a key, or a later record sets its owner row. Every record
// that gives rows to a key must therefore set that row.
type logFollower struct {
	page   *pageBuilder
	source *copySource
	sent   map[string]struct{} // rows that the page has
	owners ownerFinder
}

// followLog moves the page's cursor to the position of the snapshot.
func (p *pageBuilder) followLog(log *wal.Log) error {
	l := &logFollower{page: p, source: p.source, sent: map[string]struct{}{}, owners: ownerFinder{p.source, map[ID]*rowOwner{}}}
	at := &p.next
	if at.Log == at.Seen {
		return nil
	}
	frames, err := log.NewReader(at.Log.LSN)
	if err != nil {
		return fmt.Errorf("read the log after %s: %w", at.Log, err)
	}
	defer frames.Close()
	var buf []byte
	for read := 0; at.Log.LSN < at.Seen.LSN; {
		if read >= p.limits.logBytes {
			return errPageFull
		}
		f, err := frames.TryNext()
		if f == nil || f.Prev != at.Log.Hash {
			return fmt.Errorf("read the log after %s: %w", at.Log, cmp.Or(err, wal.ErrDiverged))
		}
		if err := l.followFrame(f, &buf); err != nil {
			return err
		}
		at.Log, at.Skip, read = f.End(), 0, read+wal.HeaderSize+int(f.Raw)
	}
	return nil
}

// followFrame follows the operations of a frame, except those that the cursor skips.
func (l *logFollower) followFrame(f *wal.Frame, buf *[]byte) error {
	seen := 0
	return f.EachIn(buf, func(r wal.Record) error {
		ops, err := followedOps(r)
		for ; err == nil && len(ops) > 0; seen++ {
			var op layout.Operation
			if op, ops, err = layout.NextOperation(ops); err == nil && seen >= l.page.next.Skip {
				err = l.followOp(op)
			}
		}
		return err
	})
}

// followedOps returns the encoded operations of a record. A change of whole databases names no
// keys, and the receiver cannot repeat it, because it may have keys of other sources too.
func followedOps(r wal.Record) ([]byte, error) {
	if !r.Kind.Effects() {
		return nil, nil
	}
	switch effects, err := layout.Parse(r.Kind, r.Payload); {
	case err != nil:
		return nil, fmt.Errorf("record %d: %w", r.LSN, err)
	case effects.Clears || effects.Mapping != nil:
		return nil, fmt.Errorf("%w: a database of the source was flushed or swapped", ErrCopyRestart)
	default:
		return effects.Ops, nil
	}
}

// followOp handles an operation and moves the cursor past it.
func (l *logFollower) followOp(op layout.Operation) error {
	if err := l.sendOnce(op); err != nil {
		return err
	}
	l.page.next.Skip++
	if key := l.page.next.Key; key != nil {
		return l.page.addKeyRows(l.owners.found[key.ID].key.entry.Type)
	}
	return nil
}

func (l *logFollower) sendOnce(op layout.Operation) error {
	if _, sent := l.sent[string(op.Key)]; sent {
		return nil
	}
	switch layout.RowClass(op.Key[0]) {
	case layout.RowKey, layout.RowOtherKey:
		return l.sendMetaRow(op.Key)
	case layout.RowCollection:
		return l.sendCollectionRow(op)
	case layout.RowResult, layout.RowScript:
		return l.sendKeylessRow(op.Key)
	default:
		return nil
	}
}

// send adds the operations that stand for a row.
func (l *logFollower) send(row []byte, ops ...copypage.Op) error {
	l.sent[string(row)] = struct{}{} // after an error, the follower is not used again
	return l.page.add(ops...)
}

func (l *logFollower) sendMetaRow(row []byte) error {
	place, selected := l.source.placeOf(row)
	if !selected || !l.page.scanned(row) {
		return nil
	}
	switch e, exists, err := l.source.entry(row); {
	case err != nil:
		return err
	case exists:
		return l.send(row, putOp(place, e, false))
	}
	return l.send(row, copypage.Op{Code: copypage.Delete, Place: place})
}

func (l *logFollower) sendKeylessRow(row []byte) error {
	if _, copied := l.source.keylessOp(row, nil, true); !copied || !l.page.scanned(row) {
		return nil
	}
	value, exists, err := l.source.rows.Get(row)
	if op, copied := l.source.keylessOp(row, value, exists); copied && err == nil {
		return l.send(row, op)
	}
	return err
}

func (l *logFollower) sendCollectionRow(op layout.Operation) error {
	id, name, _ := layout.SplitRowKey(op.Key) // validated by Parse
	if op.Kind == layout.KindRangeDelete || name[0] == layout.NameBytes || name[0] < layout.NameBytes && op.Kind == layout.KindDelete {
		return nil
	}
	owner, err := l.owners.find(id, isGroupRow(name))
	switch {
	case err != nil || owner == nil || owner.key.whole || !l.page.scanned(owner.key.row):
		return err
	case name[0] == layout.NameOwner:
		// If not all rows fit, the follower is not used again.
		owner.key.whole, l.sent[string(owner.key.row)] = true, struct{}{}
		return l.page.beginKey(owner.key.row, owner.key.entry, false)
	case name[0] == layout.NameStream:
		return l.sendNewGroup(op.Key, owner)
	}
	switch value, exists, err := l.source.rows.Get(op.Key); {
	case err != nil:
		return err
	case exists:
		return l.send(op.Key, rowOp(owner.place, name, value))
	}
	return l.send(op.Key, copypage.Op{Code: copypage.NoRow, Place: owner.place, Name: name})
}

// sendNewGroup replaces a consumer group with an empty one, because the receiver may still have the
// rows of an earlier group with that name.
func (l *logFollower) sendNewGroup(row []byte, group *rowOwner) error {
	stream, _ := l.source.placeOf(group.key.row)
	name := groupRowName(group.place.Group)
	value, _, err := l.source.rows.Get(layout.AppendRowKey(nil, group.key.entry.Rows, name))
	if err != nil {
		return err
	}
	return l.send(row, copypage.Op{Code: copypage.NoRow, Place: stream, Name: name}, rowOp(stream, name, value))
}
