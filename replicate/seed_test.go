//go:build integration

package replicate

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/internal/base/durable"
	"repld/snapshot"
	"repld/wal"
)

// snapshotPair is like pair, but the active can create snapshots and its log is trimmed.
func snapshotPair(t *testing.T, files, size int, change func(*SenderOptions)) (*testNet, *testNode, *testNode) {
	t.Helper()
	var manager *snapshot.Manager
	net, a, b := pair(t, func(node string, s *SenderOptions, r *ReceiverOptions) {
		if node != "a" {
			return
		}
		log := s.Log
		fs := r.FS
		manager = snapshot.NewManager(snapshot.ManagerOptions{
			FS: fs, Dir: "snapshots", Cluster: "test", Group: "g", Source: &memSource{fs: fs, log: log, files: files, size: size},
			LogStart: func() wal.LSN { return log.Start().LSN },
		})
		s.Snapshots = manager
		if change != nil {
			change(s)
		}
	})
	t.Cleanup(func() {
		must(t, a.sender.Close())
		must(t, manager.Close())
	})
	a.activate(1, set(1, 1, "b"))
	return net, a, b
}

// A standby that has lost its log is seeded while writes continue, and its acks count only
// afterwards (R11, R15).
func TestSeedWipedStandby(t *testing.T) {
	_, a, b := snapshotPair(t, 5, 300_000, nil)
	b.voter = false
	trim(t, a)
	stop := make(chan struct{})
	var last atomic.Uint64
	writing := make(chan struct{})
	go func() {
		defer close(writing)
		for {
			last.Store(uint64(a.write(20)))
			select {
			case <-stop:
				return
			case <-time.After(time.Millisecond):
			}
		}
	}()
	b.keepFollowing("a", nil)
	eventually(t, "a commit, which needs b", func() bool { return a.commit() > 0 })
	close(stop)
	<-writing
	b.waitDurable(wal.LSN(last.Load()))
	if len(b.installed) != 1 || b.log.Start() != b.installed[0].Position {
		t.Fatalf("log starts at %v, installed %+v", b.log.Start(), b.installed)
	}
	if id := a.sender.lastSnapshotID("b", ""); id != "" {
		t.Errorf("the next reseed would get the old snapshot %s", id)
	}
	sameLog(t, a.log, b.log)
}

// An interrupted transfer resumes with the missing files.
func TestSeedResumes(t *testing.T) {
	// The remainder must exceed the stream window, which is still read after the disconnect.
	const files, size = 24, 400_000
	net, a, b := snapshotPair(t, files, size, nil)
	trim(t, a)
	// Observe the progress from the file writes, because polling could miss the whole transfer.
	halfway, killed, resumed := make(chan SeedStatus, 1), make(chan struct{}), make(chan SeedStatus, 1)
	var first SeedStatus
	b.receiver.o.FS = errorfs.Wrap(b.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch s := b.receiver.Status().Seeding; {
		case s == nil || op.Kind != errorfs.OpFileWrite:
		case first.Total == 0 && s.Done > 2.5*size:
			first = *s
			halfway <- first
			<-killed
		case s.Total < first.Total && len(resumed) == 0:
			if !b.votes() {
				t.Error("half a transfer has replaced nothing and cost the vote: if a does not come back, nobody can be promoted (R5, R11)")
			}
			resumed <- *s
		}
		return nil
	}))
	b.keepFollowing("a", nil)
	goOn := sync.OnceFunc(func() { close(killed) })
	defer goOn()
	eventually(t, "two files and a half", func() bool { return len(halfway) > 0 })
	if first := <-halfway; first.Total != files*size {
		t.Fatalf("first transfer: %+v", first)
	}
	// Files that are unsynced at the disconnect are requested again.
	eventually(t, "two files that are kept", func() bool {
		names, err := b.fs.List(b.receiver.o.IncomingDir)
		must(t, err)
		return len(slices.DeleteFunc(names, func(n string) bool { return strings.HasSuffix(n, ".part") })) == 2
	})
	net.kill("a")
	goOn()
	eventually(t, "the second transfer", func() bool { return len(resumed) > 0 })
	if second := <-resumed; second.ID != first.ID || second.Total > (files-2)*size {
		t.Fatalf("first %+v, second %+v", first, second)
	}
	b.waitDurable(a.log.Durable().LSN)
	// Recorded shortly after the log is reset.
	eventually(t, "one installation", func() bool { return len(b.snapshotInstalls()) == 1 })
	sameLog(t, a.log, b.log)
}

// Removing the rate limit speeds up a running transfer that would otherwise take days.
func TestSeedRateLifted(t *testing.T) {
	_, a, b := snapshotPair(t, 2, 400_000, func(s *SenderOptions) { s.BulkRate = 1 })
	trim(t, a)
	a.sender.SetBulkRate(0)
	b.keepFollowing("a", nil)
	b.waitDurable(a.log.Durable().LSN)
}

// A partly received snapshot is removed if streaming becomes possible, for example from a new
// active.
func TestAbandonedSeedIsRemoved(t *testing.T) {
	_, a, b := pair(t, nil)
	a.activate(1, set(1, 1, "b"))
	for _, dir := range []string{"incoming", "incoming.replaced"} {
		must(t, b.fs.MkdirAll(dir, 0o700))
		must(t, durable.WriteFile(b.fs, b.fs.PathJoin(dir, "000004.sst"), []byte("half")))
	}
	b.keepFollowing("a", nil)
	b.waitDurable(a.write(10))
	eventually(t, "room", func() bool {
		names, err := b.fs.List("")
		must(t, err)
		return !slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, "incoming") })
	})
}

// If syncing the last file fails, nothing is replaced. The node stays a voter and requests that
// file again (R5, R11).
func TestSeedLastFileFails(t *testing.T) {
	const files = 3
	_, a, b := snapshotPair(t, files, 100_000, nil)
	trim(t, a)
	var synced atomic.Int32
	var voted []bool // whether b was a voter at the start of each transfer
	b.receiver.o.FS = errorfs.Wrap(b.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case op.Kind == errorfs.OpList && op.Path == b.receiver.o.IncomingDir:
			voted = append(voted, b.votes()) // only the receiving goroutine gets here
		case op.Kind == errorfs.OpFileSync && strings.HasPrefix(op.Path, b.receiver.o.IncomingDir) && synced.Add(1) == files:
			return errors.New("no space")
		}
		return nil
	}))
	b.keepFollowing("a", nil)
	b.waitDurable(a.log.Durable().LSN)
	if got := synced.Load(); got <= files {
		t.Fatalf("%d syncs, and one of %d files failed", got, files)
	}
	if len(voted) < 2 || !voted[0] || !voted[1] {
		t.Fatalf("as the transfers began, the node counted: %v; if the active does not come back now, nobody can be promoted", voted)
	}
	sameLog(t, a.log, b.log)
}

func (n *testNode) snapshotInstalls() []snapshot.Manifest {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.installed
}

func (n *testNode) stateInstalls() []snapshot.Manifest {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.replaced
}

// A state with writes outside the new history is rebuilt from a snapshot, and the diverged suffix
// is saved (R9, R15).
func TestRebuildOfAppliedSuffix(t *testing.T) {
	_, a, b := snapshotPair(t, 2, 1000, nil)
	for range 5 {
		a.write(20)
		a.waitDurable(a.log.End().LSN)
	}
	a.waitDurable(100)
	r, err := a.log.NewReader(0)
	must(t, err)
	for b.log.End().LSN < 50 {
		f, err := r.TryNext()
		must(t, err)
		_, err = b.log.AppendFrames([]*wal.Frame{f})
		must(t, err)
	}
	r.Close()
	common := b.log.End().LSN
	b.extend(1, 10, "applied, but of no history now")
	b.applied = b.log.End()
	must(t, a.writer.Close())
	a.activate(2, set(2, 1, "b")) // a different history needs a new epoch
	b.keepFollowing("a", nil)
	// Only the state is installed if the snapshot is within the common prefix.
	eventually(t, "installation", func() bool { return len(b.snapshotInstalls())+len(b.stateInstalls()) == 1 })
	last := a.write(5)
	eventually(t, "b to count", func() bool { return a.commit() == last })
	sameLog(t, a.log, b.log)
	saved, err := wal.ListDiverged(b.fs, "diverged")
	must(t, err)
	if len(saved) != 1 || saved[0].From.LSN != common || saved[0].Records != 10 {
		t.Fatalf("saved after %d: %+v", common, saved)
	}
}

// A standby that has lost only its state keeps its acked records and its vote when it installs a
// snapshot from before the end of its log. A snapshot from before the start of its log is not used
// (R1, R11).
func TestSeedKeepsLog(t *testing.T) {
	var manager *snapshot.Manager
	var lost atomic.Bool
	_, a, b := pair(t, func(node string, s *SenderOptions, r *ReceiverOptions) {
		if node == "b" {
			r.Rebuild = func() string {
				if lost.Load() {
					return "the state is lost"
				}
				return ""
			}
			replace := r.ReplaceState
			r.ReplaceState = func(m snapshot.Manifest, known wal.LSN) error { lost.Store(false); return replace(m, known) }
			r.SetVoter = func(bool) error { t.Error("the vote was touched"); return nil }
			return
		}
		log := s.Log
		manager = snapshot.NewManager(snapshot.ManagerOptions{
			FS: r.FS, Dir: "snapshots", Cluster: "test", Group: "g", Source: &memSource{fs: r.FS, log: log, files: 2, size: 1000}, LogStart: func() wal.LSN { return log.Start().LSN },
		})
		s.Snapshots = manager
	})
	t.Cleanup(func() {
		must(t, a.sender.Close())
		must(t, manager.Close())
	})
	a.activate(1, set(1, 1, "b"))
	stop := b.keepFollowing("a", nil)
	b.waitDurable(a.write(100))
	old, err := manager.AcquireNew(t.Context())
	must(t, err)
	old.Release()
	for _, trimmed := range []bool{false, true} {
		b.waitDurable(a.write(100))
		for trimmed && b.log.Start().LSN <= old.Manifest().Position.LSN {
			last := a.write(2000)
			b.waitDurable(last)
			_, err := b.log.TruncateHead(last)
			must(t, err)
		}
		stop()
		start, end := b.log.Start(), b.log.End()
		lost.Store(true)
		stop = b.keepFollowing("a", nil)
		eventually(t, "a state", func() bool { return !lost.Load() })
		b.waitDurable(a.write(1))
		got := b.stateInstalls()
		at := got[len(got)-1].Position
		if b.log.Start() != start || len(b.snapshotInstalls()) > 0 || at.LSN < start.LSN || at.LSN > end.LSN || (at == old.Manifest().Position) == trimmed {
			t.Fatalf("log from %v to %v: got a state at %v, the log begins at %v and was replaced by %v", start, end, at, b.log.Start(), b.snapshotInstalls())
		}
		sameLog(t, a.log, b.log)
	}
}

// Without snapshots the refusal names the reason.
func TestSeedIsRefusedWithoutSnapshots(t *testing.T) {
	_, a, b := pair(t, nil)
	a.activate(1, set(1, 0))
	trim(t, a)
	err := b.follow(t.Context(), "a", Follow, wal.Position{})
	if refused, ok := err.(*RefusedError); !ok || refused.Code != CodeSnapshot {
		t.Fatalf("got %v", err)
	}
}

// R35: the time that a standby has to check and install a snapshot grows with its size.
func TestInstallTimeoutGrowsWithSnapshot(t *testing.T) {
	_, a, b := snapshotPair(t, 5, slowestDiskRate, func(s *SenderOptions) { s.InstallTimeout = time.Nanosecond })
	trim(t, a)
	b.keepFollowing("a", nil)
	b.waitDurable(a.log.Durable().LSN)
}
