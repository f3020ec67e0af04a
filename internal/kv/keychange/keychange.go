package keychange

import (
	"fmt"
	"slices"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Record is what one record of the log changes. Its slices alias the record's payload.
type Record struct {
	// Databases are flushes and swaps. They happen before the changes of Keys.
	Databases []layout.Effect
	// Keys has each changed key once, in the order in which the record names them.
	Keys []*Key
	// Libraries are the function libraries that are loaded or deleted.
	Libraries []Library
	// Rows are all writes to rows of collections and large strings, whether or not a key owns them.
	Rows []layout.Effect
	// Shortened are the IDs from which a range of elements is removed.
	Shortened []layout.ID
	// RemovedRanges are the writes of layout.NameRemoved rows. Those of a Shortened ID cover the
	// elements that it has lost, except the ones in Rows.
	RemovedRanges []layout.Effect
	// Garbage are the IDs whose rows lose their key.
	Garbage []layout.ID
	// Conversion is true if the record changes only how the values of Keys are stored.
	Conversion bool
	// Origin is set only by DecodeWithOrigin.
	Origin layout.Origin
}

// Name identifies a key.
type Name struct {
	Database int
	Key      string
}

// AffectedBy reports whether a flush or swap affects the key.
func (n Name) AffectedBy(e layout.Effect) bool {
	return e.Database == layout.NoDatabase || e.Database == n.Database || e.Op == layout.OpSwap && e.Other == n.Database
}

// Key is the change of one key.
type Key struct {
	Name
	Deleted bool
	// Taken is true if the key is Deleted, but the record says that no deletion has removed its
	// data: a client has taken the last of it, or it has existed only within the record.
	Taken bool
	// Loss is what the key has lost by deletion.
	Loss layout.Loss
	// Entry is what the key holds after the record. Without Meta only Type and Rows are known.
	Entry layout.Entry
	// Meta is true if the record writes or deletes the key's meta row.
	Meta bool
	// Assigned is true if the key acquired Entry.Rows in this record: they are new, or belonged to
	// another key.
	Assigned bool
	// Elements are the writes and deletions of elements of Entry.Rows, in the order of their rows.
	// For a large string or a module value they are its chunks, except those of an upload.
	Elements []layout.Effect
	// RangeRemoved is true if the record also removes elements that Elements does not list.
	RangeRemoved bool
	// Groups is true if consumer groups of the stream have changed.
	Groups bool
	// OldExpireAt is the expiry time that the record removes or replaces, 0 if there is none.
	OldExpireAt int64
	// Expired is true if the record deletes the key after its expiry time. Only DecodeAt sets it.
	Expired bool
	// Evicted is true if eviction deletes the key, and Source if its value or one of its elements
	// moves to another key. Only DecodeWithOrigin sets them.
	Evicted, Source bool

	isUnnoted   bool // the record has no [layout.NoteLoss]
	isRewritten bool // the record deletes the meta row, and then writes it
}

// Library is the change of a function library.
type Library struct {
	Name      string
	Source    []byte // nil if the library is deleted
	Functions []string
}

// HasFullValue reports whether the record alone gives the key's value, apart from consumer groups.
func (k *Key) HasFullValue() bool {
	if !k.Meta || k.Entry.Rows == 0 {
		return k.Meta
	}
	if k.RangeRemoved {
		return false
	}
	n, _ := layout.SplitElementCount(k.Entry.Value)
	for _, e := range k.Elements {
		if e.Op == layout.OpSet {
			n--
		}
	}
	return n == 0
}

// mayHideLoss reports whether the rows of a change leave open that it has deleted something.
func (k *Key) mayHideLoss() bool {
	if k.Deleted || k.Entry.Type.IsString() {
		return k.Deleted || k.isRewritten
	}
	isDeleted := func(e layout.Effect) bool { return e.Op == layout.OpDelete }
	isWhole := k.Entry.Rows == 0 || k.Assigned || k.Entry.Type == layout.TypeModule
	return isWhole || k.RangeRemoved || k.Groups || slices.ContainsFunc(k.Elements, isDeleted)
}

// Decode translates a record into key changes. The result is empty for a record without effects.
func Decode(r wal.Record) (Record, error) {
	var d decoder
	if err := layout.WalkEffects(r, func(e layout.Effect) error { d.add(e); return nil }); err != nil {
		return Record{}, fmt.Errorf("record %d: %w", r.LSN, err)
	}
	// Second pass, because meta rows outside database 0 follow the elements.
	for _, e := range d.Rows {
		if k := d.byName[Name{e.Database, string(e.Key)}]; k != nil && e.Key != nil {
			k.addRow(e)
		}
	}
	d.Keys = slices.DeleteFunc(d.Keys, func(k *Key) bool { return !k.Meta && k.Entry.Type == 0 })
	for _, k := range d.Keys {
		k.Assigned = k.Assigned || d.mayHaveMoved(k)
		k.RangeRemoved = slices.Contains(d.Shortened, k.Entry.Rows)
		k.isUnnoted = k.Loss == layout.LostUnknown
		if k.isUnnoted && !k.mayHideLoss() {
			k.Loss = 0
		}
	}
	return d.Record, nil
}

// DecodeAt is like Decode for a record of a frame that was written at the given time.
func DecodeAt(r wal.Record, written time.Time) (Record, error) {
	changes, err := Decode(r)
	for _, k := range changes.Keys {
		hadExpired := layout.ExpiredAt(k.OldExpireAt, written.UnixMilli())
		k.Expired = k.Deleted && hadExpired
		if hadExpired && k.isUnnoted && k.Entry.Type.IsString() { // it has replaced nothing
			k.Loss = 0
		}
	}
	return changes, err
}

type decoder struct {
	Record
	byName    map[Name]*Key
	functions map[string][]string // by library; their rows come before the library's
}

func (d *decoder) add(e layout.Effect) {
	d.Conversion = d.Conversion || e.Conversion
	switch {
	case e.Op == layout.OpClear && e.Database == layout.NoDatabase:
		d.Databases, d.Keys, d.byName = append(d.Databases, e), nil, nil
	case e.Op == layout.OpClear, e.Op == layout.OpSwap:
		d.Databases = append(d.Databases, e)
	case e.Op == layout.OpRemoveRange:
		d.Shortened = append(d.Shortened, e.ID)
	case e.Row == layout.RowKey:
		k := d.key(e)
		k.isRewritten = k.isRewritten || k.Deleted
		k.Meta, k.Deleted = true, e.Op == layout.OpDelete
		k.Taken, k.Loss = e.IsTake(), e.Loss
		k.Entry = layout.Entry{Type: e.Type, Value: e.Value, ExpireAt: e.ExpireAt, Rows: e.ID}
	case e.Row == layout.RowExpiry && e.Op == layout.OpDelete:
		d.key(e).OldExpireAt = e.ExpireAt
	case e.Row == layout.RowCollection && e.Name[0] == layout.NameRemoved:
		if e.Op == layout.OpSet {
			d.RemovedRanges = append(d.RemovedRanges, e)
		}
	case e.Row == layout.RowCollection && e.Name[0] != layout.NameBytes:
		if d.Rows = append(d.Rows, e); e.Key != nil {
			d.key(e)
		}
	case e.Row == layout.RowGarbage && e.Op == layout.OpSet:
		d.Garbage = append(d.Garbage, e.ID)
	case e.Section == layout.SectionFunction && e.Op == layout.OpSet:
		if d.functions == nil {
			d.functions = map[string][]string{}
		}
		library := string(e.Value[layout.SHABytes:])
		d.functions[library] = append(d.functions[library], string(e.Name))
	case e.Section == layout.SectionLibrary:
		d.Libraries = append(d.Libraries, Library{string(e.Name), e.Value, d.functions[string(e.Name)]})
	}
}

func (d *decoder) key(e layout.Effect) *Key {
	name := Name{e.Database, string(e.Key)}
	k := d.byName[name]
	if k == nil {
		if d.byName == nil {
			d.byName = map[Name]*Key{}
		}
		k = &Key{Name: name}
		d.byName[name], d.Keys = k, append(d.Keys, k)
	}
	return k
}

// mayHaveMoved recognizes a MOVE in the records of earlier versions, which wrote no owner row for
// it: the key of the same name in another database has lost its value.
func (d *decoder) mayHaveMoved(k *Key) bool {
	if !k.Meta || k.Entry.Rows == 0 {
		return false
	}
	for db := range layout.Databases {
		other := d.byName[Name{db, k.Key}]
		if other != nil && other != k && other.Meta && (other.Entry.Rows == 0 || other.Assigned) {
			return true
		}
	}
	return false
}

// addRow adds a row that the record attributes to the key.
func (k *Key) addRow(e layout.Effect) {
	typ := typeOf(e.Name)
	isGroup := typ == layout.TypeStream && e.Name[0] != layout.NameEntry
	if !k.Meta && typ != 0 {
		if k.Entry.Type = typ; !isGroup {
			k.Entry.Rows = e.ID
		}
	}
	switch {
	case isGroup:
		k.Groups = k.Entry.Type == layout.TypeStream
	case e.ID != k.Entry.Rows:
	case e.Name[0] == layout.NameOwner:
		k.Assigned = true
	case typ != 0, e.Name[0] == layout.NameChunk:
		k.Elements = append(k.Elements, e)
	}
}

// typeOf returns the collection type of an element row, or 0 for owner, index and chunk rows.
func typeOf(name []byte) layout.Type {
	switch name[0] {
	case layout.NameField:
		return layout.TypeHash
	case layout.NameMember:
		return layout.TypeSet
	case layout.NameScore:
		return layout.TypeZSet
	case layout.NameElement:
		return layout.TypeList
	}
	if layout.IsStreamRow(name) {
		return layout.TypeStream
	}
	return 0
}
