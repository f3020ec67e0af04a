package replicate

import "time"

// SetBulkRate changes SenderOptions.BulkRate. Running transfers use the new rate from their next
// chunk.
func (s *Sender) SetBulkRate(rate int64) { s.bulk.Set(rate, bulkBurst(rate)) }

// BulkRate returns the current value of SenderOptions.BulkRate.
func (s *Sender) BulkRate() int64 { return s.bulk.Rate() }

// bulkBurst returns how many bytes of bulk traffic may be sent without a pause.
func bulkBurst(rate int64) int64 { return max(rate/10, writeChunkBytes) }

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
	if st.s.bulk.Limited() {
		return st.pause(st.s.bulk.Take(n))
	}
	return st.pause(st.adaptivePause(n, time.Now()))
}

// waitForAcks waits, if clients are writing, until the standby has acked the frames sent. This
// includes the standby's processing time in the send time that adaptivePause uses.
func (st *senderStream) waitForAcks() error {
	if st.s.bulk.Limited() || st.o.Committed() == st.committedAtPause {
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
