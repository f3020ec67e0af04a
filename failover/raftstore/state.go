package raftstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// state is a voter's durable state: the result of applying all changes in its journal.
type state struct {
	ID       string            `json:"id"`                 // voter id, generated with the journal
	Values   map[string][]byte `json:"values,omitempty"`   // raft's term and vote
	Logs     []entry           `json:"logs,omitempty"`     // ascending indexes without gaps
	Snapshot *snapshot         `json:"snapshot,omitempty"` // the newest
	Branch   []string          `json:"branch,omitempty"`   // see branch; requires record version 2

	seq uint64 // number of the newest change
}

// entry is a raft.Log as it is stored.
type entry struct {
	Index    uint64       `json:"index"`
	Term     uint64       `json:"term"`
	Type     raft.LogType `json:"type"`
	Data     []byte       `json:"data,omitempty"`
	Extra    []byte       `json:"extra,omitempty"`
	Appended time.Time    `json:"appended,omitzero"`
}

// snapshot is a raft snapshot as it is stored.
type snapshot struct {
	Meta raft.SnapshotMeta `json:"meta"`
	Data []byte            `json:"data"`
}

// journalChange is one record of a journal; exactly one field is set.
type journalChange struct {
	State    *state            `json:"state,omitempty"` // full state; the first record of each file
	Values   map[string][]byte `json:"values,omitempty"`
	Logs     []entry           `json:"logs,omitempty"`
	Cut      *[2]uint64        `json:"cut,omitempty"` // inclusive range of indexes to delete
	Snapshot *snapshot         `json:"snapshot,omitempty"`
}

func newState() state { return state{seq: 1} }

var errChange = errors.New("impossible change")

// apply applies change number seq in place. s must not share memory with another state; see clone.
func (s *state) apply(c journalChange, seq uint64) error {
	switch {
	case c.State != nil:
		if c.State.ID == "" {
			return fmt.Errorf("%w: a state without a voter id", errChange)
		}
		*s = *c.State
	case s.ID == "":
		return fmt.Errorf("%w: the first record holds no state", errChange)
	case c.Values != nil:
		if s.Values == nil {
			s.Values = map[string][]byte{}
		}
		maps.Copy(s.Values, c.Values)
	case c.Logs != nil:
		s.storeEntries(c.Logs)
	case c.Cut != nil:
		s.Logs = slices.DeleteFunc(s.Logs, func(e entry) bool { return e.Index >= c.Cut[0] && e.Index <= c.Cut[1] })
	case c.Snapshot != nil:
		s.Snapshot = c.Snapshot
	default:
		return fmt.Errorf("%w: it is empty", errChange)
	}
	s.seq = seq
	return nil
}

// storeEntries adds entries. If they leave a gap, which a snapshot covers, it drops the earlier
// entries. Those may never have been committed and must not be replicated.
func (s *state) storeEntries(logs []entry) {
	if n := len(s.Logs); n > 0 && logs[0].Index > s.Logs[n-1].Index+1 {
		s.Logs = nil
	}
	for _, e := range logs {
		at, found := s.findEntry(e.Index)
		if found {
			s.Logs[at] = e
			continue
		}
		s.Logs = slices.Insert(s.Logs, at, e)
	}
}

func (s *state) findEntry(index uint64) (int, bool) {
	return slices.BinarySearchFunc(s.Logs, index, func(e entry, index uint64) int {
		switch {
		case e.Index < index:
			return -1
		case e.Index > index:
			return 1
		}
		return 0
	})
}

// clone returns a copy that apply can modify without affecting s.
func (s *state) clone() state {
	c := *s
	c.Values, c.Logs = maps.Clone(s.Values), slices.Clone(s.Logs)
	return c
}

// equal reports whether two states have the same stored form.
func (s *state) equal(t state) bool {
	a, errA := json.Marshal(s)
	b, errB := json.Marshal(&t)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// lastCommandIndex returns the index of the last command at or below index, or 0 if the log retains
// none.
func (s *state) lastCommandIndex(index uint64) uint64 {
	for _, e := range slices.Backward(s.Logs) {
		if e.Index <= index && e.Type == raft.LogCommand {
			return e.Index
		}
	}
	return 0
}
