package main

import (
	"context"
	"encoding/json"
	"errors"
	"sync"

	"repld/failover"
	"repld/replicate"
	"repld/wal"
)

// term is one epoch in which the node writes.
type term struct {
	epoch  wal.Epoch
	writer *wal.Writer

	mu   sync.Mutex
	rule *replicate.CommitRule
}

func (t *term) hasCommitted(lsn wal.LSN) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rule.Committed() >= lsn
}

// add returns once the word is on both disks.
func (n *node) add(ctx context.Context, word string) error {
	t := n.term.Load()
	if t == nil || !n.serving.Load() || t.epoch != n.fence.Epoch() {
		return failover.ErrFenced
	}
	_, err := n.commit(ctx, t, wal.KindEffects, []byte(word))
	return err
}

func (n *node) commit(ctx context.Context, t *term, kind wal.Kind, data []byte) (wal.LSN, error) {
	lsn, err := t.writer.Append(kind, data)
	if err != nil {
		return 0, err
	}
	err = await(ctx, func() bool { return t.hasCommitted(lsn) || n.term.Load() != t })
	if !t.hasCommitted(lsn) {
		return 0, errors.Join(errors.New("the outcome of the write is unknown"), err)
	}
	return lsn, nil
}

// updateRule tells the commit rule what is durable where, and publishes the result.
func (n *node) updateRule(update func(*replicate.CommitRule)) {
	if t := n.term.Load(); t != nil {
		t.mu.Lock()
		update(t.rule)
		n.state.commit(t.rule.Committed())
		t.mu.Unlock()
		n.sender.CommittedChanged()
	}
}

func (n *node) senderOptions() replicate.SenderOptions {
	return replicate.SenderOptions{
		Group: group, Node: n.name, Log: n.log, Fence: n.fence, Committed: n.state.committedLSN,
		MayServe: func(purpose replicate.StreamPurpose) error {
			if purpose == replicate.Follow && n.term.Load() == nil {
				return failover.ErrFenced
			}
			return nil
		},
		OnAck: func(standby string, ack replicate.Ack) {
			if ack.Counts {
				n.updateRule(func(r *replicate.CommitRule) {
					r.Acked(standby, ack.Durable, ack.Sync)
				})
			}
		},
		OnRegress: func(standby string, _ replicate.AckRetraction) {
			n.updateRule(func(r *replicate.CommitRule) { r.Forget(standby) })
		},
		OnStale: func(epoch wal.Epoch, holder string) {
			go n.observe(epoch, holder) // the callback must not wait for the disk
		},
	}
}

// observe persists a newer epoch, upon which the runner steps down.
func (n *node) observe(epoch wal.Epoch, holder string) {
	if err := n.fence.Observe(epoch, holder, wal.SyncSet{}); errors.Is(err, failover.ErrFailed) {
		n.runner.Failed(err)
	}
}

func (n *node) StartEpoch(ctx context.Context, start wal.EpochStart) (wal.LSN, error) {
	record, err := json.Marshal(start)
	if err != nil {
		return 0, err
	}
	t := &term{epoch: start.Epoch}
	t.rule = replicate.NewCommitRule(n.name, start.Sync, n.state.committedLSN(), n.log.End().LSN+1)
	t.writer, err = n.log.NewWriter(wal.WriterOptions{
		Epoch: start.Epoch, Committed: n.state.committedLSN, OnError: n.runner.Failed,
		OnDurable: func(end wal.Position) {
			n.updateRule(func(r *replicate.CommitRule) { r.Durable(end.LSN) })
		},
	})
	if err != nil {
		return 0, err
	}
	n.sender.SetSync(start.Sync)
	n.term.Store(t)
	return n.commit(ctx, t, wal.KindEpochStart, record)
}

func (n *node) StopWriter(context.Context) error {
	t := n.term.Swap(nil)
	if t == nil {
		return nil
	}
	n.sender.DropAll("no longer active")
	return t.writer.Close()
}

func (n *node) Replay(context.Context, func(string)) error { return nil } // each read does it
func (n *node) OpenClients(wal.Epoch)                      { n.serving.Store(true) }
func (n *node) CloseClients(string)                        { n.serving.Store(false) }

// Only [failover.Runner.Switchover] needs the remaining methods.

func (n *node) PauseWrites()  {}
func (n *node) ResumeWrites() {}

func (n *node) Drain(context.Context, string) (wal.Position, error) {
	return wal.Position{}, errors.ErrUnsupported
}

func (n *node) HandOver(context.Context, string, wal.Position, string) (wal.Epoch, error) {
	return 0, errors.ErrUnsupported
}
