package kv

import (
	"bytes"
	"fmt"
	"slices"

	"repld/internal/base/slots"
	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
)

// copySource reads the rows of a snapshot that a filter selects, as the operations of a page. Pages
// and slot digests both use it, so a digest covers exactly what a copy transfers of a key.
type copySource struct {
	rows    fixedRows
	filter  CopyFilter
	mapping layout.DBMapping
	// The selected keyspaces that have keys, in the order of their rows.
	keyspaces []layout.KeyspaceID
}

func newCopySource(sn *Snapshot, f CopyFilter) (*copySource, error) {
	if sn.sn == nil {
		return nil, ErrClosed
	}
	sys, err := readSystemState(sn.sn)
	if err != nil {
		return nil, err
	}
	s := &copySource{rows: fixedRows{snapshotOf(sn.sn)}, filter: f, mapping: sys.mapping}
	for keyspace := range layout.KeyspaceID(layout.Keyspaces) {
		if sys.keys[keyspace] > 0 && s.selectsDatabase(s.mapping.Database(keyspace)) {
			s.keyspaces = append(s.keyspaces, keyspace)
		}
	}
	return s, nil
}

func (s *copySource) selectsDatabase(db int) bool { return db == 0 || db > 0 && s.filter.Databases }

// placeOf returns the key of a meta row, and whether the filter selects it.
func (s *copySource) placeOf(row []byte) (place copypage.Place, selected bool) {
	keyspace, key := layout.SplitKeyRow(row)
	db := s.mapping.Database(keyspace)
	return copypage.Place{Database: db, Key: key}, s.selectsDatabase(db) && s.filter.Slots.Contains(slots.Of(key))
}

// entry reads a meta row. It returns the zero Entry if there is none.
func (s *copySource) entry(row []byte) (e Entry, ok bool, err error) {
	value, ok, err := s.rows.Get(row)
	if !ok || err != nil {
		return Entry{}, false, err
	}
	e, err = layout.DecodeMeta(value)
	return e, err == nil, err
}

// walkNames calls fn for the rows of an ID with names in [from, to).
func (s *copySource) walkNames(id ID, from, to []byte, fn func(name, value []byte) error) error {
	rows, head := collectionRange(id, from, to, false)
	return s.rows.walkRange(rows, func(row, value []byte) error { return fn(row[head:], value) })
}

// walkGroups calls fn for the consumer groups of a stream, from the given name on.
func (s *copySource) walkGroups(stream ID, from []byte, fn func(name []byte, group ID) error) error {
	return s.walkNames(stream, groupRowName(from), []byte{layout.NameGroup + 1}, func(name, value []byte) error {
		group, _, ok := layout.SplitID(value)
		if !ok {
			return fmt.Errorf("consumer group %q of collection %d: %w", name[1:], stream, ErrCorrupt)
		}
		return fn(name[1:], group)
	})
}

// walkKeyRows calls fn with the rows that follow the meta row in the whole copy of a key: its own,
// and then those of each consumer group. It begins at the given cursor.
func (s *copySource) walkKeyRows(from KeyCursor, typ Type, fn func(copypage.Op) error) error {
	key, _ := s.placeOf(from.Row)
	rowsOf := func(id ID, place copypage.Place) error {
		first := []byte{layout.NameCounts} // the first kind that is copied
		if place.InGroup == from.InGroup && bytes.Equal(place.Group, from.Group) && bytes.Compare(from.Next, first) > 0 {
			first = from.Next
		}
		return s.walkNames(id, first, []byte{0xff}, func(name, value []byte) error { return fn(rowOp(place, name, value)) })
	}
	if !from.InGroup {
		if err := rowsOf(from.ID, key); err != nil {
			return err
		}
	}
	if typ != TypeStream {
		return nil
	}
	return s.walkGroups(from.ID, from.Group, func(name []byte, group ID) error {
		return rowsOf(group, copypage.Place{Database: key.Database, Key: key.Key, InGroup: true, Group: name})
	})
}

// keylessOp returns the operation for a result, a script or a shared row. It returns false for any
// other row, and for one that is not copied. value is ignored unless the row exists.
func (s *copySource) keylessOp(row, value []byte, exists bool) (op copypage.Op, copied bool) {
	switch {
	case layout.RowClass(row[0]) == layout.RowResult:
		return copypage.Op{Code: copypage.Result, Name: row[1:], Value: value}, exists && !IsReservedResultID(row[1:])
	case scriptSection(row) == layout.SectionScript:
		return copypage.Op{Code: copypage.Script, Permanent: isPermanentScript(value), Value: layout.ScriptSource(value)}, exists
	case !s.filter.Shared || !isSharedRow(row, s.filter.Setting):
		return copypage.Op{}, false
	case exists:
		return copypage.Op{Code: copypage.Shared, Name: row, Value: value}, true
	}
	return copypage.Op{Code: copypage.NoShared, Name: row}, true
}

// putOp returns the operation that writes a meta row.
func putOp(place copypage.Place, e Entry, whole bool) copypage.Op {
	if e.Rows != 0 {
		_, rest, _ := layout.SplitID(e.Value[1:]) // validated by DecodeMeta
		e.Value = slices.Concat(e.Value[:1], rest)
	}
	return copypage.Op{Code: copypage.Put, Place: place, Whole: whole, Type: e.Type, ExpireAt: e.ExpireAt, Value: e.Value}
}

// rowOp returns the operation that writes a row of a collection.
func rowOp(place copypage.Place, name, value []byte) copypage.Op {
	if name[0] == layout.NameGroup {
		_, value, _ = layout.SplitID(value) // walkGroups reports an invalid one
	}
	return copypage.Op{Code: copypage.Row, Place: place, Name: name, Value: value}
}

func groupRowName(group []byte) []byte { return append([]byte{layout.NameGroup}, group...) }

// isGroupRow reports whether the named row is stored under the ID of a consumer group.
func isGroupRow(name []byte) bool {
	return name[0] == layout.NameStream || name[0] > layout.NameGroup && name[0] <= layout.NameDelivered
}

// isMetaRow reports whether row is the Pebble key of a meta row.
func isMetaRow(row []byte) bool {
	return len(row) > 0 && layout.RowClass(row[0]) == layout.RowKey || len(row) > 1 && layout.RowClass(row[0]) == layout.RowOtherKey
}

// keyspaceRange returns the range of the meta rows of a keyspace.
func keyspaceRange(s layout.KeyspaceID) rowRange {
	from, to, _ := RangeOptions{}.bounds(s)
	return rowRange{from: from, to: to}
}

// classRange returns the range of all rows of a class.
func classRange(c layout.RowClass) rowRange {
	return rowRange{from: []byte{byte(c)}, to: []byte{byte(c) + 1}}
}
