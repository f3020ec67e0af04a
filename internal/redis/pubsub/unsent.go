package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/wal"
)

// This file finds the messages that were committed with a write, and that a node has not received
// before their active failed. The record of such a write names their channels.

const (
	// maxNotedBytes limits the names of channels in one record.
	maxNotedBytes = 256 << 10
	// maxUnsentBytes limits the names that [Unsent] keeps, and maxSearchedBytes the log that it
	// reads in one tenure (R27). A standby that polls is about a second behind.
	maxUnsentBytes   = 8 << 20
	maxSearchedBytes = 256 << 20
	firstSearchStep  = 64
	// What a name and a record count beyond their bytes.
	nameOverhead   = 8
	recordOverhead = 16
)

var (
	errTooMany = errors.New("too many channels")
	errTooOld  = errors.New("the messages are older than this user may read")
)

// noteChannels names the channels of messages in the record of t, unless r has done so.
func (r *Record) noteChannels(t *kv.Txn, messages []*Message) {
	for _, m := range messages {
		known := len(r.noted.list)
		switch {
		case r.noted.bytes > maxNotedBytes:
			return
		case !r.noted.add(Topic{m.Kind, string(m.Channel)}, maxNotedBytes):
			t.MarkPublishedAnywhere()
		case len(r.noted.list) > known:
			t.MarkPublished(layout.Channel{Name: string(m.Channel), Shard: m.Kind == Shard})
		}
	}
}

// Unsent finds the channels on which former actives have published. It reads the log backwards from
// the start of the current epoch, and no part twice, however many standbys and agents ask. Its zero
// value is ready, and it is safe for concurrent use.
type Unsent struct {
	mu    sync.Mutex
	epoch wal.Epoch
	index unsentIndex
}

// unsentIndex has the channels of the records of former epochs that follow an LSN.
type unsentIndex struct {
	after     wal.LSN
	last      map[Topic]wal.LSN // the last record that names each channel
	unnamed   wal.LSN           // the last record that has published on any channel, or 0
	nameBytes int
	logBytes  int
	step      wal.LSN // the number of records that the next extension reads
	full      error   // why it cannot be extended
}

// After returns the channels on which the records after an LSN have published, as far as they are
// from an epoch before current. After an error, that may be any channel. It fails if a name was
// last used before since, whatever the caller subscribes to, so that no pattern can probe for it.
func (u *Unsent) After(
	ctx context.Context, log *wal.Log, after wal.LSN, current wal.Epoch, since time.Time,
) ([]Topic, error) {
	for {
		if list, done, err := u.lookUpOrExtend(ctx, log, after, current, since); done || err != nil {
			return list, err
		}
	}
}

// lookUpOrExtend takes one step, so that a long search does not delay those that have their answer.
func (u *Unsent) lookUpOrExtend(
	ctx context.Context, log *wal.Log, after wal.LSN, current wal.Epoch, since time.Time,
) (list []Topic, done bool, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	x := &u.index
	if u.epoch != current {
		end, err := endOfFormerEpochs(log, current)
		if err != nil {
			return nil, false, err
		}
		u.epoch, *x = current, unsentIndex{after: end, last: map[Topic]wal.LSN{}, step: firstSearchStep}
	}
	switch {
	case after < x.unnamed:
		return nil, false, errTooMany
	case after < x.after && x.full != nil:
		return nil, false, x.full
	case after < x.after:
		return nil, false, x.extend(ctx, log, max(after, x.after-min(x.step, x.after)))
	}
	for topic, lsn := range x.last {
		if lsn > after {
			list = append(list, topic)
		}
	}
	slices.SortFunc(list, func(a, b Topic) int {
		return cmp.Or(cmp.Compare(x.last[a], x.last[b]), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	if len(list) > 0 && !since.IsZero() {
		if oldest, err := log.TimeOf(x.last[list[0]]); err != nil || oldest.Before(since) {
			return nil, false, cmp.Or(err, errTooOld)
		}
	}
	return list, true, nil
}

// endOfFormerEpochs returns the last LSN that was written before the epoch current, or 0.
func endOfFormerEpochs(log *wal.Log, current wal.Epoch) (wal.LSN, error) {
	history, err := log.Epochs()
	if err != nil || history.End.Epoch < current {
		return history.End.LSN, err
	}
	for _, b := range history.List {
		if b.First.Epoch >= current {
			return b.After.LSN, nil
		}
	}
	return 0, nil
}

// extend adds the records after an LSN that the index does not have yet.
func (x *unsentIndex) extend(ctx context.Context, log *wal.Log, after wal.LSN) error {
	start, err := log.PositionAt(after)
	if err != nil {
		return err
	}
	reader, err := log.NewReader(start.LSN)
	if err != nil {
		return err
	}
	defer reader.Close()
	var buf []byte
	for read := start.LSN; read < x.after; {
		frame, err := reader.TryNext()
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		if frame == nil {
			return fmt.Errorf("the log ends before LSN %d", x.after)
		}
		read = frame.Last()
		err = frame.EachIn(&buf, func(r wal.Record) error {
			if r.LSN <= after || r.LSN > x.after {
				return nil
			}
			return x.add(r)
		})
		if err != nil {
			return err
		}
	}
	x.step = max(x.step, 2*(x.after-after))
	x.after = after
	return nil
}

// add adds the channels that r names.
func (x *unsentIndex) add(r wal.Record) error {
	channels, complete, err := layout.ReadChannels(r)
	if err != nil {
		return err
	}
	if !complete {
		x.unnamed = max(x.unnamed, r.LSN)
	}
	for _, c := range channels {
		topic := Topic{Channel, c.Name}
		if c.Shard {
			topic.Kind = Shard
		}
		if x.last[topic] == 0 {
			x.nameBytes += len(c.Name) + nameOverhead
		}
		x.last[topic] = max(x.last[topic], r.LSN)
	}
	switch x.logBytes += len(r.Payload) + recordOverhead; {
	case x.nameBytes > maxUnsentBytes:
		x.full = errTooMany
	case x.logBytes > maxSearchedBytes:
		x.full = fmt.Errorf("the search would read more than %d MiB of log", maxSearchedBytes>>20)
	}
	return x.full
}

// topicSet is a list of distinct topics.
type topicSet struct {
	list  []Topic
	seen  map[Topic]bool
	bytes int
}

// add adds t, and reports whether the set is still within limit bytes.
func (s *topicSet) add(t Topic, limit int) bool {
	if !s.seen[t] {
		if s.seen == nil {
			s.seen = map[Topic]bool{}
		}
		s.seen[t] = true
		s.list = append(s.list, t)
		s.bytes += len(t.Name) + nameOverhead
	}
	return s.bytes <= limit
}

// DropSubscribersOf is like [Hub.DropSubscribers] for those who receive one of the channels, also
// through a pattern.
func (h *Hub) DropSubscribersOf(channels []Topic) int {
	named := map[Topic]bool{}
	for _, c := range channels {
		named[c] = true
	}
	return h.Drop(func(t Topic) bool {
		matches := func(c Topic) bool { return c.Kind == Channel && matchesPattern(t.Name, []byte(c.Name)) }
		return named[t] || (t.Kind == Pattern && slices.ContainsFunc(channels, matches))
	})
}
