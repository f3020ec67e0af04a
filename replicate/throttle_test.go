package replicate

import (
	"testing"
	"time"

	"repld/wal"
)

// TestAdaptivePause checks that bulk traffic runs at full speed while clients are idle. While they
// write, it pauses most of the time, but still sends at least twice as fast as they write.
func TestAdaptivePause(t *testing.T) {
	const record, piece = 100, 1 << 20 // bytes
	var committed wal.LSN
	st := &senderStream{avgRecordBytes: record, o: &SenderOptions{Committed: func() wal.LSN { return committed }}}
	now := time.Now()
	send := func(writes float64) (rest time.Duration) { // writes per second
		now = now.Add(2 * time.Millisecond)
		rest = st.adaptivePause(piece, now)
		now = now.Add(rest)
		committed += wal.LSN(writes * (2*time.Millisecond + rest).Seconds())
		return rest
	}
	for range 3 {
		if d := send(0); d != 0 {
			t.Fatalf("idle clients: rests for %v", d)
		}
	}
	send(20_000)
	for range 5 {
		if d := send(20_000); d != pauseFactor*2*time.Millisecond {
			t.Fatalf("20,000 writes a second: rests for %v after 2 ms", d)
		}
	}
	for _, writes := range []float64{500_000, 1_000_000, 4_000_000} {
		for range 20 {
			send(writes)
		}
		before, began := committed, now
		for range 20 {
			send(writes)
		}
		sent, written := 20*piece/record, int(committed-before)
		if least := 20 * 2 * time.Millisecond; sent < written*3/2 && now.Sub(began) > least+time.Millisecond {
			t.Errorf("%.0f writes a second: %d records sent while %d were written, with rests", writes, sent, written)
		}
	}
}
