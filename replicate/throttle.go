package replicate

import (
	"sync"
	"time"
)

// throttle is a token bucket whose balance may go negative. Callers take tokens first and wait
// afterwards, so chunks larger than the bucket can pass. A rate of 0 is unlimited. It is safe for
// concurrent use.
type throttle struct {
	mu          sync.Mutex
	rate, burst float64 // bytes/s, bytes
	tokens      float64
	last        time.Time
}

func newThrottle(rate int64) *throttle {
	t := &throttle{}
	t.setRate(rate)
	return t
}

func (t *throttle) setRate(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rate, t.burst = float64(rate), max(float64(rate)/10, writeChunkBytes)
}

func (t *throttle) limited() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rate > 0
}

// SetBulkRate changes SenderOptions.BulkRate. Running transfers use the new rate from their next
// chunk.
func (s *Sender) SetBulkRate(rate int64) { s.bulk.setRate(rate) }

// BulkRate returns the current value of SenderOptions.BulkRate.
func (s *Sender) BulkRate() int64 {
	s.bulk.mu.Lock()
	defer s.bulk.mu.Unlock()
	return int64(s.bulk.rate)
}

// take consumes n bytes at time now, and returns how long to wait before sending more.
func (t *throttle) take(n int, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate <= 0 {
		return 0
	}
	if t.last.IsZero() {
		t.tokens = t.burst
	} else if d := now.Sub(t.last); d > 0 {
		t.tokens = min(t.burst, t.tokens+d.Seconds()*t.rate)
	}
	t.last = now
	t.tokens -= float64(n)
	if t.tokens >= 0 {
		return 0
	}
	return time.Duration(-t.tokens / t.rate * float64(time.Second))
}

const (
	pauseFactor = 20 // ratio of pause time to send time while clients write
	// Minimum ratio of the bulk rate to the clients' write rate.
	catchUpFactor = 2
	// Caps the pause after a chunk that was slow for other reasons.
	maxPause = 50 * time.Millisecond
)

// throttleBulk pauses after n bytes of bulk traffic, to leave disk and CPU time to clients. It
// follows BulkRate if that is set, and otherwise adapts to the clients' write rate.
func (st *senderStream) throttleBulk(n int) error {
	if st.s.bulk.limited() {
		return st.pause(st.s.bulk.take(n, time.Now()))
	}
	return st.pause(st.adaptivePause(n, time.Now()))
}

// waitForAcks waits, if clients are writing, until the standby has acked the frames sent. This
// includes the standby's processing time in the send time that adaptivePause uses.
func (st *senderStream) waitForAcks() error {
	if st.s.bulk.limited() || st.o.Committed() == st.committedAtPause {
		return nil
	}
	for until := time.Now().Add(maxPause); st.hasUnacked() && time.Now().Before(until); {
		if err := st.pause(time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// hasUnacked reports whether any frames sent have not been acked yet.
func (st *senderStream) hasUnacked() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.progress.Durable() < st.progress.Sent().LSN
}

// adaptivePause returns how long to pause after sending n bytes since the last pause.
func (st *senderStream) adaptivePause(n int, now time.Time) (d time.Duration) {
	committed, worked := st.o.Committed(), now.Sub(st.pauseEnd)
	if written := float64(committed - st.committedAtPause); written > 0 && st.avgRecordBytes > 0 {
		took := float64(now.Sub(st.pauseStart)) // includes the last pause
		gains := time.Duration(float64(n) / st.avgRecordBytes / catchUpFactor / written * took)
		d = max(0, min(pauseFactor*worked, gains-worked, maxPause))
	}
	st.committedAtPause, st.pauseStart, st.pauseEnd = committed, now, now.Add(d)
	return d
}
