package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/snapshot"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
	"repld/wal"
)

// These tests hold R26.

func newFaultyStore(t *testing.T) *faultyStore {
	t.Helper()
	store, err := archive.OpenStore("file://" + t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return &faultyStore{Store: store}
}

// startArchivingNode starts a single node a.
func startArchivingNode(t *testing.T, store archive.Store, interval time.Duration) *cluster {
	t.Helper()
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval = store, interval
	}, "a")
	c.start()
	until(t, func() error { return c.nodes["a"].set("started", "v") })
	return c
}

func restoreLatest(t *testing.T, store archive.Store) builder.Result {
	t.Helper()
	ar, err := archive.Open(t.Context(), archive.Options{Store: store, Cluster: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	r, err := builder.Run(t.Context(), builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (m *testNode) awaitAlarm(name, text string) {
	m.t.Helper()
	until(m.t, func() error {
		if got := m.alarm(name); !strings.Contains(got, text) || text == "" && got != "" {
			return fmt.Errorf("alarm %s is %q, want %q", name, got, text)
		}
		return nil
	})
}

// A planned stop archives the rest of the log, which is then restored without a backup.
// Rule: R26.
func TestStopCompletesArchive(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testStopCompletesArchive)
}
func testStopCompletesArchive(t *testing.T) {
	store := newFaultyStore(t)
	c := startArchivingNode(t, store, time.Hour)
	c.nodes["a"].mustSet("one", "two")
	end, digest := c.nodes["a"].digestNow(t)
	c.stop("a")
	if r := restoreLatest(t, store); r.Position != end || r.Digest.Hash != digest || r.Backup != "" {
		t.Errorf("restored %+v, want %s with digest %s", r, end, digest)
	}
}

func TestStopNamesWhatTheArchiveLacks(t *testing.T) { bubble.Test(t, testStopNamesWhatTheArchiveLacks) }
func testStopNamesWhatTheArchiveLacks(t *testing.T) {
	store := newFaultyStore(t)
	c := startArchivingNode(t, store, 10*time.Millisecond)
	a := c.nodes["a"]
	archived := a.logEnd().LSN
	a.waitArchived(t, archived)
	store.down.Store(true)
	a.mustSet("one", "two")
	want := fmt.Sprintf("LSN %d to %d", archived+1, a.logEnd().LSN)
	c.stop("a")
	c.start("a")
	if all, _ := c.nodes["a"].events.Since(0, 0); !strings.Contains(fmt.Sprint(all), want) {
		t.Errorf("no event names %s: %v", want, all)
	}
}

// A former active uploads what it has committed, whether or not its successor can.
// Rule: R26.
func TestHandOverCompletesArchive(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testHandOverCompletesArchive)
}
func testHandOverCompletesArchive(t *testing.T) {
	store := newFaultyStore(t)
	c := startThreeNodes(t, func(name string, o *Options) {
		if name == "a" {
			o.Archive.Store, o.Archive.Interval = store, 10*time.Second
		}
	})
	a := c.nodes["a"]
	a.waitArchived(t, 1)
	store.down.Store(true) // so that no upload of the active's succeeds
	a.mustSet("one", "two")
	end := a.logEnd()
	c.promote("b")
	c.waitSettled("b")
	time.Sleep(time.Second)
	store.down.Store(false)
	a.waitArchived(t, end.LSN)
	if r := restoreLatest(t, store); r.Position.LSN < end.LSN {
		t.Errorf("restored %s, want at least %s", r.Position, end)
	}
}

// A node that is started from an older copy of its disk does not replace the archived writes,
// unless an operator allows that.
// Rule: R26.
func TestCopyDoesNotTakeOverArchive(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testCopyDoesNotTakeOverArchive)
}
func testCopyDoesNotTakeOverArchive(t *testing.T) {
	store := newFaultyStore(t)
	c := startArchivingNode(t, store, 10*time.Millisecond)
	c.stop("a")
	old := vfs.NewMem()
	if _, err := vfs.Clone(c.disks["a"], old, "data", "data"); err != nil {
		t.Fatal(err)
	}
	c.start("a")
	until(t, func() error { return c.nodes["a"].set("real", "v") })
	end := c.nodes["a"].logEnd()
	c.stop("a")

	c.disks["a"] = old
	for range 2 { // the first start has the epoch of the real node, and the second a higher one
		c.start("a")
		until(t, func() error { return c.nodes["a"].set("copy", "v") })
		c.nodes["a"].awaitAlarm(archiving.AlarmArchive, "copy")
		c.stop("a")
		if r := restoreLatest(t, store); r.Position != end {
			t.Fatalf("restored %s, want %s", r.Position, end)
		}
	}
	c.start("a")
	a := c.nodes["a"]
	until(t, func() error { return a.set("copy", "v") })
	if _, err := admin.Backup.Run(t.Context(), a.api(), admin.BackupRequest{}, ignore); err == nil {
		t.Fatal("the copy has made a backup")
	}
	if _, err := admin.Backup.Run(t.Context(), a.api(), admin.BackupRequest{AllowDataLoss: true}, ignore); err != nil {
		t.Fatal(err)
	}
	a.mustSet("later")
	a.waitArchived(t, a.logEnd().LSN)
	a.awaitAlarm(archiving.AlarmArchive, "")
	if r := restoreLatest(t, store); r.Position != a.logEnd() {
		t.Errorf("restored %s, want %s", r.Position, a.logEnd())
	}
}

// The real node notices a copy that has continued the archive while it was idle.
func TestRivalWriterRaisesAlarm(t *testing.T) { bubble.Test(t, testRivalWriterRaisesAlarm) }
func testRivalWriterRaisesAlarm(t *testing.T) {
	store := newFaultyStore(t)
	a := startArchivingNode(t, store, 10*time.Millisecond).nodes["a"]
	a.waitArchived(t, a.logEnd().LSN)
	ar, err := archive.Open(t.Context(), archive.Options{Store: store, Cluster: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	f, err := wal.EncodeFrame(a.logEnd(), wal.FrameOptions{Epoch: 9, Time: time.Now()}, []wal.Record{{Kind: wal.KindMark}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ar.PutFrames(t.Context(), []*wal.Frame{f}); err != nil {
		t.Fatal(err)
	}
	a.mustSet("one")
	a.awaitAlarm(archiving.AlarmArchive, "another history")
}

// hangingStore is a store whose uploads ignore their context, as those to a hung mount do.
type hangingStore struct {
	archive.Store
	hangs   atomic.Bool
	release chan struct{}
}

func (s *hangingStore) Put(ctx context.Context, key string, r io.Reader, n int64) error {
	if s.hangs.Load() {
		<-s.release
	}
	return s.Store.Put(ctx, key, r, n)
}

func TestHangingArchiveRaisesAlarm(t *testing.T) { bubble.Test(t, testHangingArchiveRaisesAlarm) }
func testHangingArchiveRaisesAlarm(t *testing.T) {
	store := &hangingStore{Store: newFaultyStore(t), release: make(chan struct{})}
	a := startArchivingNode(t, store, time.Second).nodes["a"]
	a.waitArchived(t, a.logEnd().LSN)
	store.hangs.Store(true)
	a.mustSet("one")
	<-time.After(2 * time.Minute) // simulated
	a.awaitAlarm(archiving.AlarmArchive, "nothing has been uploaded")
	close(store.release)
	a.awaitAlarm(archiving.AlarmArchive, "")
}

// agedStore shows a million older chunks before those that a store has, and counts the pages of
// listings as S3 would.
type agedStore struct {
	archive.Store
	aged  atomic.Bool
	pages atomic.Int64
}

const agedChunks = 1_000_000

func (s *agedStore) List(ctx context.Context, prefix, after string, fn func(archive.ObjectInfo) error) error {
	listed := 0
	defer func() { s.pages.Add(int64(1 + listed/1000)) }()
	counted := func(i archive.ObjectInfo) error {
		listed++
		return fn(i)
	}
	// They all begin at LSN 2, so they sort before the real chunks that begin later.
	name := func(n int) string {
		return fmt.Sprintf("shop/default/log/%020d-%020d-%010d-%s-%016x", 2, 2, 1, wal.Hash(0), n)
	}
	for n := 0; s.aged.Load() && n < agedChunks && strings.HasPrefix(name(n), prefix) && name(n) > after; n++ {
		if err := counted(archive.ObjectInfo{Key: name(n)}); err != nil {
			return err
		}
	}
	return s.Store.List(ctx, prefix, after, counted)
}

func TestRestartListsOnlyTheEnd(t *testing.T) { bubble.Test(t, testRestartListsOnlyTheEnd) }
func testRestartListsOnlyTheEnd(t *testing.T) {
	store := &agedStore{Store: newFaultyStore(t)}
	c := startArchivingNode(t, store, 10*time.Millisecond)
	for i := range 40 {
		c.nodes["a"].mustSet(fmt.Sprint(i))
		c.nodes["a"].waitArchived(t, c.nodes["a"].logEnd().LSN)
	}
	end := c.nodes["a"].logEnd()
	c.stop("a")
	store.aged.Store(true)
	store.pages.Store(0)
	c.start("a")
	c.nodes["a"].waitArchived(t, end.LSN+1) // the start of the next epoch
	t.Logf("%d listing calls", store.pages.Load())
	if n := store.pages.Load(); n > 10 {
		t.Errorf("%d listing calls, want at most 10", n)
	}
}

// A restore beside a running node leaves that node's reserve free, also while it replays the log.
func TestReplayLeavesReserve(t *testing.T) { bubble.Test(t, testReplayLeavesReserve) }
func testReplayLeavesReserve(t *testing.T) {
	store := newFaultyStore(t)
	startArchivingNode(t, store, time.Hour).stop("a")
	ar, err := archive.Open(t.Context(), archive.Options{Store: store, Cluster: "shop"})
	requireNoError(t, err)
	_, err = builder.Run(t.Context(), builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir(), Reserve: 1 << 60})
	if !errors.Is(err, snapshot.ErrNoSpace) {
		t.Errorf("got %v", err)
	}
}
