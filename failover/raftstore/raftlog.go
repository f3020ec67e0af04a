package raftstore

import (
	"encoding/binary"
	"errors"
	"runtime"

	"github.com/hashicorp/raft"
)

// raftLog adapts the journal to raft.LogStore and raft.StableStore.
type raftLog struct{ *journal }

var (
	_ raft.LogStore    = raftLog{}
	_ raft.StableStore = raftLog{}

	_ raft.MonotonicLogStore = raftLog{}
)

// IsMonotonic implements raft.MonotonicLogStore. It makes Raft clear the log when it installs a
// snapshot instead of leaving a gap. Otherwise a later leader might send entries from before the
// gap.
func (l raftLog) IsMonotonic() bool { return true }

// errNotFound must have exactly this text, which Raft compares.
var errNotFound = errors.New("not found")

// FirstIndex implements raft.LogStore.
func (l raftLog) FirstIndex() (index uint64, err error) {
	l.view(func(s *state) {
		if len(s.Logs) > 0 {
			index = s.Logs[0].Index
		}
	})
	return index, nil
}

// LastIndex implements raft.LogStore.
func (l raftLog) LastIndex() (index uint64, err error) {
	l.view(func(s *state) {
		if n := len(s.Logs); n > 0 {
			index = s.Logs[n-1].Index
		}
	})
	return index, nil
}

// GetLog implements raft.LogStore.
func (l raftLog) GetLog(index uint64, log *raft.Log) error {
	err := raft.ErrLogNotFound
	l.view(func(s *state) {
		if at, found := s.findEntry(index); found {
			e := s.Logs[at]
			*log = raft.Log{Index: e.Index, Term: e.Term, Type: e.Type, Data: e.Data, Extensions: e.Extra, AppendedAt: e.Appended}
			err = nil
		}
	})
	return err
}

// StoreLog implements raft.LogStore.
func (l raftLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (l raftLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	var es []entry
	for _, g := range logs {
		es = append(es, entry{Index: g.Index, Term: g.Term, Type: g.Type, Data: g.Data, Extra: g.Extensions, Appended: g.AppendedAt.Round(0)})
	}
	return l.commit(journalChange{Logs: es})
}

// DeleteRange implements raft.LogStore.
func (l raftLog) DeleteRange(low, high uint64) error {
	return l.commit(journalChange{Cut: &[2]uint64{low, high}})
}

// Set implements raft.StableStore.
func (l raftLog) Set(key, val []byte) error {
	return l.commit(journalChange{Values: map[string][]byte{string(key): val}})
}

// Get implements raft.StableStore.
func (l raftLog) Get(key []byte) (val []byte, err error) {
	err = errNotFound
	l.view(func(s *state) {
		if v, ok := s.Values[string(key)]; ok {
			val, err = v, nil
		}
	})
	return val, err
}

// SetUint64 implements raft.StableStore. Raft panics if it cannot store its term. By then
// journal.commit has reported the error, and the node is exiting and still has data to close.
// SetUint64 therefore ends only Raft's goroutine, as if the disk had hung.
func (l raftLog) SetUint64(key []byte, val uint64) error {
	if err := l.Set(key, binary.LittleEndian.AppendUint64(nil, val)); err != nil {
		runtime.Goexit()
	}
	return nil
}

// deferredTermStore defers writing the first term until store is called, so that the first
// configuration is written before it. A voter that crashes between the two writes then knows its
// peers. With only a term, it would appear to have started in a cluster without members.
type deferredTermStore struct {
	raftLog
	store func() error
}

// SetUint64 implements raft.StableStore.
func (l *deferredTermStore) SetUint64(key []byte, val uint64) error {
	l.store = func() error { return l.Set(key, binary.LittleEndian.AppendUint64(nil, val)) }
	return nil
}

// GetUint64 implements raft.StableStore.
func (l raftLog) GetUint64(key []byte) (uint64, error) {
	v, err := l.Get(key)
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, errors.New("not a number")
	}
	return binary.LittleEndian.Uint64(v), nil
}
