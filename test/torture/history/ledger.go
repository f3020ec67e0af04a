package history

import (
	"errors"
	"fmt"
	"strings"
	"sync"
)

// Ledger records keys that are each written once, and the outcome of each write. It is safe for
// concurrent use.
type Ledger struct {
	mu      sync.Mutex
	entries []entry
	counts  [3]int
}

type entry struct {
	key     string
	outcome Outcome
	where   string // the node that answered
}

// Add records a write through node where that set key to its own name.
func (l *Ledger) Add(key, where string, o Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, entry{key, o, where})
	l.counts[o]++
}

// Count returns the number of writes with outcome o.
func (l *Ledger) Count(o Outcome) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[o]
}

// Loss is the result of a check. Lost, Unexpected and Duplicates name the affected keys or
// elements.
type Loss struct {
	Acked, Unknown, Refused int
	Lost, Unexpected        []string // acked but missing; refused but present
	Duplicates              []string // present more than once, or after removal
	Survived                int      // present after an unknown outcome
	Unseen                  int      // acked elements removed by pops whose replies were lost
}

func (x *Loss) count(o Outcome) { *[...]*int{&x.Acked, &x.Refused, &x.Unknown}[o]++ }

// Err returns the violations as an error, or nil if there are none.
func (x *Loss) Err() error {
	var errs []error
	for _, bad := range []struct {
		what string
		list []string
	}{
		{fmt.Sprintf("of %d acked writes are lost (R1)", x.Acked), x.Lost}, {"refused writes were applied (R13)", x.Unexpected}, {"elements are duplicated (R1)", x.Duplicates},
	} {
		if n := len(bad.list); n > 0 {
			errs = append(errs, fmt.Errorf("%d %s: %s", n, bad.what, strings.Join(bad.list[:min(5, n)], "; ")))
		}
	}
	return errors.Join(errs...)
}

// checkBatch is how many keys are read at once.
const checkBatch = 500

// Check verifies every key. read returns each key's value, or nil if the key is missing.
func (l *Ledger) Check(read func(keys []string) ([]any, error)) (Loss, error) {
	l.mu.Lock()
	all := l.entries
	loss := Loss{Acked: l.counts[OK], Unknown: l.counts[Unknown], Refused: l.counts[Refused]}
	l.mu.Unlock()
	for at := 0; at < len(all); at += checkBatch {
		batch := all[at:min(at+checkBatch, len(all))]
		keys := make([]string, len(batch))
		for i, e := range batch {
			keys[i] = e.key
		}
		values, err := read(keys)
		if err != nil {
			return loss, fmt.Errorf("read back %d keys starting at %s: %w", len(keys), keys[0], err)
		}
		if len(values) != len(keys) {
			return loss, fmt.Errorf("read back %d keys, got %d values", len(keys), len(values))
		}
		for i, e := range batch {
			loss.checkEntry(e, values[i])
		}
	}
	return loss, nil
}

func (x *Loss) checkEntry(e entry, value any) {
	there := value == e.key
	switch {
	case value != nil && !there:
		x.Lost = append(x.Lost, fmt.Sprintf("%s (%s by %s) holds %v", e.key, e.outcome, e.where, value))
	case e.outcome == OK && !there:
		x.Lost = append(x.Lost, fmt.Sprintf("%s (acked by %s)", e.key, e.where))
	case e.outcome == Refused && there:
		x.Unexpected = append(x.Unexpected, fmt.Sprintf("%s (refused by %s)", e.key, e.where))
	case e.outcome == Unknown && there:
		x.Survived++
	}
}
