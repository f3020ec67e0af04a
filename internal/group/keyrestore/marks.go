package keyrestore

import (
	"cmp"
	"encoding/binary"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/recovery"
)

// mark is what the log since the target says about a key.
type mark struct {
	Fate  fate // up to the start of the run
	Since sinceStart
	Named bool // this attempt has named the key for a problem
}

// marks has the [mark] of each selected key that a record names. They can be more than the memory
// holds, so they are the values of a scratch state.
type marks struct {
	state *recovery.State
	rows  *kv.Unlogged
}

func (s *Service) openMarks() (*marks, error) {
	o := s.scratchOptions("marks")
	o.MemTableBytes /= 4
	state, err := recovery.Open(o, time.Time{})
	if err != nil {
		return nil, err
	}
	return &marks{state: state, rows: state.NewUnlogged(s.o.Now())}, nil
}

func decodeMark(value []byte) (m mark, err error) {
	_, err = binary.Decode(value, binary.BigEndian, &m)
	return m, err
}

// readMark selects the database of the key.
func readMark(t *kv.Txn, name keychange.Name) (mark, error) {
	t.SelectDB(name.Database)
	e, found, err := t.Get([]byte(name.Key))
	if !found || err != nil {
		return mark{}, err
	}
	return decodeMark(e.Value)
}

func (all *marks) get(name keychange.Name) (m mark, err error) {
	err = all.rows.Try(func(t *kv.Txn) error {
		m, err = readMark(t, name)
		return err
	})
	return m, err
}

func (all *marks) update(name keychange.Name, change func(*mark)) error {
	return all.rows.Write(func(t *kv.Txn) error {
		stored, err := readMark(t, name)
		m := stored
		if change(&m); err != nil || m == stored {
			return err
		}
		value, err := binary.Append(nil, binary.BigEndian, m)
		return cmp.Or(err, t.Set([]byte(name.Key), value, 0))
	})
}

func (all *marks) fateOf(name keychange.Name) (fate, error) {
	m, err := all.get(name)
	return m.Fate, err
}

func (all *marks) updateFate(name keychange.Name, change func(*fate)) error {
	return all.update(name, func(m *mark) { change(&m.Fate) })
}

func (all *marks) eachFate(db int, fn func(keychange.Name, fate) error) error {
	return all.each(db, func(name keychange.Name, m mark) error {
		if !m.Fate.Known {
			return nil
		}
		return fn(name, m.Fate)
	})
}

func (all *marks) each(db int, fn func(keychange.Name, mark) error) error {
	if err := all.rows.Apply(); err != nil {
		return err
	}
	return withKeys(all.state.Store, func(source kv.KeySource) error {
		return source.WalkKeys(db, nil, func(key []byte, e kv.Entry) error {
			m, err := decodeMark(e.Value)
			if err != nil {
				return err
			}
			return fn(keychange.Name{Database: db, Key: string(key)}, m)
		})
	})
}

// withKeys calls fn with the present keys of a scratch state.
func withKeys(state *kv.Store, fn func(kv.KeySource) error) (err error) {
	snapshot, err := state.Snapshot()
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, snapshot.Close()) }()
	source, err := snapshot.KeySource()
	if err != nil {
		return err
	}
	return fn(source)
}
