package membudget

import (
	"maps"
	"slices"
	"time"
)

const (
	// minEvicted is the least input and output for which an account is evicted.
	minEvicted = 32 << 10
	// maxStall is how long a consumer may stall under pressure before it can be evicted.
	maxStall = 5 * turnLength
)

// candidate is what decides whether an account is evicted.
type candidate struct {
	account *Account
	held    int64 // input and output
	pushed  int64 // see [Account.SetPushed]
	stalled time.Duration
}

// chooseVictim returns the largest candidate that may be evicted, if there is one.
//
// An eviction loses replies, which may have the only copy of a popped element. A consumer that has
// not stalled is therefore left to backpressure. The exception is a backlog of push messages, which
// nothing else keeps from growing.
func chooseVictim(candidates []candidate) (victim candidate, ok bool) {
	for _, c := range candidates {
		flooded := c.pushed > c.held/4 // buffers are larger than their contents
		if (flooded || c.stalled >= maxStall) && c.held > victim.held {
			victim = c
		}
	}
	return victim, victim.held > 0
}

// stalls says for how long accounts have stalled. It is used only right after it was measured,
// because a consumer may resume at any time.
type stalls map[*Account]time.Duration

// measureStalls asks the large accounts whether they have stalled during the last tick. It does so
// without the lock, which consumers take while they hold their own.
func (b *Budget) measureStalls(before stalls) stalls {
	b.mu.Lock()
	large := slices.Collect(maps.Keys(b.mu.large))
	b.mu.Unlock()
	now := stalls{}
	for _, a := range large {
		if a.consumer.Stalled() {
			now[a] = before[a] + turnLength
		}
	}
	return now
}

func (b *Budget) victimLocked(s stalls) (candidate, bool) {
	candidates := b.mu.candidates[:0]
	for a := range b.mu.large {
		candidates = append(candidates, candidate{account: a, held: a.buffers(), pushed: a.pushed.Load(), stalled: s[a]})
	}
	b.mu.candidates = candidates
	defer clear(candidates)
	return chooseVictim(candidates)
}

// evictLocked evicts accounts until at most target bytes will be used when they have closed, or
// until no victim is left. s may be nil.
func (b *Budget) evictLocked(target int64, s stalls) {
	for b.mu.used-b.mu.leaving > target {
		v, ok := b.victimLocked(s)
		if !ok {
			return
		}
		delete(b.mu.large, v.account)
		v.account.evicted.Store(true)
		b.mu.leaving += v.held
		b.mu.evictions++
		go v.account.consumer.Evict(v.held)
	}
}
