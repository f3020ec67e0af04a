package replicate

import (
	"sync"
	"time"
)

// throttle is a token bucket that may run into debt: take first, wait after, so that pieces larger than the bucket pass.
// A rate of 0 is unlimited. Safe for concurrent use.
type throttle struct {
	mu          sync.Mutex
	rate, burst float64 // bytes/s, bytes
	have        float64
	last        time.Time
}

func newThrottle(rate int64) *throttle {
	t := &throttle{}
	t.set(rate)
	return t
}

func (t *throttle) set(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rate, t.burst = float64(rate), max(float64(rate)/10, chunk)
}

func (t *throttle) limited() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.rate > 0
}

// SetBulkRate puts another SenderOptions.BulkRate in force, from the next piece on of what is being sent.
func (s *Sender) SetBulkRate(rate int64) { s.bulk.set(rate) }

// take takes n bytes at the time now and returns how long to wait before the next.
func (t *throttle) take(n int, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate <= 0 {
		return 0
	}
	if t.last.IsZero() {
		t.have = t.burst
	} else if d := now.Sub(t.last); d > 0 {
		t.have = min(t.burst, t.have+d.Seconds()*t.rate)
	}
	t.last = now
	t.have -= float64(n)
	if t.have >= 0 {
		return 0
	}
	return time.Duration(-t.have / t.rate * float64(time.Second))
}

const (
	restFactor = 20                    // while clients write, bulk rests for so many times as long as it took …
	gainFactor = 2                     // … as long as it sends at least so many times what they write
	maxRest    = 50 * time.Millisecond // after a piece that took long for other reasons
)

// makeWay is called after n bytes of bulk: it lets clients have the disk and the processors, as BulkRate says or, without one, in proportion to what they write.
func (st *served) makeWay(n int) error {
	if st.s.bulk.limited() {
		return st.pause(st.s.bulk.take(n, time.Now()))
	}
	return st.pause(st.rest(n, time.Now()))
}

// letAck waits, while clients write, until the standby has acked the frames that were sent: its work on them counts as work.
func (st *served) letAck() error {
	if st.s.bulk.limited() || st.o.Committed() == st.seen {
		return nil
	}
	for until := time.Now().Add(maxRest); st.underway() && time.Now().Before(until); {
		if err := st.pause(time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

// underway reports whether the standby has yet to ack frames that were sent.
func (st *served) underway() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.progress.Durable() < st.progress.Sent().LSN
}

// rest is how long to make way after n bytes that were sent since the last rest.
func (st *served) rest(n int, now time.Time) (d time.Duration) {
	committed, worked := st.o.Committed(), now.Sub(st.rested)
	if written := float64(committed - st.seen); written > 0 && st.average > 0 {
		took := float64(now.Sub(st.asked)) // with the last rest
		gains := time.Duration(float64(n) / st.average / gainFactor / written * took)
		d = max(0, min(restFactor*worked, gains-worked, maxRest))
	}
	st.seen, st.asked, st.rested = committed, now, now.Add(d)
	return d
}
