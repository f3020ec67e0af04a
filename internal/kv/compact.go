package kv

import (
	"context"
	"errors"
	"sync"

	"repld/internal/base/turn"
)

// orders are the compactions that the state asks Pebble for, one at a time.
//
// An order cannot be taken back while Pebble works: Pebble (v2.1.7) would forget it, but not that it has chosen the compaction, and panic when that is permitted. And it may wait for ever, behind a
// compaction of Pebble's own for which the disk has no room. So it has a goroutine of its own, and nobody depends on its end.
type orders struct {
	open   turn.Mutex    // held while Pebble has one
	noRoom chan struct{} // capacity 1: a compaction has found none
	ctx    context.Context
	cancel context.CancelFunc // once no compaction is permitted any more
}

var errNoRoom = errors.New("not enough disk space for a compaction")

func newOrders() *orders {
	o := &orders{open: turn.New(), noRoom: make(chan struct{}, 1)}
	o.ctx, o.cancel = context.WithCancel(context.Background())
	return o
}

// cramped tells who waits that a compaction has found no room.
func (o *orders) cramped() {
	select {
	case o.noRoom <- struct{}{}:
	default:
	}
}

// end takes back the order that Pebble has, and waits until it has let go of it.
func (o *orders) end() {
	o.cancel()
	o.open.Lock()
}

// compact has the files of a span written anew while writes go on, and waits for that until ctx ends, the state fails, or the disk is found too full.
func (s *Store) compact(ctx context.Context, from, to []byte) error {
	select {
	case <-s.orders.noRoom: // of before
	default:
	}
	ended := make(chan error, 1)
	for open := s.orders.open; ; open = nil {
		select {
		case open <- struct{}{}:
			go func() {
				defer s.orders.open.Unlock()
				ended <- s.order(from, to)
			}()
		case err := <-ended:
			return err
		case <-s.orders.noRoom:
			return errNoRoom
		case <-s.health.dead:
			return s.health.err()
		case <-ctx.Done():
			return nil
		}
	}
}

// order asks Pebble. That ends the memtable if it has a key of the span, which must not happen within a commit: see flush. So commits wait until Pebble has looked, which is before it
// asks whether its context has ended.
func (s *Store) order(from, to []byte) error {
	if err := s.lockApply(); err != nil {
		return err
	}
	looked := sync.OnceFunc(s.apply.Unlock)
	defer looked()
	if err := s.settleLocked(); err != nil {
		return err
	}
	return s.db.Compact(telling{s.orders.ctx, looked}, from, to, false)
}

// telling is a context that tells when it is asked.
type telling struct {
	context.Context
	asked func()
}

// Done implements context.Context.
func (c telling) Done() <-chan struct{} {
	c.asked()
	return c.Context.Done()
}
