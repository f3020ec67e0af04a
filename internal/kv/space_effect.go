package kv

import (
	"cmp"
	"slices"

	"github.com/RaduBerinde/btreemap"

	"repld/internal/kv/layout"
)

// SpaceEffect is what a record does to the size of the data. It decides whether a full disk admits
// the record.
type SpaceEffect int

const (
	// FreesNothing is the effect of a record that removes nothing, or adds as much as it removes.
	FreesNothing SpaceEffect = iota
	// Shrinks is the effect of a record that writes keys or rows, but removes more, such as a pop.
	Shrinks
	// DeletesOnly is the effect of a record that removes something and writes no data.
	DeletesOnly
)

// CountAsDeletion gives a record that writes no key the effect DeletesOnly. It is for the small
// records that end an operation, which must also be possible on a full disk.
func (t *Txn) CountAsDeletion() { t.sweeps = true }

// SpaceEffect compares the keys and rows that the record changes with their previous versions. The
// record must be complete.
//
// Stored results and scripts are not data, and neither are the indexes and bounds of a collection,
// which a removal can enlarge. The rows of a deleted key are not read, so they pay for nothing that
// the record adds.
func (t *Txn) SpaceEffect() (SpaceEffect, error) {
	flushes := slices.ContainsFunc(t.dbChanges, func(c dbChange) bool { return c.kind == TouchedEmptied })
	dropsResult := slices.ContainsFunc(t.results, func(r txnResult) bool { return r.deleted })
	unmeasured := t.cleared || t.sweeps || flushes || dropsResult
	writesKey := slices.ContainsFunc(t.changes, func(c change) bool { return !c.deleted })
	d := t.measureData(writesKey)
	switch err := cmp.Or(t.Missed(), t.err); {
	case err != nil:
		return FreesNothing, err
	case !writesKey && !d.writesRow && (d.removes || unmeasured):
		return DeletesOnly, nil
	case (d.removes && d.growth < 0) || (unmeasured && d.growth <= 0):
		return Shrinks, nil
	}
	return FreesNothing, nil
}

// dataDelta is what a record does to the data.
type dataDelta struct {
	growth    int64 // in bytes; less than the true amount is counted for what is removed
	removes   bool  // a key, element or row that existed before the record
	writesRow bool  // of a collection
}

// minElementBytes is a lower bound for the size of an element's row.
const minElementBytes = 12

// measureData leaves a read error in the Txn. It reads no deleted key unless the record also writes
// a key.
func (t *Txn) measureData(writesKey bool) (d dataDelta) {
	changes, rows := t.changes, t.rows
	t.changes, t.rows = nil, nil // so that reads see the state before the record
	defer func() { t.changes, t.rows = changes, rows }()

	for _, r := range t.removals {
		d.removes = true
		d.growth -= int64(r.elements) * minElementBytes
	}
	for i := range changes {
		c := &changes[i]
		var old Entry
		if writesKey && !c.created {
			old, _, _ = t.readEntry(c.row)
		}
		d.addKey(c, old)
	}
	if rows == nil {
		return d
	}
	first, end := []byte{byte(layout.RowCollection)}, []byte{byte(layout.RowCollection) + 1}
	btreeOf(rows).AscendFunc(btreemap.GE(first), btreemap.LT(end), func(row []byte, v rowValue) bool {
		id, name, _ := layout.SplitRowKey(row)
		if name[0] != layout.NameCounts && name[0] != layout.NameRemoved && name[0] != layout.NameBytes {
			d.addRow(v, t.size.rowGrowth(row, v, id < t.q.next))
		}
		return t.err == nil
	})
	return d
}

func (d *dataDelta) addKey(c *change, old Entry) {
	if !c.deleted {
		d.growth += metaDataBytes(c.row, c.entry)
	}
	if !c.created {
		d.growth -= metaDataBytes(c.row, old)
		d.removes = d.removes || c.deleted || (c.entry.Type == old.Type && elementCount(c.entry) < elementCount(old))
	}
}

func (d *dataDelta) addRow(v rowValue, growth int64) {
	d.growth += growth
	d.removes = d.removes || (v.deleted && growth < 0)
	d.writesRow = d.writesRow || !v.deleted
}

// metaDataBytes returns the size of a meta row, without the bounds of an unpacked collection.
func metaDataBytes(row []byte, e Entry) int64 {
	if e.Rows != 0 {
		return layout.RowSize(row, nil)
	}
	return layout.RowSize(row, e.Value)
}

// elementCount counts each byte of a module value as an element.
func elementCount(e Entry) (n uint64) {
	if e.Type == TypeModule {
		return uint64(ValueLen(e))
	}
	if e.Type != TypeString && len(e.Value) > 0 {
		n, _ = layout.SplitElementCount(e.Value)
	}
	return n
}
