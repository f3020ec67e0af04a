package expiry

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/wal"
)

// stateWithResult returns a state with one result of an idempotent write.
func stateWithResult(t *testing.T, written, expires time.Time) *kv.Store {
	t.Helper()
	st, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	x := st.NewEvaluator().Begin(written)
	defer x.Abort()
	if err := x.PutIdempotentResult([]byte("id"), kv.Result{ExpireAt: expires.UnixMilli()}); err != nil {
		t.Fatal(err)
	}
	records := []wal.Record{{LSN: 1, Kind: x.RecordKind(), Payload: x.Effects()}}
	frame, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Time: written}, records)
	if err != nil {
		t.Fatal(err)
	}
	if err := st.Apply([]*wal.Frame{frame}); err != nil {
		t.Fatal(err)
	}
	return st
}

// A new active whose clock is far ahead keeps each result for its whole lifetime, so that a client
// can still retry (R13, R19). Once the last of them has expired, results follow the clock again.
func TestResultsOutliveFailoverToClockThatIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lifetime, lead = time.Minute, time.Hour
		written := time.Now()
		q := stateWithResult(t, written, written.Add(lifetime)).NewEvaluator()
		now := func() time.Time { return time.Now().Add(lead) }
		e := New(Options{Now: now})
		e.BeginEpoch(written)
		if err := e.ScheduleCatchUp(q); err != nil {
			t.Fatal(err)
		}
		job := e.idempotentResults()
		expectExpired := func(want int) {
			t.Helper()
			if ids, err := job.Find(q, job.now(), 10); len(ids) != want || err != nil {
				t.Fatalf("after %s, %d results have expired, want %d: %v", time.Since(written), len(ids), want, err)
			}
		}

		expectExpired(0)
		time.Sleep(lifetime - time.Second)
		expectExpired(0)
		time.Sleep(2 * time.Second)
		expectExpired(1)
		if behind := now().Sub(job.now()); behind != 0 {
			t.Errorf("the clock of the results is still %s behind", behind)
		}
	})
}
