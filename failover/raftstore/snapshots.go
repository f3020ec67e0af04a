package raftstore

import (
	"bytes"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"repld/failover"
)

// snapshotStore adapts the journal to raft.SnapshotStore. It keeps only the newest snapshot.
type snapshotStore struct{ *journal }

var _ raft.SnapshotStore = snapshotStore{}

// maxSnapshot is the maximum size of a snapshot, which holds little more than one token record.
const maxSnapshot = 1 << 20

// Create implements raft.SnapshotStore.
func (s snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if version != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("snapshot version %d: %w", version, failover.ErrVersion)
	}
	return &snapshotSink{journal: s.journal, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term, Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s snapshotStore) List() (all []*raft.SnapshotMeta, err error) {
	s.view(func(st *state) {
		if st.Snapshot != nil {
			meta := st.Snapshot.Meta
			all = append(all, &meta)
		}
	})
	return all, nil
}

// Open implements raft.SnapshotStore.
func (s snapshotStore) Open(id string) (meta *raft.SnapshotMeta, r io.ReadCloser, err error) {
	err = fmt.Errorf("snapshot %s is gone", id)
	s.view(func(st *state) {
		if st.Snapshot != nil && st.Snapshot.Meta.ID == id {
			m := st.Snapshot.Meta
			meta, r, err = &m, io.NopCloser(bytes.NewReader(st.Snapshot.Data)), nil
		}
	})
	return meta, r, err
}

// snapshotSink collects a snapshot; Close makes it durable.
type snapshotSink struct {
	journal *journal
	meta    raft.SnapshotMeta
	data    bytes.Buffer
	done    bool
}

// ID implements raft.SnapshotSink.
func (s *snapshotSink) ID() string { return s.meta.ID }

// Write implements raft.SnapshotSink.
func (s *snapshotSink) Write(b []byte) (int, error) {
	if s.data.Len()+len(b) > maxSnapshot {
		return 0, fmt.Errorf("snapshot of more than %d bytes: %w", maxSnapshot, failover.ErrInvalid)
	}
	return s.data.Write(b)
}

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	if s.done {
		return nil
	}
	s.done = true
	s.meta.Size = int64(s.data.Len())
	return s.journal.commit(journalChange{Snapshot: &snapshot{Meta: s.meta, Data: s.data.Bytes()}})
}

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error {
	s.done = true
	return nil
}
