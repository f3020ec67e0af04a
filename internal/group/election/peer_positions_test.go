package election

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/group/seenfile"
	"repld/test/support/faultfs"
	"repld/wal"
)

func openPeerPositions(t *testing.T, files vfs.FS) *PeerPositions {
	t.Helper()
	s := new(PeerPositions)
	if err := s.Open(files, ".", slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	return s
}

func beatOf(inc string, epoch wal.Epoch, lsn wal.LSN) failover.Beat {
	return failover.Beat{Node: "b", Inc: inc, Position: wal.Position{Epoch: epoch, LSN: lsn, Hash: wal.Hash(lsn)}}
}

// The highest position of an incarnation survives restarts and power failures (R11).
// Faults: H2 (a node's position as recorded by its peers)
func TestPeerPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.NewDisk()
		s := openPeerPositions(t, faultfs.New(disk, 1))
		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- s.Run(ctx) }()
		expect := func(what string, s *PeerPositions, inc string, epoch wal.Epoch, lsn wal.LSN) {
			t.Helper()
			if got := s.All()["b"]; got.Incarnation != inc || got.Position.Epoch != epoch || got.Position.LSN != lsn {
				t.Errorf("%s: %+v", what, got)
			}
		}
		s.Observe(beatOf("1", 2, 20))
		s.Observe(beatOf("1", 2, 10))
		s.Observe(beatOf("1", 1, 30))
		expect("heard", s, "1", 2, 20)
		time.Sleep(seenSaveInterval + time.Millisecond) // simulated
		cut := disk.Crash(disk.Clock().Now(), faultfs.Nothing())
		expect("after a power cut", openPeerPositions(t, faultfs.New(cut, 1)), "1", 2, 20)
		s.Observe(beatOf("1", 3, 5))
		expect("a newer epoch with a shorter log", s, "1", 3, 5)
		s.Observe(beatOf("2", 1, 1))
		expect("another incarnation", s, "2", 1, 1)
		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		cut = disk.Crash(disk.Clock().Now(), faultfs.Nothing())
		expect("after a clean stop", openPeerPositions(t, faultfs.New(cut, 1)), "2", 1, 1)
	})
}

// An unreadable file prevents startup (R20). The test flips every bit and tries every length.
func TestPeerPositionsDamaged(t *testing.T) {
	write := func(b []byte) (failover.ObservedPosition, error) {
		files := vfs.NewMem()
		f, err := files.Create(datadir.Seen, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(b); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		var s PeerPositions
		err = s.Open(files, ".", slog.New(slog.DiscardHandler))
		return s.All()["b"], err
	}
	files := vfs.NewMem()
	want := map[string]failover.ObservedPosition{"b": {Incarnation: "1", Position: wal.Position{Epoch: 2, LSN: 20, Hash: 7}}}
	if err := seenfile.Write(files, ".", want); err != nil {
		t.Fatal(err)
	}
	f, err := files.Open(datadir.Seen)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	whole := make([]byte, 1000)
	n, _ := f.Read(whole)
	whole = whole[:n]
	if got, err := write(append([]byte{}, whole...)); err != nil || got != want["b"] {
		t.Fatalf("%q was read as %+v", whole, got)
	}
	for i := range 8 * len(whole) {
		b := append([]byte{}, whole...)
		b[i/8] ^= 1 << (i % 8)
		if got, err := write(b); err == nil && got != want["b"] {
			// A change of case in a JSON field name leaves the result unchanged.
			t.Errorf("bit %d: %+v", i, got)
		}
	}
	for i := range whole {
		if got, err := write(append([]byte{}, whole[:i]...)); err == nil {
			t.Errorf("%d bytes: %+v", i, got)
		}
	}
}
