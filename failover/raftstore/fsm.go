package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"repld/failover"
	"repld/internal/base/strictjson"
)

// casCommand is a CompareAndSet in the Raft log. The nonce identifies a retry by a sender that did
// not learn the outcome.
type casCommand struct {
	Nonce string          `json:"nonce"`
	Rev   uint64          `json:"rev"`
	Next  failover.Record `json:"next"`
}

// applyResult is the result of applying a command.
type applyResult struct {
	Record failover.Record // current record
	Err    error           // failover.ErrConflict, ErrInvalid, or ErrVersion
}

// tokenFSM is the Raft state machine, which holds one Record. It applies failover.Advance in log
// order, so a CompareAndSet has the same result on all voters.
type tokenFSM struct {
	fatal func(error)

	mu struct {
		sync.Mutex
		tokenState
		failed  error         // set by a command that this version cannot decode
		changed chan struct{} // closed and replaced on each change
	}
}

// tokenState is what a snapshot holds.
type tokenState struct {
	Record failover.Record `json:"record"`
	Nonce  string          `json:"nonce,omitempty"` // nonce of the command that wrote Record
	Index  uint64          `json:"index"`           // index of the last applied command
}

var _ raft.FSM = (*tokenFSM)(nil)

func newTokenFSM(fatal func(error)) *tokenFSM {
	t := &tokenFSM{fatal: fatal}
	t.mu.changed = make(chan struct{})
	return t
}

// Apply implements raft.FSM. It returns an applyResult.
func (t *tokenFSM) Apply(l *raft.Log) any {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.failed != nil {
		return applyResult{Err: t.mu.failed}
	}
	var c casCommand
	if err := strictjson.Decode(l.Data, &c); err != nil {
		// A newer version wrote this entry. Skipping it would make this voter's token diverge.
		t.mu.failed = fmt.Errorf("token log entry %d: %w: %w", l.Index, failover.ErrVersion, err)
		t.fatal(t.mu.failed)
		return applyResult{Err: t.mu.failed}
	}
	t.mu.Index = l.Index
	defer t.wakeLocked()
	if c.Nonce != "" && c.Nonce == t.mu.Nonce {
		return applyResult{Record: t.mu.Record} // retried command
	}
	next, err := failover.Advance(t.mu.Record, c.Rev, c.Next)
	if err == nil {
		t.mu.Record, t.mu.Nonce = next, c.Nonce
	}
	return applyResult{Record: t.mu.Record, Err: err}
}

func (t *tokenFSM) wakeLocked() {
	close(t.mu.changed)
	t.mu.changed = make(chan struct{})
}

// current returns the state, and a channel that is closed at its next change.
func (t *tokenFSM) current() (tokenState, <-chan struct{}, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.tokenState, t.mu.changed, t.mu.failed
}

// reset clears the state before another log is applied.
func (t *tokenFSM) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.tokenState = tokenState{}
	t.wakeLocked()
}

// wake wakes all waiters when the store closes.
func (t *tokenFSM) wake() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wakeLocked()
}

// Snapshot implements raft.FSM.
func (t *tokenFSM) Snapshot() (raft.FSMSnapshot, error) {
	st, _, err := t.current()
	if err != nil {
		return nil, err
	}
	doc, err := json.Marshal(st)
	return tokenSnapshot(doc), err
}

// Restore implements raft.FSM.
func (t *tokenFSM) Restore(r io.ReadCloser) error {
	doc, err := io.ReadAll(io.LimitReader(r, maxSnapshot+1))
	if err := errors.Join(err, r.Close()); err != nil {
		return err
	}
	var st tokenState
	if err := strictjson.Decode(doc, &st); err != nil {
		return fmt.Errorf("token snapshot: %w: %w", failover.ErrVersion, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.tokenState = st
	t.wakeLocked()
	return nil
}

// tokenSnapshot is a tokenState in JSON.
type tokenSnapshot []byte

// Persist implements raft.FSMSnapshot.
func (s tokenSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (tokenSnapshot) Release() {}

// maxCommand is the maximum size of an encoded command in bytes.
const maxCommand = 256 << 10

func encodeCommand(c casCommand) ([]byte, error) {
	doc, err := json.Marshal(c)
	if err != nil || len(doc) > maxCommand {
		return nil, fmt.Errorf("token: %w: record of %d bytes: %w", failover.ErrInvalid, len(doc), err)
	}
	return doc, nil
}
