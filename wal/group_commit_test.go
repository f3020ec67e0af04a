package wal

import (
	"testing"
	"testing/synctest"
	"time"
)

// appendThree appends three records that go into one frame.
func appendThree(t *testing.T, w *Writer) {
	t.Helper()
	r := Record{Kind: KindEffects, Payload: make([]byte, 1000)}
	if _, err := w.AppendAll([]Record{r, r, r}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

// TestGather checks that a frame waits exactly until it has as many records as the previous frame.
func TestGather(t *testing.T) {
	inBubble(t, WriterOptions{Gather: time.Second}, func(l *Log, w *Writer, add func(int)) {
		began := time.Now()
		add(1)
		durableAt(t, l, 1, began, 0)
		appendThree(t, w) // the previous frame had one record
		durableAt(t, l, 4, began, 0)
		for range 2 {
			add(1)
			durableAt(t, l, 4, began, 0)
		}
		add(1)
		durableAt(t, l, 7, began, 0)
		add(1)
		durableAt(t, l, 7, began, 0)
		if err := w.Close(); err != nil { // flushes the queued records immediately
			t.Fatal(err)
		}
		durableAt(t, l, 8, began, 0)
		frames := readAll(t, l, 4)
		if len(frames) != 2 || frames[0].Count != 3 {
			t.Fatalf("%d frames after record 4, the first of %d records; want 2, and 3", len(frames), frames[0].Count)
		}
	})
}

// TestGatherBound checks that no wait exceeds Gather, and that the next frames do not wait after a
// timeout.
func TestGatherBound(t *testing.T) {
	inBubble(t, WriterOptions{Gather: time.Second}, func(l *Log, w *Writer, add func(int)) {
		began := time.Now()
		appendThree(t, w)
		add(1)
		durableAt(t, l, 3, began, 0)
		time.Sleep(time.Second)
		synctest.Wait()
		durableAt(t, l, 4, began, time.Second)
		for lsn := LSN(4); lsn < 12; lsn += 4 {
			appendThree(t, w)
			add(1)
			durableAt(t, l, lsn+4, began, time.Second)
		}
		appendThree(t, w)
		add(1)
		durableAt(t, l, 15, began, time.Second)
	})
}
