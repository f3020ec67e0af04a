package feed

import (
	"slices"
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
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
	var d drafts
	err := layout.WalkEffects(r, func(e layout.Effect) error {
		switch {
		case e.Op == layout.OpSwap:
			list = append(list, Change{Op: OpSwap, Database: e.Database, With: e.Other})
		case e.Op == layout.OpClear && e.Database == kv.NoDatabase:
			d = drafts{} // what was written before has no effect
			for db := range kv.Databases {
				list = append(list, Change{Op: OpFlush, Database: db})
			}
		case e.Op == layout.OpClear:
			list = append(list, Change{Op: OpFlush, Database: e.Database})
		case e.Key != nil && (e.Row == layout.RowKey || e.Row == layout.RowCollection || e.Row == layout.RowExpiry):
			d.add(e)
		}
		return nil
	})
	for _, k := range d.list {
		if c, ok := k.change(&d); ok {
			list = append(list, c)
		}
	}
	return list, err
}

// drafts are the keys that a record has something about.
type drafts struct {
	list []*draft
	by   map[place]*draft
}

type place struct {
	db  int
	key string
}

// draft is what a record says about one key.
type draft struct {
	place
	name    []byte
	meta    *layout.Effect  // its meta row, as the record leaves it
	rows    []layout.Effect // elements
	named   kv.ID           // the collection that has got this key
	expired int64           // when it was to expire
}

func (d *drafts) add(e layout.Effect) {
	if d.by == nil {
		d.by = map[place]*draft{}
	}
	at := place{e.Database, string(e.Key)}
	k := d.by[at]
	if k == nil {
		k = &draft{place: at, name: e.Key}
		d.by[at] = k
		d.list = append(d.list, k)
	}
	switch {
	case e.Row == layout.RowKey:
		k.meta = &e
	case e.Row == layout.RowExpiry && e.Op == layout.OpDelete:
		k.expired = e.ExpireAt
	case e.Row == layout.RowCollection && e.Name[0] == layout.NameOwner:
		k.named = e.ID
	case e.Row == layout.RowCollection:
		k.rows = append(k.rows, e)
	}
}

// change is what readers are told; ok is false if that is nothing.
func (k *draft) change(d *drafts) (c Change, ok bool) {
	c = Change{Op: OpSet, Database: k.db, Key: k.name}
	switch {
	case k.meta == nil:
		c.Op = OpChange
		return c, c.elements(k.rows, 0)
	case k.meta.Op == layout.OpDelete:
		c.Op, c.ExpireAt, c.Expires = OpDel, k.expired, k.expired != 0
		return c, true
	}
	c.Type, c.ExpireAt, c.Expires = k.meta.Type, k.meta.ExpireAt, true
	switch {
	case c.Type == kv.TypeLong:
		c.Type, c.Omitted = kv.TypeString, omittedValue
	case c.Type == kv.TypeString && len(k.meta.Value) >= longest:
		c.Omitted = omittedValue
	case c.Type == kv.TypeString:
		c.Value = k.meta.Value
	case k.meta.ID == 0:
		c.packed(k.meta.Value)
	default:
		k.spread(&c, d)
	}
	return c, true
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

// spread tells a collection that has rows: whole if the record holds all of them, else what has changed. One that came here from another key brought rows that the record does not hold.
func (k *draft) spread(c *Change, d *drafts) {
	set := 0
	for _, e := range k.rows {
		if _, ok := collection.ElementOf(e.Name, e.Value); ok && e.ID == k.meta.ID && e.Op == layout.OpSet {
			set++
		}
	}
	whole := set == collection.Count(k.meta.Value)
	if !whole && (k.named == k.meta.ID || k.moved(d)) {
		c.Omitted = omittedElements
		return
	}
	if !whole {
		c.Op = OpChange
	}
	c.elements(k.rows, k.meta.ID)
	if whole { // what is gone was another collection's, or need not be said
		c.Elements = slices.DeleteFunc(c.Elements, func(e Element) bool { return e.Gone })
	}
}

// moved reports whether the same key of another database has gone: it may be this one now.
func (k *draft) moved(d *drafts) bool {
	for db := range kv.Databases {
		if other := d.by[place{db, k.key}]; db != k.db && other != nil && other.meta != nil && other.meta.Op == layout.OpDelete {
			return true
		}
	}
	return false
}

// elements tells rows, of one collection if id is not 0, and reports whether any is an element. Where one stands in a list the log does not say, unless all are there.
func (c *Change) elements(rows []layout.Effect, id kv.ID) (any bool) {
	size := 0
	for _, r := range rows {
		e, ok := collection.ElementOf(r.Name, r.Value)
		if !ok || id != 0 && r.ID != id {
			continue
		}
		any, c.Type = true, e.Type
		size += len(e.Name) + len(e.Value)
		switch e.Type {
		case kv.TypeList:
			e.Name = strconv.AppendInt(nil, int64(len(c.Elements)), 10)
		case kv.TypeStream:
			e.Value = nil
		}
		c.Elements = append(c.Elements, Element{Gone: r.Op == layout.OpDelete, Name: e.Name, Value: e.Value, Until: e.Until})
	}
	if c.Type == kv.TypeList && c.Op == OpChange || size >= longest {
		c.Elements, c.Omitted = nil, omittedElements
	}
	return any
}
