package forward

import (
	"bytes"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/wal"
)

const (
	// MaxSavedReply is the length above which a reply is not saved. It is small, because its copies
	// take their memory without waiting for it.
	MaxSavedReply = 8 << 20
	// replyMargin is how much longer than the standby's wait for an active a saved reply is kept.
	// It covers the time until the standby notices that an answer is lost.
	replyMargin = time.Minute
	// ProgressInterval is how often a blocked request gets a new stamp. If it kept its first stamp,
	// the expiry of other requests' replies would make its outcome unknown once it had blocked for
	// replyMargin.
	ProgressInterval = replyMargin / 6
)

// servedRequest is the state of the request that a [ServedLink] is executing.
type servedRequest struct {
	// These fields belong to the goroutine that owns the link's session.
	number   uint64         // 0: no replies are saved
	parsed   int            // commands so far
	unsaved  []indexedReply // replies to no-op writes since the last write with an effect
	written  wal.LSN        // last record that the request wrote
	onAppend func(wal.LSN)  // raises written; created once, so that a write does not allocate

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

func (q *servedRequest) begin(r Request) {
	q.number, q.parsed, q.unsaved, q.written = r.Number, 0, nil, 0
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.stamp, q.mu.used = r.Stamp, false
}

// raiseStamp raises the stamp unless it has already been used, and reports whether it did.
func (q *servedRequest) raiseStamp(to wal.LSN) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.used || to <= q.mu.stamp {
		return false
	}
	q.mu.stamp = to
	return true
}

func (q *servedRequest) useStamp() wal.LSN {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.used = true
	return q.mu.stamp
}

// NextIndex returns the position in its request of the next command that is parsed.
func (l *ServedLink) NextIndex() int {
	l.request.parsed++
	return l.request.parsed - 1
}

// SavesReplies reports whether the replies of the request in progress are saved. l may be nil.
func (l *ServedLink) SavesReplies() bool { return l != nil && l.request.number != 0 }

// NoteRecord makes the answer name the record of t, if that is appended.
func (l *ServedLink) NoteRecord(t *kv.Txn) { t.OnAppend(l.request.onAppend) }

// ForgetRecords makes the answer name no record. After an unknown outcome, the next active may give
// its LSN to another record.
func (l *ServedLink) ForgetRecords() { l.request.written = 0 }

// SendProgress gives a blocked request the committed LSN as its new stamp. It may be called while
// the sequencer owns the session. After an error, no answer may follow.
func (l *ServedLink) SendProgress(committed wal.LSN) error {
	if !l.request.raiseStamp(committed) {
		return nil
	}
	_, err := l.w.Write(encodeProgress(committed))
	return err
}

// ExecutedWrite is a write command whose reply is to be saved.
type ExecutedWrite struct {
	Index     int    // position in its request
	Reply     []byte // nil if it cannot be saved
	HasEffect bool   // it changed the state or published a message
}

// SaveReply saves the reply to w in t, the transaction of w, for a standby that waits up to wait
// for an active. A write without effect may run again unless a later one has an effect, so its
// reply goes into the record of that later write. Polling an empty queue thus writes nothing.
func (l *ServedLink) SaveReply(t *kv.Txn, w ExecutedWrite, wait time.Duration) error {
	q := &l.request
	if len(w.Reply) > MaxSavedReply || (!w.HasEffect && len(w.Reply) > kv.MaxReplyBytes) {
		w.Reply = nil
	}
	if !w.HasEffect {
		q.unsaved = append(q.unsaved, indexedReply{w.Index, bytes.Clone(w.Reply)})
		return nil
	}
	stamp := q.useStamp()
	for _, r := range append(q.unsaved, indexedReply{w.Index, w.Reply}) {
		id := kv.ReplyID{Link: l.Identity.ID, Request: q.number, Index: r.index}
		if err := t.SaveReply(id, r.reply, stamp, wait+replyMargin); err != nil {
			return err
		}
	}
	if len(q.unsaved) > 0 {
		t.OnAppend(func(wal.LSN) { q.unsaved = nil })
	}
	return nil
}

// SavedReplies computes [Outcome.Replies]. continuous is the result of [EpochChain.Connects].
func SavedReplies(t *kv.Txn, q OutcomeQuery, continuous bool) ([][]byte, error) {
	replies, executed := make([][]byte, q.Count), 0
	for i := range replies {
		id := kv.ReplyID{Link: q.Link.ID, Request: q.Number, Index: q.First + i}
		reply, ok, err := t.SavedReply(id)
		if err != nil {
			return nil, err
		}
		if ok {
			replies[i], executed = reply, i+1
		}
	}
	kept, err := t.RepliesKeptSince(q.Stamp)
	if err != nil || !kept || !continuous {
		return replies, err // a missing reply proves nothing
	}
	return replies[:executed], nil
}
