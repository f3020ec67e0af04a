package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/test/support/bubble"
	"repld/test/support/groupopts"
	"repld/test/support/testenv"
	"repld/wal"
)

// newArchivingCluster makes a cluster that archives into a folder.
func newArchivingCluster(t *testing.T, more func(name string, o *Options)) (*cluster, string) {
	t.Helper()
	dir := t.TempDir()
	c := startThreeNodes(t, func(name string, o *Options) {
		o.Archive.URL, o.Archive.Interval = "file://"+dir, 20*time.Millisecond
		if more != nil {
			more(name, o)
		}
	})
	return c, dir
}

func (c *cluster) openArchive(t *testing.T, dir, key string) *archive.Archive {
	t.Helper()
	a, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir, KeyFile: key, Cluster: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func (m *testNode) backup(t *testing.T) admin.BackupResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	r, err := admin.Backup.Run(ctx, m.api(), admin.BackupRequest{}, ignore)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// digestNow digests the state of a node at the end of its log.
func (m *testNode) digestNow(t *testing.T) (wal.Position, wal.Hash) {
	t.Helper()
	v, err := m.compareDigests(t.Context())
	if err != nil || !v.OK {
		t.Fatalf("verify: %+v, %v", v, err)
	}
	return v.Nodes[0].Position, v.Nodes[0].Digest
}

// waitArchived waits until the archive holds the log of the active.
func (m *testNode) waitArchived(t *testing.T, lsn wal.LSN) {
	t.Helper()
	until(t, func() error {
		if s := m.group.Archiver.Status(); s.Archived.LSN < lsn {
			return fmt.Errorf("archived up to %s, want %d: %s", s.Archived, lsn, s.Error)
		}
		return nil
	})
}

// A backup can precede the first upload of the log, and its restore must know whom to stop.
// Rule: R31.
func TestFirstBackupNamesMachines(t *testing.T) {
	for _, node := range []string{"a", "b"} {
		bubble.Run(t, node, func(t *testing.T) {
			dir := t.TempDir()
			c := startThreeNodes(t, func(_ string, o *Options) { o.Archive.URL = "file://" + dir })
			c.nodes[node].backup(t)
			if all, err := c.openArchive(t, dir, "").Machines(t.Context()); err != nil || len(all) != 3 {
				t.Errorf("machines %v, %v", all, err)
			}
		})
	}
}

// serveRestored opens a restored directory as a node of its own.
func serveRestored(t *testing.T, o builder.Options, r builder.Result) {
	t.Helper()
	if _, err := builder.Run(t.Context(), o); !errors.Is(err, builder.ErrNotEmpty) {
		t.Fatalf("restore over data: %v", err)
	}
	options := Options{Options: groupopts.New(o.Cluster, o.Node, o.Dir)}
	options.WAL.SegmentSize = 256 << 10
	wrong := options
	wrong.Cluster = "shop"
	if n, err := Open(wrong); err == nil {
		t.Errorf("a restored directory was opened as one of the old cluster (R11)")
		n.Close()
	}
	n, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	m := &testNode{Node: n, t: t}
	until(t, func() error {
		if !n.active() {
			return fmt.Errorf("the restored node is not active: %v", n.alarmList())
		}
		return nil
	})
	if e := n.fenceEpoch(); e <= r.Position.Epoch {
		t.Errorf("the restored cluster begins in epoch %d, the history ends in %d", e, r.Position.Epoch)
	}
	m.mustSet("after the restore")
	cancel()
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
}

// A recovery target may be inside a frame.
func TestRestoreWithinFrame(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRestoreWithinFrame)
}
func testRestoreWithinFrame(t *testing.T) {
	c, dir := newArchivingCluster(t, nil)
	a := c.nodes["a"]
	a.backup(t)
	lsn, before := a.bigFrame(t)
	a.waitArchived(t, a.logEnd().LSN)
	o := builder.Options{Archive: c.openArchive(t, dir, ""), Of: "shop", Cluster: "other", Node: "r", Dir: t.TempDir(), ToLSN: lsn}
	r, err := builder.Run(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if r.Position.LSN != lsn || r.Keys != int64(lsn-before) {
		t.Fatalf("restored %+v, want LSN %d with %d keys", r, lsn, lsn-before)
	}
	serveRestored(t, o, r)
}

// A backup does not upload objects that the store already has.
func TestBackupIncremental(t *testing.T) { bubble.Test(t, testBackupIncremental) }
func testBackupIncremental(t *testing.T) {
	c, _ := newArchivingCluster(t, nil)
	a := c.nodes["a"]
	value := strings.Repeat("0123456789abcdef", 64)
	for i := range 200 {
		a.mustPut(t, fmt.Sprintf("k%04d", i), value)
	}
	full := a.backup(t)
	a.mustPut(t, "k0000", "changed")
	until(t, func() error { // retry, since a compaction may have replaced all files
		next := a.backup(t)
		if next.Position.LSN <= full.Position.LSN || next.Sent*2 > full.Sent {
			return fmt.Errorf("the first backup sent %d bytes, the next %d: %+v", full.Sent, next.Sent, next)
		}
		return nil
	})
}

// faultyStore is a store that fails while down is set.
type faultyStore struct {
	archive.Store
	down      atomic.Bool
	noWrites  atomic.Bool
	noBackups atomic.Bool
}

var errDown = errors.New("out of order")

func (f *faultyStore) Put(ctx context.Context, key string, r io.Reader, n int64) error {
	if f.down.Load() || f.noWrites.Load() || (f.noBackups.Load() && strings.Contains(key, "/backups/")) {
		return errDown
	}
	return f.Store.Put(ctx, key, r, n)
}

func (f *faultyStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if f.down.Load() {
		return nil, errDown
	}
	return f.Store.Get(ctx, key)
}

// During an archive outage, writes continue and an alarm is raised. Afterwards the archive is
// complete.
func TestArchiveOutage(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testArchiveOutage)
}
func testArchiveOutage(t *testing.T) {
	store, err := archive.OpenStore("file://" + t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	f := &faultyStore{Store: store}
	c := startThreeNodes(t, func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval = f, 10*time.Millisecond
	})
	a := c.nodes["a"]
	a.backup(t)
	a.mustSet("one")
	a.waitArchived(t, a.logEnd().LSN)
	f.down.Store(true)
	a.mustSet("two")
	until(t, func() error {
		if a.alarm(archiving.AlarmArchive) == "" {
			return errors.New("no alarm while the archive is out of order")
		}
		return nil
	})
	a.mustSet("three")
	if s := a.group.Archiver.Status(); s.LagRecords == 0 || s.Error == "" {
		t.Fatalf("status %+v", s)
	}
	f.down.Store(false)
	a.waitArchived(t, a.logEnd().LSN)
	until(t, func() error {
		if text := a.alarm(archiving.AlarmArchive); text != "" {
			return fmt.Errorf("the alarm stays: %s", text)
		}
		return nil
	})
	ar, err := archive.Open(t.Context(), archive.Options{Store: f, Cluster: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	at, digest := a.digestNow(t)
	a.waitArchived(t, at.LSN)
	r, err := builder.Run(t.Context(), builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir(), ToLSN: at.LSN})
	if err != nil || r.Digest.Hash != digest {
		t.Fatalf("restored %+v, want digest %s: %v", r, digest, err)
	}
}

// If the log is trimmed during an archive outage, the gap is reported and a backup closes it.
func TestArchiveGap(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testArchiveGap)
}
func testArchiveGap(t *testing.T) {
	store, err := archive.OpenStore("file://" + t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	f := &faultyStore{Store: store}
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval = f, 10*time.Millisecond
		o.WAL.SegmentSize, o.WAL.Retain, o.WAL.TrimEvery, o.WAL.Codec = 64<<10, 64<<10, 10*time.Millisecond, "none"
	}, "a")
	c.start()
	a := c.nodes["a"]
	a.mustSet("zero")
	a.backup(t)
	a.mustSet("one")
	before, first := a.digestNow(t)
	a.waitArchived(t, before.LSN)
	f.down.Store(true)
	value := strings.Repeat("x", 8<<10)
	until(t, func() error { // the outage must not grow the log beyond its budget (R12)
		a.mustPut(t, fmt.Sprintf("k%d", a.logEnd().LSN%50), value)
		if a.logStart().LSN < 30 {
			return errors.New("the log was not trimmed")
		}
		return nil
	})
	if alarm := a.alarm(archiving.AlarmArchive); !strings.Contains(alarm, "archiving has been failing since") {
		t.Errorf("no alarm while the archive is out of order: %q", alarm)
	}
	until(t, func() error {
		if n := a.group.Log.Bytes(); n > 2*64<<10+64<<10 { // plus the open segment
			return fmt.Errorf("the log takes %d bytes, its budget is 64 KiB and as much again", n)
		}
		return nil
	})
	gone := a.logStart().LSN
	f.noBackups.Store(true) // otherwise a backup would close the gap at once
	f.down.Store(false)
	until(t, func() error {
		if !strings.Contains(a.alarm(archiving.AlarmArchive), "is missing records") {
			return fmt.Errorf("no alarm of the gap: %q", a.alarm(archiving.AlarmArchive))
		}
		return nil
	})
	if s := a.nodeStatus().Archive; s == nil || s.Gap < gone {
		t.Errorf("status %+v, records up to LSN %d are gone", s, gone)
	}
	ar, err := archive.Open(t.Context(), archive.Options{Store: f, Cluster: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	// A target before the gap can be restored. One in or after it is rejected.
	r, err := builder.Run(t.Context(), builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir(), ToLSN: before.LSN})
	if err != nil || r.Digest.Hash != first {
		t.Fatalf("restored before the gap %+v, want digest %s: %v", r, first, err)
	}
	if _, err := builder.Run(t.Context(), builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir(), ToLSN: gone + 1}); err == nil {
		t.Error("a moment behind a gap was restored without a backup")
	}
	c.stop("a") // the gap survives a restart
	c.start("a")
	a = c.nodes["a"]
	until(t, func() error {
		if s := a.group.Archiver.Status(); s.Gap < gone || !strings.Contains(a.alarm(archiving.AlarmArchive), "is missing records") {
			return fmt.Errorf("the gap is forgotten after a restart: %+v", s)
		}
		return nil
	})
	c.stop("a")
	f.noBackups.Store(false)
	c.start("a")
	a = c.nodes["a"]
	until(t, func() error {
		if s := a.group.Archiver.Status(); s.Backup.LSN < gone {
			return fmt.Errorf("the node has not closed the gap with a backup: %+v", s)
		}
		return nil
	})
	a.awaitAlarm(archiving.AlarmArchive, "")
	// A backup by another node also closes the gap.
	a.group.Archiver.SetGap(gone)
	until(t, func() error {
		if s := a.group.Archiver.Status(); s.Gap != 0 {
			return fmt.Errorf("a backup lies in the archive, and the gap stays: %+v", s)
		}
		return nil
	})
	at, digest := a.digestNow(t)
	a.waitArchived(t, at.LSN)
	r, err = builder.Run(t.Context(), builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir(), ToLSN: at.LSN})
	if err != nil || r.Digest.Hash != digest {
		t.Fatalf("restored behind the gap %+v, want digest %s: %v", r, digest, err)
	}
}

// An interrupted restore leaves a directory that no node opens and that the next restore starts
// over. A forced restore moves the old data aside.
func TestRestoreInterrupted(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRestoreInterrupted)
}
func testRestoreInterrupted(t *testing.T) {
	c, dir := newArchivingCluster(t, nil)
	a := c.nodes["a"]
	for i := range 100 {
		a.mustSet(fmt.Sprintf("k%02d", i))
	}
	a.backup(t)
	at, digest := a.digestNow(t)
	a.waitArchived(t, at.LSN)
	ar := c.openArchive(t, dir, "")
	target := filepath.Join(t.TempDir(), "r")
	o := builder.Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: target, ToLSN: at.LSN}
	done := false
	for stop := 1; !done && stop < 100; stop++ {
		ctx, cancel := context.WithCancel(t.Context())
		n := 0
		o.Progress = func(string, float64) {
			if n++; n == stop {
				cancel()
			}
		}
		r, err := builder.Run(ctx, o)
		cancel()
		if err == nil {
			if r.Digest.Hash != digest {
				t.Fatalf("restored %+v, want digest %s", r, digest)
			}
			done = true
			continue
		}
		if _, err := Open(Options{Options: groupopts.New("x", "r", target)}); !errors.Is(err, builder.ErrUnfinished) {
			t.Fatalf("a node in a half-restored directory: %v", err)
		}
	}
	if !done {
		t.Fatal("no restore ended well")
	}
	o.Progress, o.Force = nil, true
	r, err := builder.Run(t.Context(), o)
	if err != nil || r.Aside == "" {
		t.Fatalf("forced: %+v, %v", r, err)
	}
	if _, err := os.Stat(filepath.Join(r.Aside, "identity")); err != nil {
		t.Fatalf("what was there is not aside: %v", err)
	}
	if _, err := datadir.CheckIdentity(vfs.Default, target); err != nil {
		t.Fatal(err)
	}
}

// A backup that contains records discarded by a promotion is neither restored nor shipped, whether
// or not the new epoch has reached that LSN in the archive.
func TestRestoreAfterCut(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRestoreAfterCut)
}
func testRestoreAfterCut(t *testing.T) {
	c, dir := newArchivingCluster(t, laggedC)
	a := c.nodes["a"]
	a.mustSet("user:1", "user:2")
	good := a.backup(t)
	a.del(t, "user:1", "user:2")
	for i := range 20 {
		a.mustSet(fmt.Sprintf("late%d", i))
	}
	bad := a.backup(t)
	a.waitArchived(t, bad.Position.LSN)
	c.waitSettled("a")
	if _, err := c.nodes["c"].promote(admin.PromoteRequest{Before: "DEL user:*", AcceptCut: true}); err != nil {
		t.Fatal(err)
	}
	c.waitSettled("c")
	n := c.nodes["c"]
	for _, further := range []bool{false, true} {
		for i := 0; further && i < 40; i++ {
			n.mustSet(fmt.Sprintf("new%d", i))
		}
		at, digest := n.digestNow(t)
		if further != (at.LSN > bad.Position.LSN) {
			t.Fatalf("the history is at %s, the backup at %s", at, bad.Position)
		}
		n.waitArchived(t, at.LSN)
		r, err := builder.Run(t.Context(), builder.Options{Archive: c.openArchive(t, dir, ""), Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir()})
		if err != nil || r.Backup != good.ID || r.Digest.Hash != digest {
			t.Errorf("restored %+v, want backup %s and digest %s: %v", r, good.ID, digest, err)
		}
	}
	dr := newCluster(t, 0, func(_ string, o *Options) {
		o.Cluster = "shop-dr"
		o.Ship.URL, o.Ship.Of, o.Ship.Every = "file://"+dir, "shop", 10*time.Millisecond
	}, "z")
	dr.start()
	until(t, func() error {
		if x, y := n.localDigest(t), dr.nodes["z"].localDigest(t); x.Hash != y.Hash {
			return fmt.Errorf("the shipped state is %+v, the active's %+v: %s", y, x, dr)
		}
		return nil
	})
}

// A new active uploads records that are missing from the archive if its log still has them.
func TestArchiveBackfilled(t *testing.T) { bubble.Test(t, testArchiveBackfilled) }
func testArchiveBackfilled(t *testing.T) {
	c, dir := newArchivingCluster(t, nil)
	a := c.nodes["a"]
	b := a.backup(t)
	for i := range 5 {
		a.mustSet(fmt.Sprintf("k%d", i))
		a.waitArchived(t, a.logEnd().LSN)
	}
	ar := c.openArchive(t, dir, "")
	chunks, err := ar.Chunks(t.Context())
	if err != nil || len(chunks) < 5 {
		t.Fatalf("%d pieces: %v", len(chunks), err)
	}
	lost, err := filepath.Glob(filepath.Join(dir, fmt.Sprintf("shop/default/log/%020d-*", chunks[len(chunks)-3].First)))
	if err != nil || len(lost) != 1 || os.Remove(lost[0]) != nil {
		t.Fatalf("%v, %v", lost, err)
	}
	if _, err := ar.Check(t.Context(), false, nil); err == nil {
		t.Fatal("the gap is not found")
	}
	c.promote("b")
	c.waitSettled("b")
	until(t, func() error {
		r, err := ar.Check(t.Context(), false, nil)
		if end := c.nodes["b"].logEnd(); err == nil && (r.To != end || r.From.LSN > b.Position.LSN) {
			err = fmt.Errorf("%+v, the log ends at %s", r, end)
		}
		return err
	})
	until(t, func() error { // the check has noted the gap, and only a backup ends a noted gap
		if alarm := c.nodes["b"].alarm(archiving.AlarmArchive); alarm != "" {
			return errors.New(alarm)
		}
		return nil
	})
}

// A recreated cluster does not write to the old cluster's archive.
func TestArchiveOfAnotherCluster(t *testing.T) { bubble.Test(t, testArchiveOfAnotherCluster) }
func testArchiveOfAnotherCluster(t *testing.T) {
	old, dir := newArchivingCluster(t, nil)
	for i := range 10 {
		old.nodes["a"].mustSet(fmt.Sprintf("k%d", i))
	}
	old.nodes["a"].waitArchived(t, old.nodes["a"].logEnd().LSN)
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Archive.URL, o.Archive.Interval = "file://"+dir, 10*time.Millisecond
	}, "a", "b")
	c.start()
	until(t, func() error {
		_, err := c.nodes["a"].promote(admin.PromoteRequest{Bootstrap: true})
		return err
	})
	for _, active := range []string{"a", "b"} { // a higher epoch makes no difference
		c.promote(active)
		m := c.nodes[active]
		m.mustSet("new")
		c.waitSettled(active)
		until(t, func() error {
			if text := m.alarm(archiving.AlarmArchive); !strings.Contains(text, "another history") {
				return fmt.Errorf("alarm %q", text)
			}
			return nil
		})
		for _, n := range c.names {
			if _, err := admin.Backup.Run(t.Context(), c.nodes[n].api(), admin.BackupRequest{}, ignore); err == nil {
				t.Errorf("%s made a backup in the other one's archive", n)
			}
		}
	}
}
