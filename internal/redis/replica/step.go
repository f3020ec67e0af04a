package replica

import (
	"bytes"
	"errors"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// delta generates the transaction that takes a replica from one state to a later one.
type step struct {
	out     *wire
	was, is kv.View
	patch   collection.Patch
	db      int  // database of the current key
	begun   bool // MULTI was sent
	timed   []timedField
}

// fieldTTL is the expiry of one hash field.
type timedField struct {
	db         int
	key, field []byte
	at         int64
}

// sendDelta sends the difference between two states, or nothing if they look the same to clients.
// After an error the transaction stays open, so the replica discards it when the connection closes.
func sendStep(out *wire, was, is kv.View, t *touched) error {
	s := &step{out: out, was: was, is: is}
	s.patch = collection.Patch{Was: was, Is: is, Touched: t.rows, Send: s.send, Expire: func(key, field []byte, at int64) {
		s.timed = append(s.timed, timedField{s.db, key, bytes.Clone(field), at})
	}}
	for _, m := range t.moves {
		s.move(m)
	}
	if t.libraries {
		if err := s.libraries(); err != nil {
			return err
		}
	}
	for db, d := range t.databases {
		s.db = db
		for key := range d.keys {
			if err := errors.Join(s.key([]byte(key), d.was), out.err); err != nil {
				return err
			}
		}
	}
	if s.begun {
		out.command([]byte("EXEC"))
	}
	for _, f := range s.timed {
		out.expire(f)
	}
	return out.err
}

func (s *step) send(words ...[]byte) bool {
	if !s.begun {
		s.begun = true
		s.out.command([]byte("MULTI"))
	}
	s.out.use(s.db)
	return s.out.command(words...)
}

func (s *step) move(m layout.Effect) {
	switch {
	case m.Op == layout.OpSwap:
		s.send([]byte("SWAPDB"), number(m.Database), number(m.Other))
	case m.Database == kv.NoDatabase:
		s.send([]byte("FLUSHALL"))
	default:
		s.db = m.Database
		s.send([]byte("FLUSHDB"))
	}
}

// sendLibraries resends all libraries if any has changed, because a function may have moved between
// them.
func (s *step) libraries() error {
	was, err1 := sources(s.was)
	is, err2 := sources(s.is)
	if err := errors.Join(err1, err2); err != nil || slices.Equal(was, is) {
		return err
	}
	s.send([]byte("FUNCTION"), []byte("FLUSH"))
	for _, source := range is {
		s.send([]byte("FUNCTION"), []byte("LOAD"), []byte(source))
	}
	return nil
}

func sources(v kv.View) (list []string, err error) {
	err = v.EachLibrary(func(_, source []byte) error { list = append(list, string(source)); return nil })
	return list, err
}

// sendKey sends the changes to one key. prevDB is the number that its database had in the earlier
// state.
func (s *step) key(key []byte, before int) error {
	was, err1 := look(s.was, before, key)
	is, err2 := look(s.is, s.db, key)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	switch same := was.Type == is.Type && bytes.Equal(was.Value, is.Value) && len(s.patch.Touched[is.Rows]) == 0; {
	case same && is.Type != kv.TypeStream: // streams are excluded because their consumer groups are in separate rows
	case is.Type == 0:
		s.send([]byte("DEL"), key)
		return nil
	case is.Type == kv.TypeString, is.Type == kv.TypeLong:
		return s.text(key, is)
	default:
		anew, err := s.patch.Collection(key, was, is)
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
		s.send([]byte("PEXPIREAT"), key, number(is.ExpireAt))
	}
	return nil
}

func (s *step) text(key []byte, e kv.Entry) (err error) {
	if e.Type == kv.TypeLong {
		if e, _, err = s.is.Get(key); err != nil {
			return err
		}
	}
	words := [][]byte{[]byte("SET"), key, e.Value}
	if e.ExpireAt != 0 {
		words = append(words, []byte("PXAT"), number(e.ExpireAt))
	}
	s.send(words...)
	return nil
}

// lookupEntry returns a copy of a key's meta row, or the zero Entry if the key does not exist.
func look(v kv.View, db int, key []byte) (kv.Entry, error) {
	if db == kv.NoDatabase {
		return kv.Entry{}, nil
	}
	v.Use(db)
	e, _, err := v.Look(key)
	e.Value = bytes.Clone(e.Value)
	return e, err
}
