package feed

import (
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Op is what a change does.
type Op string

// Ops, as entries name them.
const (
	OpSet    Op = "set"    // the key holds what is told, and nothing else
	OpChange Op = "change" // some elements changed
	OpDel    Op = "del"
	OpFlush  Op = "flush"
	OpSwap   Op = "swap"
	OpMark   Op = "mark"
)

// Change is one entry of the feed. Its slices alias a frame, and are not to be changed.
type Change struct {
	ID       ID
	Op       Op
	TimeMs   int64
	Database int
	With     int    // the other database of OpSwap
	Key      []byte // nil if the change is of no key
	Type     kv.Type
	Value    []byte // of a string
	Elements []Element
	Omitted  string // what is not told: "value" or "elements"
	ExpireAt int64  // unix milliseconds, 0 = never
	Expires  bool   // ExpireAt is told
}

// Element is one that is there now, or is gone.
type Element struct {
	Gone        bool
	Name, Value []byte
	Until       int64 // when the field of a hash expires, 0 = never
}

// Tells reports whether the change has a Value.
func (c *Change) Tells() bool { return c.Type == kv.TypeString && c.Omitted == "" }

// size is about what an answer with the change takes.
func (c *Change) size() int {
	n := 200 + len(c.Key) + len(c.Value)
	for i := range c.Elements {
		n += 30 + len(c.Elements[i].Name) + len(c.Elements[i].Value)
	}
	return n
}

const (
	omittedValue    = "value"
	omittedElements = "elements"
	// longest is the size of a value, or of all elements, that is not told.
	longest = 1 << 20
)

// changesOf decodes a frame.
func changesOf(f *wal.Frame) (list []Change, err error) {
	err = f.Each(func(r wal.Record) error {
		from := len(list)
		list, err = recordChanges(list, r)
		for i := from; i < len(list); i++ {
			list[i].ID, list[i].TimeMs = ID{r.LSN, f.Epoch, uint32(i - from)}, f.Time.UnixMilli()
		}
		return err
	})
	return list, err
}

// recordChanges appends what a record does: first to whole databases, then to keys, in the order in which the record names them.
func recordChanges(list []Change, r wal.Record) ([]Change, error) {
	record, err := keychange.Decode(r)
	for _, e := range record.Databases {
		switch {
		case e.Op == layout.OpSwap:
			list = append(list, Change{Op: OpSwap, Database: e.Database, With: e.Other})
		case e.Database == kv.NoDatabase:
			for db := range kv.Databases {
				list = append(list, Change{Op: OpFlush, Database: db})
			}
		default:
			list = append(list, Change{Op: OpFlush, Database: e.Database})
		}
	}
	for _, k := range record.Keys {
		if k.Meta || len(k.Elements) > 0 { // changes of consumer groups are not reported
			list = append(list, changeOf(k))
		}
	}
	return list, err
}

// changeOf is the entry for the change of a key.
func changeOf(k *keychange.Key) Change {
	e := k.Entry
	c := Change{Op: OpSet, Database: k.Database, Key: []byte(k.Key), Type: e.Type, ExpireAt: e.ExpireAt, Expires: k.Meta}
	switch {
	case k.Deleted:
		c.Op, c.ExpireAt, c.Expires = OpDel, k.OldExpireAt, k.OldExpireAt != 0
	case e.Type == kv.TypeLong, e.Type == kv.TypeString && len(e.Value) >= longest:
		c.Type, c.Omitted = kv.TypeString, omittedValue
	case e.Type == kv.TypeString:
		c.Value = e.Value
	case e.Rows == 0:
		c.packed(e.Value)
	case k.Whole():
		c.elements(k.Elements)
	case k.Assigned: // it brought elements from another key, which the record does not hold
		c.Omitted = omittedElements
	default:
		c.Op = OpChange
		c.elements(k.Elements)
	}
	return c
}

// packed tells a small collection.
func (c *Change) packed(body []byte) {
	for i, e := range collection.Elements(c.Type, body) {
		if c.Type == kv.TypeList {
			e.Name = strconv.AppendInt(nil, int64(i), 10)
		}
		c.Elements = append(c.Elements, Element{Name: e.Name, Value: e.Value, Until: e.Until})
	}
}

// elements reports the rows of a large collection. The log gives the indexes of list elements only
// if it holds all of them.
func (c *Change) elements(rows []layout.Effect) {
	size := 0
	for _, r := range rows {
		e, ok := collection.ElementOf(r.Name, r.Value)
		gone := r.Op == layout.OpDelete
		if !ok || gone && c.Op == OpSet {
			continue
		}
		size += len(e.Name) + len(e.Value)
		switch e.Type {
		case kv.TypeList:
			e.Name = strconv.AppendInt(nil, int64(len(c.Elements)), 10)
		case kv.TypeStream:
			e.Value = nil
		default:
		}
		c.Elements = append(c.Elements, Element{Gone: gone, Name: e.Name, Value: e.Value, Until: e.Until})
	}
	if c.Type == kv.TypeList && c.Op == OpChange || size >= longest {
		c.Elements, c.Omitted = nil, omittedElements
	}
}
