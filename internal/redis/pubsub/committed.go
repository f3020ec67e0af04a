package pubsub

import (
	"slices"
	"sync/atomic"

	"repld/internal/kv"
	"repld/wal"
)

// This file publishes the messages of a write when its record is applied. They thus leave in the
// order of the log, and one LSN says which of them a standby has received.

// records holds the messages of the active's records that are not applied yet.
type records struct {
	applied atomic.Uint64 // a wal.LSN
	waiting atomic.Bool   // queue is not empty

	open *Record // of the record that is being evaluated; guarded by the sequencer lock

	// Guarded by the Hub's lock.
	queue       []*Record // in the order of the log
	steppedDown bool
	lastSent    wal.LSN // when the node stepped down
}

// Record is the messages that wait for one record of the log.
type Record struct {
	hub      *Hub
	messages []*Message
	after    wal.LSN // is before the record
	lsn      wal.LSN // 0 for a record that has changed nothing
	appended bool
	noted    topicSet
}

// PublishWith publishes messages when the record of t is applied, and names their channels in it.
// The caller holds the sequencer lock.
func (h *Hub) PublishWith(t *kv.Txn, messages []*Message) {
	q := &h.records
	if q.open == nil {
		r := h.BeginRecord(nil)
		q.open = r
		t.OnAppend(r.Appended)
		t.OnEnd(func() {
			q.open = nil
			r.Abort()
		})
	}
	q.open.messages = append(q.open.messages, messages...) // nobody reads them before the append
	q.open.noteChannels(t, messages)
}

// BeginRecord queues messages for the record that the caller is about to append. One of
// [Record.Appended] and [Record.Abort] must follow before the next record. Queueing them only
// afterwards would be too late, because the record may be applied at any time from its append on.
func (h *Hub) BeginRecord(messages []*Message) *Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	q := &h.records
	r := &Record{hub: h, messages: messages, after: wal.LSN(q.applied.Load())}
	if !q.steppedDown { // otherwise the next active may give its LSN to another record
		q.queue = append(q.queue, r)
		q.waiting.Store(true)
	}
	return r
}

// Appended says that the record has been appended to the log at lsn. 0 means that it has changed
// nothing, so that its messages only follow those of earlier records.
func (r *Record) Appended(lsn wal.LSN) {
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	r.lsn, r.appended = lsn, true
	r.after = max(lsn, 1) - 1
	r.hub.publishAppliedLocked()
}

// Abort drops the messages of a record, unless it was appended.
func (r *Record) Abort() {
	if r.appended { // only the caller sets that
		return
	}
	r.hub.mu.Lock()
	defer r.hub.mu.Unlock()
	q := &r.hub.records
	q.queue = slices.DeleteFunc(q.queue, func(other *Record) bool { return other == r })
	r.hub.publishAppliedLocked()
}

// Applied publishes the messages of the records up to lsn. It takes no lock if there are none.
func (h *Hub) Applied(lsn wal.LSN) {
	h.records.applied.Store(uint64(lsn))
	if h.records.waiting.Load() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.publishAppliedLocked()
	}
}

func (h *Hub) publishAppliedLocked() {
	q := &h.records
	for len(q.queue) > 0 {
		r := q.queue[0]
		if !r.appended || r.lsn > wal.LSN(q.applied.Load()) {
			return
		}
		for _, m := range r.messages {
			h.publishLocked(m)
		}
		q.queue[0], q.queue = nil, q.queue[1:]
	}
	q.waiting.Store(false)
}

// SteppedDown drops the messages of the records that are not applied, because those may never be.
// [Hub.SentUpTo] stays before them until [Hub.Opened].
func (h *Hub) SteppedDown() {
	h.mu.Lock()
	defer h.mu.Unlock()
	q := &h.records
	q.lastSent = q.sentUpTo()
	q.queue, q.steppedDown = nil, true
	for _, s := range h.mu.selections {
		s.wakeLocked()
	}
}

// Opened is called before this node accepts writes. It begins a new backlog.
func (h *Hub) Opened() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.records.steppedDown = false
	h.mu.recent.restart()
	for _, s := range h.mu.selections {
		s.endLocked()
	}
}

// SentUpTo returns an LSN up to which this node has published the messages of its own records.
func (h *Hub) SentUpTo() wal.LSN {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.records.sentUpTo()
}

func (q *records) sentUpTo() wal.LSN {
	applied := wal.LSN(q.applied.Load())
	switch {
	case q.steppedDown:
		return q.lastSent
	case len(q.queue) > 0:
		return min(applied, q.queue[0].after)
	}
	return applied
}
