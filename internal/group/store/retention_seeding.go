package store

import (
	"fmt"

	"repld/wal"
)

// SeedingConsumer needs the log for a copy that is being seeded, and starts over without it.
type SeedingConsumer struct {
	// Needs returns the LSN after which it needs the log, or false.
	Needs func() (wal.LSN, bool)
	// Fail is called before the records up to trimmed are removed although it may need them. It may
	// be nil.
	Fail func(trimmed wal.LSN, cause error)
}

// RetainLogForSeeding registers a consumer for which the log is retained beyond twice the budget.
// Call it before the store runs.
func (s *Store) RetainLogForSeeding(c SeedingConsumer) {
	s.retention.seeding = append(s.retention.seeding, c)
}

// seedingNeeds returns the LSN after which the log is needed for seeding, if it is.
func (r *retention) seedingNeeds() (after wal.LSN, ok bool) {
	for _, c := range r.seeding {
		if lsn, needs := c.Needs(); needs && (!ok || lsn < after) {
			after, ok = lsn, true
		}
	}
	// The position of a snapshot that is still being hashed is not known to its consumer.
	if lsn, pinned := r.oldestSnapshot(); ok && pinned {
		after = min(after, lsn)
	}
	return after, ok
}

// keepForSeeding lowers the LSN up to which the log is trimmed, as far as the copies that are being
// seeded need that and the limit allows. It fails those for which it does not.
func (r *retention) keepForSeeding(target wal.LSN) wal.LSN {
	after, ok := r.seedingNeeds()
	if !ok {
		r.largestState = 0
		return target
	}
	r.largestState = max(r.largestState, r.stateBytes.Load())
	limit, advice := r.seedingLimit()
	forced := min(target, r.lastLSNOverBudget(limit))
	if forced <= after {
		return min(target, after)
	}
	cause := fmt.Errorf("the log that was written during the copy exceeds the %d MiB that can be kept for it; %s", limit>>20, advice)
	for _, c := range r.seeding {
		if c.Fail != nil {
			c.Fail(forced, cause)
		}
	}
	return forced
}

// seedingLimit returns how large the log may grow for seeding, and what to do if that is too
// little.
//
// A copy can only catch up if it is faster than the writes, and then less log is written meanwhile
// than the state is large. Twice that covers the time to hash and install the snapshot. Taking at
// most half of the free space leaves room for the state, and for other groups that do the same.
func (r *retention) seedingLimit() (limit int64, advice string) {
	usual, extra := 2*r.budget, 2*r.largestState
	if free, known := r.freeBytes(); known {
		if room := (free + max(0, r.log.Bytes()-usual)) / 2; room < extra {
			return usual + max(0, room), "free up disk space on the node that sends it, or write less"
		}
	}
	return usual + extra, "the copy is too slow for the writes: raise limits.bulk_rate if it is set, raise wal.retain, or write less"
}
