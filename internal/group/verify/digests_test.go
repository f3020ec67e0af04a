package verify

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/wal"
)

// A node that applies many old marks, as after a restart, still digests the newest one, for which a
// caller is waiting.
func TestDigestsBacklog(t *testing.T) {
	st, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	d := NewDigests("a", 0, slog.New(slog.DiscardHandler))
	const marks = 3 * maxDigests
	for i := range marks {
		sn, err := st.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		d.OnMark(kv.DigestMark{ID: fmt.Sprint(i), Snapshot: sn})
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- d.Run(ctx) }()
	for i := marks - maxDigests; i < marks; i++ {
		late, giveUp := context.WithTimeout(ctx, time.Minute)
		r, err := d.wait(late, fmt.Sprint(i))
		giveUp()
		if err != nil || r.Error != "" {
			t.Errorf("mark %d of %d: %v %s", i, marks, err, r.Error)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}

// Before the state is replaced, queued and running digests fail and release the state. Later marks
// are digested normally.
func TestDigestsCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state"})
		if err != nil {
			t.Fatal(err)
		}
		defer st.Close()
		x := st.NewEvaluator().Begin(time.Now())
		if err := x.Set(bytes.Repeat([]byte("k"), 10_000), nil, 0); err != nil {
			t.Fatal(err)
		}
		f, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: time.Now()}, []wal.Record{{Kind: x.RecordKind(), Payload: x.Effects()}})
		if err == nil {
			err = st.Apply([]*wal.Frame{f})
		}
		if err != nil {
			t.Fatal(err)
		}
		// At one byte per second, a digest takes hours.
		d := NewDigests("a", 1, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- d.Run(ctx) }()
		mark := func(id string) {
			t.Helper()
			sn, err := st.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			d.OnMark(kv.DigestMark{ID: id, Snapshot: sn})
		}
		ids := []string{"first", "second", "third"}
		for _, id := range ids {
			mark(id)
		}
		synctest.Wait()
		d.Cancel()
		if d.registerRunning(queuedMark{}, func() {}) == "" {
			t.Error("a mark that was taken from the queue just before is digested all the same")
		}
		for _, id := range ids {
			if r, err := d.handleDigest(ctx, peers.DigestMarkRequest{ID: id}); err != nil || r.Error == "" {
				t.Fatalf("%s: %+v, %v", id, r, err)
			}
		}
		synctest.Wait()
		if n := st.Metrics().Snapshots; n != 0 {
			t.Errorf("%d snapshots are open", n)
		}
		mark("later")
		synctest.Wait()
		if st.Metrics().Snapshots != 1 {
			t.Error("a mark after the install is not digested")
		}
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

func TestMarkRate(t *testing.T) {
	for _, x := range []struct {
		id        string
		own, want int64
	}{
		{"verify/a/1/1", 0, 0}, {"verify/a/1/1", 7, 7}, {"verify/a/1/1;rate=5", 0, 5}, {"verify/a/1/1;rate=5", 7, 5}, {"verify/a/1/1;rate=9", 7, 7},
		{"x;rate=-1", 7, 7}, {"x;rate=zz", 0, 0},
	} {
		if got := digestReadRate(x.id, x.own); got != x.want {
			t.Errorf("markRate(%q, %d) = %d, want %d", x.id, x.own, got, x.want)
		}
	}
}
