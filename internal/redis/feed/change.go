package feed

import (
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// Op is the kind of a change.
type Op string

// Values of the "op" field of a feed entry.
const (
	OpSet    Op = "set"    // the entry replaces the whole value of the key
	OpChange Op = "change" // some elements changed
	OpDel    Op = "del"
	OpFlush  Op = "flush"
	OpSwap   Op = "swap"
	OpMark   Op = "mark"
)

// Change is one entry of the feed. Its slices alias a frame and must not be modified.
type Change struct {
	ID       ID
	Op       Op
	TimeMs   int64
	Database int
	With     int    // the other database of OpSwap
	Key      []byte // nil if the change is not about a key
	Type     kv.Type
	Module   kv.ModuleID // of a kv.TypeModule
	Value    []byte      // set for strings
	Elements []Element
	Omitted  string // the part that was left out: "value", "elements" or ""
	ExpireAt int64  // unix milliseconds, 0 = never
	Expires  bool   // whether ExpireAt is reported
}

// Element is a collection element that was set or, if Gone is true, removed.
type Element struct {
	Gone        bool
	Name, Value []byte
	Until       int64 // expiry of a hash field; 0 means none
}

// HasValue reports whether the change includes a Value.
func (c *Change) HasValue() bool { return c.Type == kv.TypeString && c.Omitted == "" }

// size estimates the bytes that the change takes in a reply.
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
	// maxReportedBytes is the size at which a value, or the list of elements, is omitted.
	maxReportedBytes = 1 << 20
)

// changesOf decodes the changes in a frame.
func changesOf(f *wal.Frame) (list []Change, err error) {
	err = f.Each(func(r wal.Record) error {
		from := len(list)
		list, err = appendRecordChanges(list, r)
		for i := from; i < len(list); i++ {
			list[i].ID, list[i].TimeMs = ID{r.LSN, f.Epoch, uint32(i - from)}, f.Time.UnixMilli()
		}
		return err
	})
	return list, err
}

// appendRecordChanges appends the changes of a record: first those to whole databases, then those
// to keys, each in record order.
func appendRecordChanges(list []Change, r wal.Record) ([]Change, error) {
	record, err := keychange.Decode(r)
	if record.Conversion {
		return list, nil
	}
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

// changeOf returns the feed entry for a changed key.
func changeOf(k *keychange.Key) Change {
	e := k.Entry
	c := Change{Op: OpSet, Database: k.Database, Key: []byte(k.Key), Type: e.Type, ExpireAt: e.ExpireAt, Expires: k.Meta}
	switch {
	case k.Deleted:
		c.Op, c.ExpireAt, c.Expires = OpDel, k.OldExpireAt, k.OldExpireAt != 0
	case e.Type == kv.TypeLargeString:
		c.addChunks(k)
	case e.Type == kv.TypeModule:
		c.Module = e.Module()
		c.Omitted = omittedValue
	case e.Type == kv.TypeString && len(e.Value) >= maxReportedBytes:
		c.Omitted = omittedValue
	case e.Type == kv.TypeString:
		c.Value = e.Value
	case e.Rows == 0:
		c.addPackedElements(e.Value)
	case k.HasFullValue():
		c.addRowElements(k.Elements)
	case k.Assigned: // the elements came from another key and are not in the record
		c.Omitted = omittedElements
	case k.RangeRemoved:
		c.Op, c.Omitted = OpChange, omittedElements
	default:
		c.Op = OpChange
		c.addRowElements(k.Elements)
	}
	return c
}

// addChunks adds the value of a large string, if the record holds all of it.
func (c *Change) addChunks(k *keychange.Key) {
	c.Type = kv.TypeString
	chunks, err := layout.DecodeChunking(k.Entry.Value)
	if err != nil || chunks.Len >= maxReportedBytes || len(k.Elements) != chunks.Count() {
		c.Omitted = omittedValue
		return
	}
	c.Value = chunks.Join(k.Elements)
}

// addPackedElements adds the elements of a small collection, which is stored as one value.
func (c *Change) addPackedElements(body []byte) {
	for i, e := range collection.DecodePackedElements(c.Type, body) {
		if c.Type == kv.TypeList {
			e.Name = strconv.AppendInt(nil, int64(i), 10)
		}
		c.Elements = append(c.Elements, Element{Name: e.Name, Value: e.Value, Until: e.ExpireAt})
	}
}

// addRowElements adds the changed rows of a large collection. The indexes of list elements are
// known only if the record contains the whole list.
func (c *Change) addRowElements(rows []layout.Effect) {
	size := 0
	for _, r := range rows {
		e, ok := collection.DecodeElement(r.Name, r.Value)
		gone := r.Op == layout.OpDelete
		if !ok || gone && c.Op == OpSet {
			continue
		}
		if e.Unnamed {
			c.Elements, c.Omitted = nil, omittedElements
			return
		}
		size += len(e.Name) + len(e.Value)
		switch e.Type {
		case kv.TypeList:
			e.Name = strconv.AppendInt(nil, int64(len(c.Elements)), 10)
		case kv.TypeStream:
			e.Value = nil
		default:
		}
		c.Elements = append(c.Elements, Element{Gone: gone, Name: e.Name, Value: e.Value, Until: e.ExpireAt})
	}
	if c.Type == kv.TypeList && c.Op == OpChange || size >= maxReportedBytes {
		c.Elements, c.Omitted = nil, omittedElements
	}
}
