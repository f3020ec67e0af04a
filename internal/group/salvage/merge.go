package salvage

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
)

// sum adds the present and the undone value of a counter.
func (k *netEffect) sum() (_ int64, ok bool) {
	x, errX := strconv.ParseInt(string(k.current.Value), 10, 64)
	if k.current.Type == 0 {
		errX = nil
	}
	y, errY := strconv.ParseInt(string(k.entry.Value), 10, 64)
	overflows := (x+y < x) != (y < 0)
	return x + y, k.entry.Type == kv.TypeString && errX == nil && errY == nil && !overflows
}

// elements returns the elements that the suffix has left in the key, in order, and those of an
// older value that it has removed.
func (k *netEffect) elements() (written, removed []collection.Element) {
	if k.entry.Rows == 0 {
		return collection.DecodePackedElements(k.entry.Type, k.entry.Value), nil
	}
	for _, name := range slices.Sorted(maps.Keys(k.rows)) {
		r := k.rows[name]
		switch e, ok := collection.DecodeElement([]byte(name), r.value); {
		case !ok:
		case !r.del:
			written = append(written, e)
		case !k.complete && !e.Unnamed:
			removed = append(removed, e)
		}
	}
	return written, removed
}

// collides reports whether the undone changes would change or remove an element that the key has
// now. The log does not say whether such a change replaces that element or builds on it.
func (k *netEffect) collides(t *kv.Txn) (bool, error) {
	if k.current.Type != k.entry.Type {
		return false, nil
	}
	switch k.entry.Type {
	case kv.TypeHash:
		var h collection.Hash
		return k.findCollision(t, &h, func(e collection.Element) (bool, bool, error) {
			value, expireAt, found, err := h.GetWithExpiry(e.Name)
			return found, bytes.Equal(value, e.Value) && expireAt == e.ExpireAt, err
		})
	case kv.TypeSet:
		var s collection.Set
		return k.findCollision(t, &s, func(e collection.Element) (bool, bool, error) {
			found, err := s.Has(e.Name)
			return found, true, err
		})
	case kv.TypeZSet:
		var z collection.ZSet
		return k.findCollision(t, &z, func(e collection.Element) (bool, bool, error) {
			present, found, err := z.Score(e.Name)
			undone, _ := strconv.ParseFloat(string(e.Value), 64) // a removal has none
			return found, present == undone, err
		})
	default:
		return false, nil
	}
}

// storedCollection is the part that all types of package collection share.
type storedCollection interface {
	Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error
	Save() error
}

func (k *netEffect) findCollision(
	t *kv.Txn, c storedCollection, compare func(collection.Element) (found, equal bool, _ error),
) (bool, error) {
	if err := c.Open(t, []byte(k.Key), k.current, true); err != nil {
		return false, err
	}
	written, removed := k.elements()
	for i, e := range slices.Concat(written, removed) {
		found, equal, err := compare(e)
		if err != nil || (found && (!equal || i >= len(written))) {
			return true, err
		}
	}
	return false, nil
}

// merge adds the key's value to the present one, which keeps its TTL. They must not collide.
func (k *netEffect) merge(t *kv.Txn, now int64) error {
	switch k.entry.Type {
	case kv.TypeString:
		sum, _ := k.sum()
		return t.PutCollection([]byte(k.Key), kv.TypeString, strconv.AppendInt(nil, sum, 10), k.current.ExpireAt)
	case kv.TypeHash:
		var h collection.Hash
		return k.mergeInto(t, &h, func(e collection.Element) (err error) {
			if e.ExpireAt == 0 || e.ExpireAt > now {
				_, err = h.SetWithExpiry(e.Name, e.Value, e.ExpireAt)
			}
			return err
		})
	case kv.TypeSet:
		var s collection.Set
		return k.mergeInto(t, &s, func(e collection.Element) error {
			_, err := s.Add(e.Name)
			return err
		})
	case kv.TypeZSet:
		var z collection.ZSet
		return k.mergeInto(t, &z, func(e collection.Element) error { return addMember(&z, e) })
	case kv.TypeList:
		var l collection.List
		return k.mergeInto(t, &l, func(e collection.Element) error { return l.Push(e.Value, false) })
	default:
		return k.mergeStream(t)
	}
}

func (k *netEffect) mergeInto(t *kv.Txn, c storedCollection, add func(collection.Element) error) error {
	if err := c.Open(t, []byte(k.Key), k.current, true); err != nil {
		return err
	}
	written, _ := k.elements()
	for _, e := range written {
		if err := add(e); err != nil {
			return err
		}
	}
	return c.Save()
}

func addMember(z *collection.ZSet, e collection.Element) error {
	if _, found, err := z.Score(e.Name); found || err != nil {
		return err
	}
	score, err := strconv.ParseFloat(string(e.Value), 64)
	if err != nil {
		return err
	}
	return z.Set(collection.ScoredMember{Member: e.Name, Score: score}, 0, false)
}

// mergeStream appends the entries that the suffix has added and kept. They keep their IDs unless
// the stream has later ones. Consumer groups stay as they are.
func (k *netEffect) mergeStream(t *kv.Txn) error {
	key := []byte(k.Key)
	var undone, s collection.Stream
	if err := undone.Open(t, key, k.entry, k.meta); err != nil {
		return err
	}
	present := k.current
	if present.Type == 0 {
		present.ExpireAt = k.entry.ExpireAt
	}
	err := s.Open(t, key, present, present.Type != 0)
	if err == nil && !s.Exists() {
		err = s.Create()
	}
	for _, name := range slices.Sorted(maps.Keys(k.rows)) {
		id, isEntry := collection.EntryID([]byte(name))
		trimmed := undone.Len() == 0 || id.Compare(undone.First) < 0
		if r := k.rows[name]; err == nil && isEntry && !r.del && !trimmed {
			err = appendEntry(&s, id, r.value)
		}
	}
	if err != nil {
		return err
	}
	s.Touch()
	return s.Save()
}

func appendEntry(s *collection.Stream, id collection.StreamID, entry []byte) error {
	if id.Compare(s.Last) <= 0 {
		stored, found, err := s.Entry(id)
		if err != nil || (found && bytes.Equal(stored, entry)) {
			return err
		}
		var ok bool
		if id, ok = s.Last.Next(); !ok {
			return fmt.Errorf("the stream has no ID after %s", s.Last)
		}
	}
	var texts [][]byte
	collection.DecodeEntry(entry, func(int) {}, func(text []byte) { texts = append(texts, text) })
	return s.Add(id, texts)
}
