package archiving

import (
	"sync/atomic"
	"time"
)

// overdueMargin is how much longer than its interval a background copy may go without a result.
const overdueMargin = 2 * time.Minute

// overdueTimer reports a background copy that has had no result for too long. That covers what no
// timeout can, such as a hung mount or a store that only trickles (R12).
type overdueTimer struct {
	limit time.Duration
	timer *time.Timer
	fired atomic.Bool
}

// startOverdueTimer calls onOverdue whenever limit passes without a call of reset.
func startOverdueTimer(limit time.Duration, onOverdue func(limit time.Duration)) *overdueTimer {
	o := &overdueTimer{limit: limit}
	o.timer = time.AfterFunc(limit, func() {
		onOverdue(limit)
		o.fired.Store(true)
	})
	return o
}

// reset records a result, and reports whether the copy was overdue. o may be nil.
func (o *overdueTimer) reset() (wasOverdue bool) {
	if o == nil {
		return false
	}
	o.timer.Reset(o.limit)
	return o.fired.Swap(false)
}

func (o *overdueTimer) stop() { o.timer.Stop() }
