package history

import (
	"bytes"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Collections with rows of their own are salvaged row by row. If nothing has touched the key since the histories parted, what it holds is what it held then: the rows of the suffix fit it exactly.
// One that the suffix has made is complete there, and gets a new id: its own may be another's by now.
//
// A stream is left to the operator always: what its consumers were given and have confirmed since is not to be undone.

// rowEffect is the last effect on a row.
type rowEffect struct {
	value []byte
	del   bool
}

// take notes an effect on a key or on one of its rows.
func (s *salvage) take(keys map[string]*netEffect, e layout.Effect, lsn wal.LSN) {
	name := nameOf(e.Database, e.Key)
	k := keys[name]
	if e.Type == kv.TypeStream || e.Row == layout.RowCollection && layout.OfStream(e.Name) {
		keys[name] = &netEffect{db: e.Database, key: string(e.Key), typ: kv.TypeStream, stream: true, lsn: lsn}
		return
	}
	if e.Row == layout.RowCollection && e.Name[0] == layout.NameChunk { // its key may never take it, or be written meanwhile
		if s.chunks[e.ID] == nil {
			s.chunks[e.ID] = map[string]rowEffect{}
		}
		s.chunks[e.ID][string(e.Name)] = rowEffect{bytes.Clone(e.Value), e.Op == layout.OpDelete}
		return
	}
	if e.Row == layout.RowCollection {
		if k == nil || k.id != e.ID {
			k = &netEffect{db: e.Database, key: string(e.Key), id: e.ID, old: k == nil}
			keys[name] = k
		}
		if k.rows == nil {
			k.rows = map[string]rowEffect{}
		}
		k.rows[string(e.Name)] = rowEffect{bytes.Clone(e.Value), e.Op == layout.OpDelete}
		k.lsn = lsn
		return
	}
	next := &netEffect{db: e.Database, key: string(e.Key), typ: e.Type, value: bytes.Clone(e.Value), expireAt: e.ExpireAt, id: e.ID, del: e.Op == layout.OpDelete, meta: true, lsn: lsn}
	if k != nil && k.id == e.ID && e.ID != 0 {
		next.rows, next.old = k.rows, k.old
	} else if k == nil {
		next.old = true
	}
	if e.Type == kv.TypeLong && (k == nil || k.id != e.ID) {
		next.rows, next.old = s.chunks[e.ID], !whole(s.chunks[e.ID], e.Value)
		delete(s.chunks, e.ID)
	}
	keys[name] = next
}

// whole reports whether these are all chunks of a long string, by its meta row.
func whole(chunks map[string]rowEffect, body []byte) bool {
	n := 0
	for _, c := range chunks {
		n += len(c.value)
	}
	length, err := kv.LongLen(body)
	return err == nil && n == length
}

// same reports whether the key holds what the suffix left.
func (k *netEffect) same(t *kv.Txn, e kv.Entry, ok bool) (bool, error) {
	switch {
	case k.stream:
		return false, nil
	case k.del:
		return !ok, nil
	case !ok || k.meta && (e.Type != k.typ || e.ExpireAt != k.expireAt):
		return false, nil
	case k.id == 0:
		return bytes.Equal(e.Value, k.value), nil
	case e.Rows == 0:
		return false, nil
	}
	for name, r := range k.rows {
		if name[0] == layout.NameOwner {
			continue
		}
		value, there, err := t.Row(e.Rows, []byte(name))
		if err != nil || there == r.del || there && !bytes.Equal(value, r.value) {
			return false, err
		}
	}
	return true, nil
}

// write brings the effect about.
func (k *netEffect) write(t *kv.Txn, e kv.Entry) error {
	key := []byte(k.key)
	switch {
	case k.del:
		_, err := t.Delete(key)
		return err
	case k.id == 0 && k.typ == kv.TypeString:
		return t.Set(key, k.value, k.expireAt)
	case k.id == 0:
		return t.Put(key, k.typ, k.value, k.expireAt)
	}
	id := k.id
	if e.Rows != id || !k.old {
		var err error
		if id, err = t.NewID(); err != nil {
			return err
		}
	}
	for name, r := range k.rows {
		err := error(nil)
		if r.del {
			err = t.DeleteRow(key, id, []byte(name))
		} else {
			err = t.SetRow(key, id, []byte(name), r.value)
		}
		if err != nil {
			return err
		}
	}
	if !k.meta {
		return nil
	}
	return t.Put(key, k.typ, layout.WithID(k.value, id), k.expireAt)
}

// fits reports whether rows of an older collection still have it to go to.
func (k *netEffect) fits(e kv.Entry, ok bool) bool {
	return k.id == 0 || k.del || !k.old || k.complete() || ok && e.Rows == k.id
}

// complete reports whether the suffix has made the collection: then its owner's row is there.
func (k *netEffect) complete() bool {
	r, ok := k.rows[string([]byte{layout.NameOwner})]
	return ok && !r.del && k.meta
}

// verdictOf says what is to be done about a key.
func (s *salvage) verdictOf(t *kv.Txn, k *netEffect) (e kv.Entry, verdict string, err error) {
	e, ok, err := t.Look([]byte(k.key))
	if err != nil {
		return e, "", err
	}
	e.Value = bytes.Clone(e.Value)
	same, err := k.same(t, e, ok)
	switch {
	case err != nil:
		return e, "", err
	case same:
		return e, admin.SalvageSame, nil
	case k.touched || s.swapped[k.db] || k.stream || !k.fits(e, ok):
		return e, admin.SalvageConflict, nil
	case !k.del && k.expireAt != 0 && k.expireAt <= s.now.UnixMilli():
		return e, admin.SalvageExpired, nil
	}
	return e, admin.SalvageApply, nil
}
