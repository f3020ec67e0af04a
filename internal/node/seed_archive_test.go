package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// newSeedingCluster returns an archiving cluster with short logs, a backup and later writes. Node c
// is stopped with an empty disk, ready to be seeded from the archive.
func newSeedingCluster(t *testing.T, store archive.Store, more func(name string, o *Options)) *cluster {
	t.Helper()
	c := startThreeNodes(t, func(name string, o *Options) {
		withSmallLog(128<<10)(name, o)
		o.Archive.Store, o.Archive.Interval, o.Archive.Seed = store, 10*time.Millisecond, "archive"
		if more != nil {
			more(name, o)
		}
	})
	a := c.nodes["a"]
	a.mustSet("oldest")
	a.fillArchived(t, 512<<10)
	a.backup(t)
	a.mustPut(t, "oldest", "changed")
	a.fillArchived(t, 512<<10)
	until(t, func() error {
		if a.logStart().LSN <= a.logEnd().LSN/2 {
			return fmt.Errorf("the log of the active is not trimmed: it begins behind %d", a.logStart().LSN)
		}
		return nil
	})
	c.stop("c")
	c.disks["c"] = vfs.NewMem()
	a.waitArchived(t, a.logEnd().LSN)
	return c
}

// fillArchived is like fill, but waits for the archive, because trimming unarchived records would
// leave a gap.
func (m *testNode) fillArchived(t *testing.T, bytes int64) {
	t.Helper()
	const step = 64 << 10
	for range bytes / step {
		m.fill(step)
		m.waitArchived(t, m.logEnd().LSN)
	}
}

func newDirStore(t *testing.T) (archive.Store, string) {
	t.Helper()
	dir := t.TempDir()
	s, err := archive.OpenStore("file://" + dir)
	if err != nil {
		t.Fatal(err)
	}
	return s, dir
}

// waitSeeded waits until c follows the active as a voter with an equal state, and returns how it
// was seeded.
func (c *cluster) waitSeeded(t *testing.T, active string) admin.SeedStatus {
	t.Helper()
	c.nodes[active].mustSet("after the seeding")
	c.waitSettled(active)
	c.nodes[active].expectReplicasEqual(t)
	s := c.nodes["c"].nodeStatus().Seed
	if s == nil || s.Running {
		t.Fatalf("seed of c: %+v", s)
	}
	return *s
}

// A blank standby gets its state and log from the archive and only the remaining log from the
// active. It counts only once it has caught up (R11).
func TestSeedFromArchive(t *testing.T) { bubble.Test(t, testSeedFromArchive) }
func testSeedFromArchive(t *testing.T) {
	store, _ := newDirStore(t)
	c := newSeedingCluster(t, store, nil)
	c.start("c")
	s := c.waitSeeded(t, "a")
	if s.From != "archive" || s.Snapshot == "" || s.Archived <= s.Position.LSN || s.Note != "" {
		t.Fatalf("seed %+v", s)
	}
	if fileExists(t, c.disks["c"], "data/groups/default/"+"seed.archive") {
		t.Error("the note of the seeding is still there")
	}
	// c is no longer blank, so after a restart it uses only the active.
	c.stop("c")
	c.start("c")
	c.nodes["a"].mustSet("and on")
	c.waitSettled("a")
	if s := c.nodes["c"].nodeStatus().Seed; s != nil {
		t.Errorf("seeded again: %+v", s)
	}
}

// If the archive is unusable, the active seeds the standby and the status shows why.
func TestSeedFallsBack(t *testing.T) {
	testenv.Long(t)
	remove := func(folder string) func(t *testing.T, dir string, f *faultyStore) {
		return func(t *testing.T, dir string, _ *faultyStore) {
			// The archiver may be writing there.
			until(t, func() error { return os.RemoveAll(filepath.Join(dir, "shop", "default", folder)) })
		}
	}
	each := func(folder string, change func(b []byte) []byte) func(t *testing.T, dir string, f *faultyStore) {
		return func(t *testing.T, dir string, _ *faultyStore) {
			err := filepath.Walk(filepath.Join(dir, "shop", "default", folder), func(path string, i os.FileInfo, err error) error {
				if err != nil || i.IsDir() {
					return err
				}
				b, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				return os.WriteFile(path, change(b), 0o600)
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	flip := func(b []byte) []byte {
		if len(b) > 0 { // a state has empty files
			b[len(b)/2] ^= 1
		}
		return b
	}
	for _, tc := range []struct {
		name, from, says string
		harm             func(t *testing.T, dir string, f *faultyStore)
	}{
		{"no archive", "a", "there is no archive of cluster shop", remove("")},
		{"no backup", "a", "there is no backup of shop", remove("backups")},
		{"damaged files", "a", "object is damaged", each("objects", flip)},
		{"files are missing", "a", "no such object", remove("objects")},
		{"damaged manifest", "a", "checksum does not match", each("backups", flip)},
		{"no log", "a", "the active's log starts after LSN|gap in the archived log", remove("log")},
		{"damaged log", "a", "the archived log was usable only up to LSN", each("log", flip)},
		{"out of order", "a", "out of order", func(_ *testing.T, _ string, f *faultyStore) { f.down.Store(true) }},
	} {
		bubble.Run(t, tc.name, func(t *testing.T) {
			store, dir := newDirStore(t)
			f := &faultyStore{Store: store}
			c := newSeedingCluster(t, f, nil)
			f.noWrites.Store(true) // or the active would repair the archive at once
			tc.harm(t, dir, f)
			c.start("c")
			s := c.waitSeeded(t, "a")
			if s.From != tc.from || !regexp.MustCompile(tc.says).MatchString(s.Note) {
				t.Fatalf("seed %+v, want %q from %s", s, tc.says, tc.from)
			}
		})
	}
}

// slowStore blocks after a number of file reads, until the reader cancels.
type slowStore struct {
	archive.Store
	left    atomic.Int64
	reached chan struct{} // capacity 1
	reads   atomic.Int64
}

func (s *slowStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if strings.Contains(key, "/objects/") {
		if s.left.Add(-1) < 0 {
			select {
			case s.reached <- struct{}{}:
			default:
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		s.reads.Add(1) // several downloads run at once, so those that hang do not count
	}
	return s.Store.Get(ctx, key)
}

// Seeding is interrupted by a shutdown or by another node's epoch (R3), and resumes without
// fetching completed files again.
func TestSeedingIsInterrupted(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSeedingIsInterrupted)
}
func testSeedingIsInterrupted(t *testing.T) {
	store, _ := newDirStore(t)
	slow := &slowStore{Store: store, reached: make(chan struct{}, 1)}
	slow.left.Store(1 << 30)
	c := newSeedingCluster(t, slow, func(_ string, o *Options) { o.Archive.CandidateWait = waitTimeout })
	ar, err := archive.Open(t.Context(), archive.Options{Store: store, Cluster: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	all, err := ar.Backups(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	files := int64(len(all[len(all)-1].Files))
	slow.reads.Store(0)
	interrupted := 0
	for { // each run completes at least one file; an empty file is complete once created
		slow.left.Store(1)
		select {
		case <-slow.reached: // left from the previous run
		default:
		}
		c.start("c")
		stands := false
		until(t, func() error {
			select {
			case <-slow.reached:
				stands = true
			default:
				if c.nodes["c"].group.Survey.Answer().Blank {
					return errors.New("it neither reads the archive nor has a state")
				}
			}
			return nil
		})
		if !stands {
			break
		}
		if interrupted++; interrupted == 2 { // interrupt once with a new epoch
			c.promote("b")
			c.nodes["b"].mustSet("of the new epoch")
			c.promote("a")
		}
		c.stop("c")
	}
	c.waitSettled("a")
	if interrupted < 3 {
		t.Errorf("interrupted %d times", interrupted)
	}
	if s := c.waitSeeded(t, "a"); s.From != "archive" || s.Note != "" {
		t.Fatalf("seed %+v", s)
	}
	if n := slow.reads.Load(); n < files || n > 2*files {
		t.Errorf("%d reads of %d files", n, files)
	}
}

func (m *testNode) reseed(t *testing.T, req admin.ReseedRequest) admin.ReseedResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	r, err := admin.Reseed.Run(ctx, m.api(), req, ignore)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// If the archive is damaged, a reseed reports that and uses the active's state, or changes nothing
// if the archive was required. Only a running standby can be reseeded.
func TestReseedRefusedOrFromActive(t *testing.T) { bubble.Test(t, testReseedRefusedOrFromActive) }
func testReseedRefusedOrFromActive(t *testing.T) {
	store, dir := newDirStore(t)
	c := startThreeNodes(t, func(name string, o *Options) {
		if name != "c" {
			o.Archive.Store, o.Archive.Interval = store, 10*time.Millisecond
		}
	})
	a, b := c.nodes["a"], c.nodes["b"]
	a.load(t, 500)
	a.backup(t)
	c.waitSettled("a")
	a.expectReplicasEqual(t) // b must know that the backup is committed, or it would not read it
	matches, err := filepath.Glob(filepath.Join(dir, "shop", "default", "objects", "*", "*"))
	if err != nil || len(matches) == 0 {
		t.Fatal(matches, err)
	}
	for _, path := range matches {
		if err := os.WriteFile(path, bytes.Repeat([]byte("x"), 100), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	try := func(n *testNode, req admin.ReseedRequest) error {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		_, err := admin.Reseed.Run(ctx, n.api(), req, ignore)
		return err
	}
	for _, req := range []admin.ReseedRequest{{}, {Archive: true}, {Node: "a", Archive: true}} {
		if err := try(a, req); !refused(err) {
			t.Errorf("reseed of the active: %v", err)
		}
	}
	before := b.applied()
	if err := try(a, admin.ReseedRequest{Node: "b", Archive: true, Only: true}); !refused(err) || !strings.Contains(err.Error(), "damaged") {
		t.Fatalf("a damaged archive: %v", err)
	}
	if lacks, now := b.stateMissingReason(), b.applied(); lacks != "" || now.LSN < before.LSN {
		// It goes on applying.
		t.Errorf("a refused reseed changed the state: applied %s, was %s, lacks %q", now, before, lacks)
	}
	if fileExists(t, c.disks["b"], "data/groups/default/"+"incoming.backup") {
		t.Error("a refused reseed leaves files")
	}
	var usage *admin.Error
	if err := try(c.nodes["c"], admin.ReseedRequest{Archive: true}); !errors.As(err, &usage) || usage.Code != admin.CodeUsage {
		t.Errorf("without an archive: %v", err)
	}
	if err := b.group.Hold.Begin("test"); err != nil {
		t.Fatal(err)
	}
	if err := try(b, admin.ReseedRequest{Archive: true}); !refused(err) {
		t.Errorf("reseed of a held node: %v", err)
	}
	if err := b.group.Hold.Release(); err != nil {
		t.Fatal(err)
	}
	r := b.reseed(t, admin.ReseedRequest{Archive: true})
	if r.From != "a" || !strings.Contains(r.Note, "damaged") {
		t.Fatalf("%+v", r)
	}
	a.expectReplicasEqual(t)
}
