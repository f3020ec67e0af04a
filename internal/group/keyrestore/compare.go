package keyrestore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"hash/maphash"
	"math"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// value is a key's entry, with the view that has its rows.
type value struct {
	kv.Entry
	key  []byte
	view *kv.ReadView
}

// compare returns what the two states say about a key.
func compare(ctx context.Context, past value, present *kv.ReadView) (f keyFacts, err error) {
	if f.expired, err = past.hasExpired(); f.expired || err != nil {
		return f, err
	}
	if f.exists, err = present.Exists(past.key); !f.exists || err != nil {
		return f, err
	}
	if err := present.Pin(); err != nil {
		return f, err
	}
	current := value{key: past.key, view: present}
	if current.Entry, f.exists, err = present.Lookup(past.key); !f.exists || err != nil {
		return f, err
	}
	current.Value = bytes.Clone(current.Value)
	f.same, err = sameValue(ctx, past, current)
	return f, err
}

// hasExpired includes a hash of which no field is left.
func (v value) hasExpired() (bool, error) {
	now := v.view.Now().UnixMilli()
	if v.Expired(now) || !layout.ExpiredAt(v.FieldExpireAt, now) {
		return v.Expired(now), nil
	}
	var hash collection.Hash
	if err := hash.Open(v.view, v.key, v.Entry, true); err != nil {
		return false, err
	}
	live, err := hash.LiveLen()
	return live == 0, err
}

// sameValue reports whether clients see no difference. The values may be stored differently.
func sameValue(ctx context.Context, a, b value) (bool, error) {
	switch {
	case a.TypeName() != b.TypeName() || a.ExpireAt != b.ExpireAt:
		return false, nil
	case a.Rows == 0 && b.Rows == 0 && bytes.Equal(a.Value, b.Value):
		return true, nil
	}
	x, y := digest{ctx: ctx}, digest{ctx: ctx}
	y.hash.SetSeed(x.hash.Seed())
	err := cmp.Or(x.addValue(a), y.addValue(b), context.Cause(ctx))
	return x.sum == y.sum, err
}

// digest is the sum of the hashes of elements, so it does not depend on their order.
type digest struct {
	ctx  context.Context
	hash maphash.Hash
	sum  uint64
}

// add adds an element, and reports whether the walk goes on.
func (d *digest) add(name, data []byte, numbers ...uint64) bool {
	var buf [8]byte
	for _, n := range append(numbers, uint64(len(name))) {
		d.write(binary.BigEndian.AppendUint64(buf[:0], n))
	}
	d.write(name)
	d.write(data)
	d.sum += d.hash.Sum64()
	d.hash.Reset()
	return d.ctx.Err() == nil
}

// write adds bytes to the next element.
func (d *digest) write(b []byte) { _, _ = d.hash.Write(b) } // it cannot fail

func (d *digest) addValue(v value) error {
	switch v.Type {
	case kv.TypeString, kv.TypeLargeString:
		return d.addString(v)
	case kv.TypeModule:
		return d.addModuleValue(v)
	case kv.TypeStream:
		return d.addStream(v)
	case kv.TypeList:
		var list collection.List
		var index uint64
		return v.walk(&list, func() error {
			return list.Each(0, false, func(_ collection.ListPos, element []byte) bool {
				index++
				return d.add(element, nil, index)
			})
		})
	case kv.TypeSet:
		var set collection.Set
		return v.walk(&set, func() error {
			return set.Each(func(member []byte) bool { return d.add(member, nil) })
		})
	case kv.TypeZSet:
		var zset collection.ZSet
		return v.walk(&zset, func() error {
			return zset.All(func(e collection.ScoredMember) bool {
				return d.add(e.Member, nil, math.Float64bits(e.Score))
			})
		})
	case kv.TypeHash:
		var hash collection.Hash
		return v.walk(&hash, func() error {
			return hash.EachWithExpiry(func(field, data []byte, expireAt int64) bool {
				return d.add(field, data, uint64(expireAt))
			})
		})
	}
	return kv.ErrVersion
}

// opener is a type of package collection.
type opener interface {
	Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error
}

// walk opens c with the value, and then calls each.
func (v value) walk(c opener, each func() error) error {
	if err := c.Open(v.view, v.key, v.Entry, true); err != nil {
		return err
	}
	return each()
}

func (d *digest) addString(v value) error {
	s, err := kv.OpenString(v.view, v.Entry)
	if err != nil {
		return err
	}
	defer d.add(nil, nil)
	return s.Each(0, s.Len(), func(_ int, piece []byte) bool {
		d.write(piece)
		return d.ctx.Err() == nil
	})
}

func (d *digest) addModuleValue(v value) error {
	meta, err := v.ModuleMeta()
	if err != nil {
		return err
	}
	d.write(meta.Inline)
	for _, c := range meta.Chunks {
		chunk, _, err := v.view.Row(meta.Rows, layout.ChunkName(c.Number))
		if err != nil {
			return err
		}
		d.write(chunk)
	}
	d.add(nil, nil)
	return nil
}

// addStream includes what each group has read and has pending, but no times or counts of attempts.
func (d *digest) addStream(v value) error {
	var s collection.Stream
	var first collection.StreamID
	const pendingMark = 0 // a third number, which no other element has
	addEntry := func(id collection.StreamID, entry []byte) bool { return d.add(nil, entry, id.Ms, id.Seq) }
	addGroup := func(g *collection.Group) error {
		d.add(g.Name, []byte("read"), g.Last.Ms, g.Last.Seq)
		var lookupErr error
		err := g.EachPending(nil, first, collection.LastStreamID, func(p collection.PendingEntry) bool {
			var owner *collection.Consumer
			owner, lookupErr = g.ConsumerByNumber(p.Consumer)
			return lookupErr == nil && d.add(g.Name, owner.Name, p.ID.Ms, p.ID.Seq, pendingMark)
		})
		return cmp.Or(err, lookupErr)
	}
	return v.walk(&s, func() error {
		addEntry(s.Last, nil)
		return cmp.Or(s.Range(first, collection.LastStreamID, false, addEntry), s.Groups(addGroup))
	})
}
