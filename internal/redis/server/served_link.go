package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
	"repld/wal"
)

// servedLink is the active's state for a link of forward.VersionOutcomes. It saves what
// Server.forwardedOutcome needs if an answer is lost.
type servedLink struct {
	forward.Identity
	fenced atomic.Bool

	// The request in progress. These fields belong to the goroutine that owns the session.
	number    uint64         // 0: no replies are saved
	parsed    int            // commands so far
	unsaved   []indexedReply // replies to no-op writes since the last write with an effect
	written   wal.LSN        // last record that the request wrote
	writtenFn func(wal.LSN)

	// These fields need a lock, because a blocked command runs on the goroutine that unblocks it.
	mu struct {
		sync.Mutex
		stamp wal.LSN
		used  bool // a reply may have been saved with stamp
	}
}

type indexedReply struct {
	index int
	reply []byte
}

// replyMargin is how much longer than Options.ForwardWait a saved reply is kept. It covers the
// time until a standby notices that an answer is lost.
const replyMargin = time.Minute

var errFenced = resp.Errorf("READONLY", "this link to the active is no longer valid")

func newServedLink(epoch wal.Epoch) *servedLink {
	l := &servedLink{Identity: forward.Identity{Epoch: epoch}}
	_, _ = rand.Read(l.ID[:]) // never fails
	l.writtenFn = func(lsn wal.LSN) { l.written = max(l.written, lsn) }
	return l
}

// beginRequest starts a request.
func (l *servedLink) beginRequest(r forward.Request) {
	l.number, l.parsed, l.unsaved, l.written = r.Number, 0, nil, 0
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.stamp, l.mu.used = r.Stamp, false
}

// savesReplies reports whether the replies of the request in progress are saved. l may be nil.
func (l *servedLink) savesReplies() bool { return l != nil && l.number != 0 }

// mayWrite reports whether the link may write in epoch. The caller holds the sequencer lock.
func (l *servedLink) mayWrite(epoch wal.Epoch) bool { return epoch == l.Epoch && !l.fenced.Load() }

// raiseStamp raises the request's stamp unless it has already been used, and reports whether it
// did.
func (l *servedLink) raiseStamp(to wal.LSN) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.used || to <= l.mu.stamp {
		return false
	}
	l.mu.stamp = to
	return true
}

func (l *servedLink) useStamp() wal.LSN {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.used = true
	return l.mu.stamp
}

// savedReplyName is the name under which the reply to a command of a request is saved.
func savedReplyName(id forward.LinkID, number uint64, index int) string {
	return fmt.Sprintf("%x.%x.%x", id[:], number, index)
}

// recordForwarded completes the record of a forwarded command: it saves the reply, if the request
// wants that. A write without effect may run again unless a later one has an effect, so its reply
// goes into the record of that later write. Polling an empty queue thus writes nothing.
func (s *Session) recordForwarded(t *kv.Txn, reply []byte, published bool) error {
	l, e := s.served, s.current
	t.OnAppend(l.writtenFn)
	blocked := len(reply) == 0
	if !l.savesReplies() || blocked || !e.cmd.Has(commands.Write) && e.cmd.Name != "exec" {
		return nil
	}
	if e.receipt || len(reply) > kv.MaxReplyBytes {
		reply = nil // a receipt is only known after the commit
	}
	if !t.Changed() && !published {
		l.unsaved = append(l.unsaved, indexedReply{e.index, bytes.Clone(reply)})
		return nil
	}
	stamp, keep := l.useStamp(), s.srv.opts.ForwardWait+replyMargin
	for _, r := range append(l.unsaved, indexedReply{e.index, reply}) {
		if err := t.SaveReply(savedReplyName(l.ID, l.number, r.index), r.reply, stamp, keep); err != nil {
			return err
		}
	}
	t.OnAppend(func(wal.LSN) { l.unsaved = nil })
	return nil
}
