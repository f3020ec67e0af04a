package psyncserver

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

// delta generates the transaction that takes a replica from one state to a later one.
type delta struct {
	out        *commandWriter
	prev, next kv.View
	patch      collection.Patch
	db         int  // database of the current key
	inMulti    bool // MULTI was sent
	fieldTTLs  []fieldTTL
}

// fieldTTL is the expiry of one hash field.
type fieldTTL struct {
	db         int
	key, field []byte
	at         int64
}

// sendDelta sends the difference between two states, or nothing if they look the same to clients.
// After an error the transaction stays open, so the replica discards it when the connection closes.
func sendDelta(out *commandWriter, was, is kv.View, t *changeSet) error {
	s := &delta{out: out, prev: was, next: is}
	s.patch = collection.Patch{Before: was, After: is, Changed: t.rows, Send: s.send, Expire: func(key, field []byte, at int64) {
		s.fieldTTLs = append(s.fieldTTLs, fieldTTL{s.db, key, bytes.Clone(field), at})
	}}
	for _, m := range t.databaseOps {
		s.sendDatabaseOp(m)
	}
	if t.libraries {
		if err := s.sendLibraries(); err != nil {
			return err
		}
	}
	for db, d := range t.databases {
		s.db = db
		for _, key := range slices.Sorted(maps.Keys(d.keys)) {
			if err := errors.Join(s.sendKey([]byte(key), d.prevDB), out.err); err != nil {
				return err
			}
		}
	}
	if s.inMulti {
		out.writeCommand([]byte("EXEC"))
	}
	for _, f := range s.fieldTTLs {
		out.writeFieldTTL(f)
	}
	return out.err
}

func (s *delta) send(words ...[]byte) bool {
	if !s.inMulti && !s.out.toFile {
		s.inMulti = true
		s.out.writeCommand([]byte("MULTI"))
	}
	s.out.selectDB(s.db)
	return s.out.writeCommand(words...)
}

func (s *delta) sendDatabaseOp(m layout.Effect) {
	switch {
	case m.Op == layout.OpSwap:
		s.send([]byte("SWAPDB"), formatInt(m.Database), formatInt(m.Other))
	case m.Database == kv.NoDatabase:
		s.send([]byte("FLUSHALL"))
	default:
		s.db = m.Database
		s.send([]byte("FLUSHDB"))
	}
}

// sendLibraries resends all libraries if any has changed, because a function may have moved between
// them.
func (s *delta) sendLibraries() error {
	was, err1 := librarySources(s.prev)
	is, err2 := librarySources(s.next)
	if err := errors.Join(err1, err2); err != nil || slices.Equal(was, is) {
		return err
	}
	s.out.needs = max(s.out.needs, rdb.Redis7)
	s.send([]byte("FUNCTION"), []byte("FLUSH"))
	for _, source := range is {
		s.send([]byte("FUNCTION"), []byte("LOAD"), []byte(source))
	}
	return nil
}

func librarySources(v kv.View) (list []string, err error) {
	err = v.EachLibrary(func(_, source []byte) error { list = append(list, string(source)); return nil })
	return list, err
}

// sendKey sends the changes to one key. prevDB is the number that its database had in the earlier
// state.
func (s *delta) sendKey(key []byte, prevDB int) error {
	was, err1 := lookupEntry(s.prev, prevDB, key)
	is, err2 := lookupEntry(s.next, s.db, key)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if s.out.toFile {
		removed, err := collection.EstimateRemovedBytes(s.prev, key, was, is)
		if err != nil {
			return err
		}
		s.out.removedBytes += removed
	}
	switch same := was.Type == is.Type && bytes.Equal(was.Value, is.Value) && len(s.patch.Changed[is.Rows]) == 0; {
	case same && is.Type != kv.TypeStream:
		// Streams are excluded because their consumer groups are in separate rows.
	case is.Type == 0:
		s.send([]byte("DEL"), key)
		return nil
	case is.Type == kv.TypeLargeString && is.Rows == was.Rows:
		if err := s.sendChunks(key, is); err != nil {
			return err
		}
	case is.Type == kv.TypeString, is.Type == kv.TypeLargeString:
		return s.sendString(key, is)
	case is.Type == kv.TypeModule:
		o, err := rdbconv.ModuleObject(s.next, is)
		if err != nil {
			return fmt.Errorf("key %.100q of database %d: %w", key, s.db, err)
		}
		s.send([]byte("RESTORE"), key, formatInt(is.ExpireAt), rdb.Encode(o), []byte("REPLACE"), []byte("ABSTTL"))
		return nil
	default:
		if is.Type == kv.TypeStream {
			s.out.needs = max(s.out.needs, rdb.Redis7)
		}
		anew, err := s.patch.SendCollection(key, was, is)
		if err != nil {
			return err
		}
		if anew {
			was.ExpireAt = 0
		}
	}
	switch is.ExpireAt {
	case was.ExpireAt:
	case 0:
		s.send([]byte("PERSIST"), key)
	default:
		s.send([]byte("PEXPIREAT"), key, formatInt(is.ExpireAt))
	}
	return nil
}

// sendChunks sends the chunks that have changed in a large string that the replica has.
func (s *delta) sendChunks(key []byte, e kv.Entry) error {
	chunks, err := layout.DecodeChunking(e.Value)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.patch.Changed[e.Rows])) {
		chunk, ok, err := s.next.Row(e.Rows, []byte(name))
		if err != nil {
			return err
		}
		if ok && name[0] == layout.NameChunk {
			s.send([]byte("SETRANGE"), key, formatInt(chunks.Offset([]byte(name))), chunk)
		}
	}
	return nil
}

func (s *delta) sendString(key []byte, e kv.Entry) (err error) {
	if e.Type == kv.TypeLargeString {
		if e, _, err = s.next.Get(key); err != nil {
			return err
		}
	}
	words := [][]byte{[]byte("SET"), key, e.Value}
	switch {
	case e.ExpireAt == 0:
	case s.out.toFile:
		s.send(words...)
		words = [][]byte{[]byte("PEXPIREAT"), key, formatInt(e.ExpireAt)}
	default:
		words = append(words, []byte("PXAT"), formatInt(e.ExpireAt))
	}
	s.send(words...)
	return nil
}

// lookupEntry returns a copy of a key's meta row, or the zero Entry if the key does not exist.
func lookupEntry(v kv.View, db int, key []byte) (kv.Entry, error) {
	if db == kv.NoDatabase {
		return kv.Entry{}, nil
	}
	v.SelectDB(db)
	e, _, err := v.Lookup(key)
	e.Value = bytes.Clone(e.Value)
	return e, err
}
