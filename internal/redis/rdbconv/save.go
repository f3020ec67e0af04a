package rdbconv

import (
	"cmp"
	"fmt"
	"slices"

	"repld/internal/base/maxprocs"
	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/rdb"
)

// Save writes the contents of v to an RDB file and returns the number of keys. v must be a
// consistent snapshot.
//
// If deferKey is not nil, every server from Redis 7.0 on can read the file. It then omits the
// expiry of hash fields and the streams without a portable encoding (see
// rdb.IsNonPortableStreamString). Save calls deferKey for each omitted stream.
func Save(v kv.View, f *rdb.Writer, deferKey func(db int, key []byte)) (keys int64, err error) {
	return saveKeys(v, f, deferKey, func(int64) {})
}

// SaveWithProgress is like [Save], and reports the percentage of keys done. progress may be nil.
func SaveWithProgress(v kv.View, f *rdb.Writer, progress func(percent float64)) (keys int64, err error) {
	if progress == nil {
		return Save(v, f, nil)
	}
	var total int64
	for db := range kv.Databases {
		v.SelectDB(db)
		n, err := v.Len()
		if err != nil {
			return 0, err
		}
		total += n
	}
	return saveKeys(v, f, nil, func(done int64) { progress(100 * float64(done) / float64(max(total, 1))) })
}

func saveKeys(v kv.View, f *rdb.Writer, deferKey func(db int, key []byte), onKey func(done int64)) (keys int64, err error) {
	defer maxprocs.BeginLong()()
	if err := SaveLibraries(v, f); err != nil {
		return 0, err
	}
	c := &call{Call: &commands.Call{View: v}, deferKey: deferKey}
	for db := range kv.Databases {
		c.DB = db
		v.SelectDB(db)
		n, err := v.Len()
		if err != nil {
			return 0, err
		}
		if n == 0 {
			continue
		}
		f.BeginDatabase(db, n)
		it, err := v.Iter(kv.RangeOptions{})
		if err != nil {
			return 0, err
		}
		for err == nil && f.Err() == nil && it.Next() {
			onKey(keys)
			keys++
			if err = c.save(f, it.Key(), it.Entry()); err != nil {
				err = fmt.Errorf("key %.100q of database %d: %w", it.Key(), db, err)
			}
		}
		if closed := cmp.Or(it.Err(), it.Close()); err == nil {
			err = closed
		}
		if err != nil {
			return 0, err
		}
	}
	return keys, f.Err()
}

// SaveLibraries writes only the function libraries of v.
func SaveLibraries(v kv.View, f *rdb.Writer) error {
	return v.EachLibrary(func(_, source []byte) error { f.WriteLibrary(source); return nil })
}

func (c *call) save(f *rdb.Writer, key []byte, e kv.Entry) error {
	switch e.Type {
	case kv.TypeList:
		if err := c.list.Open(c.View, key, e, true); err != nil {
			return err
		}
		f.BeginCollection(rdb.List, key, e.ExpireAt, c.list.Len())
		return c.list.Each(0, false, func(_ collection.ListPos, element []byte) bool { f.WriteElement(element); return true })
	case kv.TypeSet:
		if err := c.set.Open(c.View, key, e, true); err != nil {
			return err
		}
		f.BeginCollection(rdb.Set, key, e.ExpireAt, c.set.Len())
		return c.set.Each(func(member []byte) bool { f.WriteElement(member); return true })
	case kv.TypeZSet:
		if err := c.zset.Open(c.View, key, e, true); err != nil {
			return err
		}
		f.BeginCollection(rdb.ZSet, key, e.ExpireAt, c.zset.Len())
		return c.zset.All(func(e collection.ScoredMember) bool { f.WriteZSetMember(e.Member, e.Score); return true })
	case kv.TypeHash:
		return c.saveHash(f, key, e)
	case kv.TypeStream:
		return c.saveStream(f, key, e)
	case kv.TypeString:
		f.String(key, e.Value, e.ExpireAt)
		return nil
	case kv.TypeModule:
		o, err := ModuleObject(c.View, e)
		if err == nil {
			f.WriteModuleValue(key, o, e.ExpireAt)
		}
		return err
	default:
		return errUnknownType
	}
}

func (c *call) saveHash(f *rdb.Writer, key []byte, e kv.Entry) error {
	if err := c.hash.Open(c.View, key, e, true); err != nil {
		return err
	}
	n, first := c.hash.Len(), int64(0)
	if e.FieldExpireAt != 0 {
		n = 0
		if err := c.hash.EachWithExpiry(func(_, _ []byte, at int64) bool {
			if n++; at != 0 && (first == 0 || at < first) {
				first = at
			}
			return true
		}); err != nil || n == 0 {
			return err
		}
	}
	if first == 0 || c.deferKey != nil {
		f.BeginCollection(rdb.Hash, key, e.ExpireAt, n)
		return c.hash.Each(func(field, value []byte) bool { f.WriteElement(field); f.WriteElement(value); return true })
	}
	if !f.FieldTTLs {
		return ErrFieldTTL
	}
	f.BeginHashWithTTL(key, e.ExpireAt, n, first)
	return c.hash.EachWithExpiry(func(field, value []byte, at int64) bool { f.WriteFieldWithTTL(field, value, at, first); return true })
}

// ErrFieldTTL is returned for a hash with field expiry if the file's RDB version does not support
// it.
var ErrFieldTTL = fmt.Errorf("this hash has expiring fields, which require Redis 7.4 or later")

func (c *call) saveStream(f *rdb.Writer, key []byte, e kv.Entry) error {
	s := &c.stream
	if err := s.Open(c.View, key, e, true); err != nil {
		return err
	}
	if c.deferKey != nil {
		if is, err := hasNonPortableEntry(s); is || err != nil {
			c.deferKey(c.DB, key)
			return err
		}
	}
	n := s.Len()
	f.BeginStream(key, e.ExpireAt, n)
	var list []rdb.Entry
	if err := s.Range(collection.StreamID{}, collection.LastStreamID, false, func(id collection.StreamID, entry []byte) bool {
		list = append(list, dumpEntry(id, entry))
		if len(list) == rdb.EntriesPerNode {
			f.WriteStreamEntries(list)
			list = list[:0]
		}
		return true
	}); err != nil {
		return err
	}
	if len(list) > 0 {
		f.WriteStreamEntries(list)
	}
	groups, err := dumpGroups(s)
	if err == nil {
		f.EndStream(groups, n)
	}
	return err
}

func hasNonPortableEntry(s *collection.Stream) (is bool, err error) {
	err = s.Range(collection.StreamID{}, collection.LastStreamID, false, func(_ collection.StreamID, entry []byte) bool {
		collection.DecodeEntry(entry, func(int) {}, func(text []byte) { is = is || rdb.IsNonPortableStreamString(text) })
		return !is
	})
	return is, err
}

func dumpEntry(id collection.StreamID, entry []byte) rdb.Entry {
	e := rdb.Entry{ID: id}
	collection.DecodeEntry(entry, func(int) {}, func(t []byte) { e.Fields = append(e.Fields, slices.Clone(t)) })
	return e
}
