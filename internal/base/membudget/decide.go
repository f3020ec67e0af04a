package membudget

import (
	"cmp"
	"slices"
	"time"
)

// This file has the whole policy for memory that is short. It takes no lock and reads no clock, and
// an *Account is only an identity here.

const (
	// tickInterval is the step in which waits and stalls are measured.
	tickInterval = time.Second
	// turnLength is how long the queue may stall for the sake of a turn or of later needs.
	turnLength = 2 * tickInterval
	// patience is how long a claim waits before holders are evicted, and maxWait before it ends.
	patience = 5 * tickInterval
	maxWait  = 3 * patience
	// maxStall is how long a consumer may stall under pressure before it can be evicted.
	maxStall = 5 * tickInterval
	// minEvicted is the least input and output for which an account is evicted.
	minEvicted = 32 << 10
)

// Marks, in eighths of the working memory that the connections leave.
const (
	pressureMark = 4
	scarceMark   = 6
	grantMark    = 7
	evictionMark = 8
)

// totals describe the working memory.
type totals struct {
	working, connections int64
	used, input          int64
	leaving              int64    // input and output of evicted accounts
	lent                 int64    // to small charges under pressure
	turn                 *Account // may grow under pressure; nil if none does
	forwarding           bool     // a large request waits for another node
}

// claim is the wish of a charge to grow.
type claim struct {
	account   *Account
	has, more int64 // of the charge
	later     int64 // see [Need.Later]
	answer    bool  // see [Need.Answer]
	forwarded bool  // see [Need.Forwarded]
	request   bool  // the charge is input, so the node does not read from the client meanwhile
	held      int64 // input, output and records of the account
	input     int64 // the part of that which it cannot free while it waits
	waited    time.Duration
	left      bool // its client has left
}

// holder is an account that an eviction could make free its memory.
type holder struct {
	account *Account
	held    int64         // input and output
	pushed  int64         // see [Account.SetPushed]
	ahead   bool          // see [Account.SetAhead]
	stalled time.Duration // not counting the time in which its request has waited
}

// snapshot is all that [decide] knows.
type snapshot struct {
	totals
	waiters []claim // oldest first
	holders []holder
	still   time.Duration // since the first in line was answered, or an exception was made
}

// verdict is what happens to a claim.
type verdict uint8

const (
	wait verdict = iota
	dismiss
	refuse
	refuseOversized
	// The rest grant the memory.
	grant
	grantLoan
	grantTurn
	grantException // also takes the turn, even from another account
)

// decision is the result of [decide].
type decision struct {
	verdicts []verdict // one for each waiter
	victims  []holder
}

// decide says which waiters are granted or refused, and which holders are evicted (R29):
//
//   - Nothing is granted to a client that has left, or beyond the working memory.
//   - If the waiters could not proceed even after all others had freed their memory, one of them is
//     granted or refused now.
//   - No claim waits for longer than maxWait.
//   - A client that reads, or whose request waits, is evicted only for a backlog of push messages,
//     or if its long pipeline would otherwise get a smaller client refused.
func decide(s snapshot) decision {
	verdicts := make([]verdict, len(s.waiters))
	for _, first := range []bool{true, false} {
		for i := range s.waiters {
			if c := &s.waiters[i]; c.freesRequest() == first {
				verdicts[i] = s.judge(c)
				s.add(c, verdicts[i])
			}
		}
	}
	s.unblock(verdicts)
	return decision{verdicts, s.chooseVictims(verdicts)}
}

// freesRequest reports whether c completes a command that holds a large request. Such claims go
// first.
func (c *claim) freesRequest() bool { return !c.request && c.input >= minEvicted }

// mark returns the use of the working memory at which a mark is reached.
func (t *totals) mark(eighths int64) int64 {
	return t.connections + max(t.working-t.connections, t.working/4)/8*eighths
}

func (t *totals) fits(more, eighths int64) bool { return t.used+more <= t.mark(eighths) }

// fitsInPlaceOf reports whether c fits if the last eighth makes up for input that cannot be freed
// before c is granted. input includes that of c, for which nothing makes up.
func (t *totals) fitsInPlaceOf(c *claim, input int64) bool {
	return t.fits(c.more, evictionMark) && t.fits(c.more-(input-c.input), grantMark)
}

// judge applies the rules that concern one waiter alone.
func (t *totals) judge(c *claim) verdict {
	if c.left {
		return dismiss
	}
	switch v := t.admit(c); {
	case v != wait:
		return v
	case t.connections+c.held+c.more > t.mark(grantMark):
		return refuseOversized
	case c.waited < maxWait:
		return wait
	case t.fits(c.more, grantMark):
		return grant
	}
	return refuse
}

// admit grants a claim that needs no exception, and returns wait for any other.
func (t *totals) admit(c *claim) verdict {
	// Small charges share this without the turn, so that a pipeline does not wait for every large
	// transfer ahead of it.
	loans := t.working / 16
	switch {
	case !t.fits(c.more, grantMark):
		if c.answer && t.turn == nil && t.fitsInPlaceOf(c, t.input) {
			return grantTurn
		}
		return wait
	case t.turn == c.account:
		return grant
	case !t.canComplete(c):
		return wait
	case c.forwarded && t.forwarding && t.connections+t.input+c.more > t.mark(pressureMark):
		return wait
	case t.fits(c.more, pressureMark):
		return grant
	case c.has+c.more <= loans/8 && t.lent < loans:
		return grantLoan
	case t.turn == nil:
		return grantTurn
	}
	return wait
}

// canComplete reports whether c would get what it needs later even if no other input were freed.
// The request that was admitted last can then always complete, and after it the one before. An
// eighth of other input is always allowed, because [snapshot.unblock] can make up for that.
func (t *totals) canComplete(c *claim) bool {
	return c.later == 0 || t.connections+t.input+c.more+c.later <= t.mark(grantMark) || t.connections+t.input-c.input <= t.mark(1)
}

// add records the effect of a verdict.
func (t *totals) add(c *claim, v verdict) {
	if v < grant {
		return
	}
	t.used += c.more
	if c.request {
		t.input += c.more
	}
	switch v {
	case grantLoan:
		t.lent += c.more
	case grantTurn, grantException:
		t.turn = c.account
	default:
	}
}

// unblock answers one more waiter if the waiters block each other, or if the queue stalls. It
// may grant the last eighth in place of what other waiters hold. If even that cannot help any of
// them, it refuses the one that holds the most.
func (s *snapshot) unblock(verdicts []verdict) {
	alone := totals{working: s.working, connections: s.connections} // once all others are done
	largest := -1
	for i := range s.waiters {
		if c := &s.waiters[i]; verdicts[i] == wait {
			alone.input += c.input
			if largest < 0 || c.input >= s.waiters[largest].input {
				largest = i
			}
		}
	}
	alone.used = alone.connections + alone.input
	find := func(match func(*claim) bool) int {
		for i := range s.waiters {
			if verdicts[i] == wait && match(&s.waiters[i]) {
				return i
			}
		}
		return -1
	}
	deadlocked := largest >= 0 && find(func(c *claim) bool { return alone.admit(c) != wait }) < 0
	if deadlocked && find(func(c *claim) bool { return alone.fits(c.more, evictionMark) }) < 0 {
		verdicts[largest] = refuse
		return
	}
	if s.still < turnLength && (!deadlocked || s.turn != nil) {
		return
	}
	fits := func(c *claim) bool { return s.fitsInPlaceOf(c, alone.input) }
	i := find(func(c *claim) bool { return c.freesRequest() && fits(c) })
	if i < 0 {
		i = find(fits)
	}
	if i >= 0 {
		verdicts[i] = grantException
		s.add(&s.waiters[i], grantException)
	}
}

// chooseVictims returns the largest holders that may be evicted, as many as it takes to get back
// within the working memory, or to serve a waiter whose patience has ended.
//
// An eviction loses replies, which may have the only copy of a popped element. A consumer that has
// not stalled is therefore left to backpressure. The exceptions are a backlog of push messages,
// which nothing else keeps from growing, and [snapshot.starvesWaiter].
func (s *snapshot) chooseVictims(verdicts []verdict) []holder {
	var victims []holder
	for _, h := range s.holders {
		flooded := h.pushed > h.held/4 // buffers are larger than their contents
		if flooded || h.stalled >= maxStall || s.starvesWaiter(h, verdicts) {
			victims = append(victims, h)
		}
	}
	if len(victims) == 0 {
		return nil
	}
	slices.SortStableFunc(victims, func(a, b holder) int { return cmp.Compare(b.held, a.held) })
	target := s.mark(evictionMark)
	for i, c := range s.waiters {
		// Nobody is evicted for a waiter that would itself be the largest.
		modest := c.held+c.more < max(victims[0].held, s.working/16)
		if verdicts[i] == wait && c.waited >= patience && modest && !s.fits(c.more, grantMark) {
			target = min(s.mark(grantMark)-c.more, s.mark(scarceMark))
			break
		}
	}
	n := 0
	for used := s.used - s.leaving; used > target && n < len(victims); n++ {
		used -= victims[n].held
	}
	return victims[:n]
}

// starvesWaiter reports whether h has taken much memory ahead of backpressure, and returns it too
// slowly for a smaller client whose wait is about to fail.
func (s *snapshot) starvesWaiter(h holder, verdicts []verdict) bool {
	if !h.ahead || h.held < s.working/8 {
		return false
	}
	for i, c := range s.waiters {
		starves := verdicts[i] == wait && c.waited >= 2*patience && !s.fits(c.more, grantMark)
		if starves && c.held+c.more < h.held {
			return true
		}
	}
	return false
}
