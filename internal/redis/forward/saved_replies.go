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
	// MaxSavedReads limits the replies to the reads of one request, which are copied into the log
	// only because a write follows them. Copying so much costs far less than another commit.
	MaxSavedReads = 32 << 10
	// replyMargin is how much longer than the standby's wait for an active a saved reply is kept.
	// It covers the time until the standby notices that an answer is lost.
	replyMargin = time.Minute
	// BlockedReplyKeep is the least time for which the reply to a blocking command is kept, unless
	// its link saves another. It may be the only copy of a job, and its worker waits without a
	// limit.
	BlockedReplyKeep = 5 * time.Minute
	// ProgressInterval is how often a blocked request gets a new stamp. If it kept its first stamp,
	// the expiry of other requests' replies would make its outcome unknown once it had blocked for
	// replyMargin.
	ProgressInterval = replyMargin / 6
)

// servedRequest is the state of the request that a [ServedLink] is executing.
type servedRequest struct {
	// These fields belong to the goroutine that owns the link's session.
	number    uint64         // 0: no replies are saved
	commands  int            // in all
	parsed    int            // commands so far
	unsaved   []indexedReply // the replies since the last write with an effect
	readBytes int            // of the replies to all reads so far
	dropped   bool           // a reply was too large for unsaved
	divided   bool           // see [ServedLink.DivideBeforeWrite]
	written   wal.LSN        // last record that the request wrote
	onAppend  func(wal.LSN)  // raises written; created once, so that a write does not allocate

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
	q.number, q.commands = r.Number, r.Commands
	q.parsed, q.readBytes, q.written = 0, 0, 0
	q.unsaved, q.dropped, q.divided = nil, false, false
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

// NoteWrite keeps the reply to a write without effect. That may run again unless a later one has an
// effect, so its reply goes into the record of that later write. Polling an empty queue thus writes
// nothing.
func (l *ServedLink) NoteWrite(index int, reply []byte) {
	q := &l.request
	if len(reply) > kv.MaxReplyBytes {
		q.dropped = true
	} else if index < q.commands-1 {
		q.unsaved = append(q.unsaved, indexedReply{index, bytes.Clone(reply)})
	}
}

// NoteRead is like [ServedLink.NoteWrite] for a read, which must not run again after a later write
// either. complete is false if reply is only the beginning of a long one.
func (l *ServedLink) NoteRead(index int, reply []byte, complete bool) {
	q := &l.request
	if q.readBytes += len(reply); complete && q.readBytes <= MaxSavedReads {
		l.NoteWrite(index, reply)
	} else {
		q.dropped = true
	}
}

// DivideBeforeWrite is called before a write, and reports whether the answer must end there. The
// standby thus has each reply that is too large to save before a later write runs.
func (l *ServedLink) DivideBeforeWrite() bool {
	l.request.divided = l.request.dropped
	return l.request.divided
}

// Divided returns the last result of [ServedLink.DivideBeforeWrite] for the request in progress.
func (l *ServedLink) Divided() bool { return l.request.divided }

// KeepLonger makes the link keep the first reply of each request for [BlockedReplyKeep], from now
// on. Going back for other commands would move the slot in the expiry index at each change.
func (l *ServedLink) KeepLonger() { l.keepsLonger = true }

// SaveReply saves the reply to a write that has changed the state or published a message, and those
// that were noted before it. t is the transaction of that write, and the standby waits up to wait
// for an active. reply is nil if it cannot be saved.
func (l *ServedLink) SaveReply(t *kv.Txn, index int, reply []byte, wait time.Duration) error {
	q := &l.request
	if len(reply) > MaxSavedReply {
		reply = nil
	}
	stamp := q.useStamp()
	save := func(index int, reply []byte) error {
		id := kv.ReplyID{Link: l.Identity.ID, Request: q.number, Index: index}
		keep := wait + replyMargin
		if l.keepsLonger && index == 0 {
			keep = max(keep, BlockedReplyKeep)
		}
		return t.SaveReply(id, reply, stamp, keep)
	}
	for _, r := range q.unsaved {
		if err := save(r.index, r.reply); err != nil {
			return err
		}
	}
	if len(q.unsaved) > 0 {
		t.OnAppend(func(wal.LSN) { q.unsaved = nil })
	}
	return save(index, reply)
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
