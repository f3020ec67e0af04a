package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/group/verify"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/settings"
	"repld/snapshot"
	"repld/test/support/bubble"
	"repld/test/support/marked"
	"repld/test/support/respclient"
)

var forcedPurge = admin.PurgeRequest{Force: true}

// resumed returns the request that a purge has named as its remedy.
func resumed(r admin.PurgeResult) admin.PurgeRequest {
	return admin.PurgeRequest{Force: true, Resume: r.Remains[0].Command[4]}
}

func (m *testNode) send(commands ...[]string) {
	m.t.Helper()
	conn := respclient.New(m.serve(m.t)(), waitTimeout)
	for _, args := range commands {
		if _, err := conn.Do(args...); err != nil {
			m.t.Fatalf("%.80s: %v", strings.Join(args, " "), err)
		}
	}
}

// deleteSecret leaves the marker in the log, tables and checkpoints of the nodes that apply it.
func (c *cluster) deleteSecret() {
	c.deleteAfterCheckpoints([][]string{{"SET", "secret", marked.Marker}}, [][]string{{"DEL", "secret"}})
}

func (c *cluster) deleteAfterCheckpoints(writes, deletions [][]string) {
	c.nodes["a"].send(writes...)
	c.waitSettled("a")
	for _, m := range c.nodes {
		requireNoError(c.t, m.group.Store.CreateCheckpoint(c.t.Context()))
	}
	c.nodes["a"].send(deletions...)
	c.waitSettled("a")
}

// purge requires that exactly the named nodes are reported as purged, and have no marker.
func (c *cluster) purge(req admin.PurgeRequest, purged, remains string) admin.PurgeResult {
	c.t.Helper()
	r, err := admin.Purge.Run(c.t.Context(), c.nodes["a"].api(), req, ignore)
	requireNoError(c.t, err)
	var what []string
	for _, left := range r.Remains {
		what = append(what, left.What)
	}
	if strings.Join(r.Purged, "") != purged || !regexp.MustCompile(remains).MatchString(strings.Join(what, "|")) {
		c.t.Fatalf("want %q purged, and %q: %+v", purged, remains, r)
	}
	for _, name := range c.names {
		files, err := marked.Files(c.disks[name], "data")
		if err != nil || (files == nil) != slices.Contains(r.Purged, name) {
			c.t.Fatalf("%s has the marker in %v: %v", name, files, err)
		}
	}
	return r
}

// R38: no file has a deleted value after a purge, and the group works as before.
func TestPurgeErasesEveryType(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := runningPair(t, nil)
		a := c.nodes["a"]
		a.send([]string{"CONFIG", "SET", "json-enabled", "yes"})
		writes, deletions := marked.Commands("key")
		many := []string{"MSET"}
		for i := range 3000 {
			many = append(many, fmt.Sprint(i), marked.Marker)
		}
		other := []string{"SELECT", "1"}
		c.deleteAfterCheckpoints(append(writes, other, many), append(deletions, other, []string{"FLUSHDB"}))
		plan := c.purge(admin.PurgeRequest{}, "", "^$")
		if costs := fmt.Sprint(plan.Costs); !strings.Contains(costs, "b drops its checkpoint") {
			t.Error(costs)
		}
		c.purge(forcedPurge, "ab", "^$")
		c.purge(forcedPurge, "ab", "^$")
		if a.logStart() == a.logEnd() {
			t.Error("the log has no frame that tells its time")
		}
		c.stop("a")
		requireNoError(t, c.disks["a"].RemoveAll(a.file(datadir.State)))
		c.start("a")
		c.promote("b")
		c.waitSettled("b")
		c.nodes["b"].digestNow(t)
		if c.nodes["a"].get("kept") != "kept" {
			t.Error("the rebuilt state lacks a key")
		}
	})
}

// R38: a purge names what it has to leave, and its remedy then removes that.
func TestPurgeNamesWhatRemains(t *testing.T) {
	bubble.Run(t, "absent standby", func(t *testing.T) {
		c := startThreeNodes(t, nil)
		c.deleteSecret()
		c.stop("c")
		c.purge(admin.PurgeRequest{}, "", "files of c: it does not answer.*on c cannot be compared")
		first := c.purge(forcedPurge, "", "files of c: it does not answer.*on c cannot be compared")
		c.start("c")
		c.waitSettled("a")
		if c.nodes["c"].logStart().LSN != 0 {
			t.Error("the standby has needed a snapshot")
		}
		c.purge(resumed(first), "abc", "^$")
	})
	bubble.Run(t, "lagged and held standbys", func(t *testing.T) {
		const delay = 5 * time.Second
		c := startThreeNodes(t, func(name string, o *Options) {
			if name == "c" {
				o.Mode, o.ApplyDelay = settings.ModeLagged, delay
			}
		})
		c.deleteSecret()
		requireNoError(t, c.nodes["b"].group.Hold.Begin("test"))
		first := c.purge(forcedPurge, "", "b: it is held.*on b cannot be compared")
		requireNoError(t, c.nodes["b"].group.Hold.Release())
		second := c.purge(resumed(first), "ab", "lagged standby c")
		if second.EndsByItself() || c.nodes["c"].applied().LSN >= second.LSN {
			t.Errorf("the lagged standby is at %v: %+v", c.nodes["c"].applied(), second)
		}
		time.Sleep(delay + time.Second)
		a := c.nodes["a"]
		undo := a.group.Store.Ring.List()[0]
		a.mustSet("mistake")
		c.purge(resumed(second), "abc", "^$")
		if a.group.Store.Ring.List()[0].ID != undo.ID || a.logStart().LSN > undo.Position.LSN {
			t.Error("the points since the second run have ended")
		}
	})
	bubble.Run(t, "saved result", func(t *testing.T) {
		c := newCluster(t, 0, nil, "a")
		c.start()
		c.waitSettled("a")
		pop := []string{"REPLD.ONCE", "id", "905000", "LPOP", "queue"}
		c.nodes["a"].send([]string{"RPUSH", "queue", marked.Marker}, pop)
		expires := time.Now().Add(904 * time.Second)
		first := c.purge(forcedPurge, "", "1 saved result")
		c.purge(resumed(first), "", "1 saved result")
		time.Sleep(10 * time.Second)
		c.nodes["a"].send([]string{"REPLD.ONCE", "later", "600000", "INCRBY", "n", "7"})
		if c.purge(resumed(first), "a", "^$"); time.Now().Before(expires) {
			t.Error("the result was deleted early")
		}
	})
	bubble.Run(t, "pending salvage", func(t *testing.T) {
		c := startThreeNodes(t, laggedC)
		c.nodes["a"].mustSet("kept", "mistake")
		c.deleteSecret()
		_, err := c.nodes["c"].promote(admin.PromoteRequest{Before: "SET mistake", AcceptCut: true})
		requireNoError(t, err)
		c.waitSettled("c")
		// Only nodes that have rejoined by a snapshot have the records.
		requireNoError(t, c.disks["c"].RemoveAll(c.nodes["c"].file(datadir.Diverged)))
		c.nodes["c"].send([]string{"SET", "secret", marked.Marker}, []string{"DEL", "secret"})
		for _, left := range c.purge(forcedPurge, "", "diverged.*log of c, which a salvage").Remains {
			if left.Command[0] == "rm" {
				_, path, _ := strings.Cut(left.Command[2], "/data/")
				requireNoError(t, c.disks[left.Node].RemoveAll("data/"+path))
			}
		}
		c.purge(forcedPurge, "abc", "^$")
	})
}

// R38: a purge outlasts the results of the Go client, and says that it waits.
func TestPurgeAwaitsResults(t *testing.T) {
	for name, idle := range map[string]time.Duration{"same epoch": 0, "kept longer after a restart": 2 * time.Minute} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 0, useDefaultHeartbeatsFor, "a")
			c.start()
			c.waitSettled("a")
			c.nodes["a"].send([]string{"RPUSH", "queue", marked.Marker}, []string{"REPLD.ONCE", "id", "600000", "LPOP", "queue"})
			if idle > 0 {
				c.stop("a")
				time.Sleep(idle)
				c.start()
				c.waitSettled("a")
			}
			const wait = "10m0s for saved results"
			if plan := c.purge(admin.PurgeRequest{}, "", "^$"); !strings.Contains(plan.Notes[0], wait) {
				t.Error(plan.Notes)
			}
			said := false
			r, err := admin.Purge.Run(t.Context(), c.nodes["a"].api(), forcedPurge, func(e admin.Event) {
				said = said || strings.Contains(e.Message, wait)
			})
			files, _ := marked.Files(c.disks["a"], "data")
			if err != nil || !said || len(r.Purged) != 1 || len(r.Remains) != 0 || files != nil {
				t.Errorf("%+v, %v; announced: %t; the marker is in %v", r, err, said, files)
			}
		})
	}
}

// R38: a result that is saved during the wait keeps its value, so the purge must not claim it.
func TestPurgeClaimsNoDeletionDuringItsWait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, useDefaultHeartbeatsFor, "a")
		c.start()
		c.waitSettled("a")
		a := c.nodes["a"]
		a.send([]string{"RPUSH", "queue", "x", marked.Marker}, []string{"REPLD.ONCE", "1", "5000", "LPOP", "queue"})
		before := a.group.Log.End().LSN
		r, err := admin.Purge.Run(t.Context(), a.api(), forcedPurge, func(e admin.Event) {
			if strings.Contains(e.Message, "for saved results") {
				a.send([]string{"REPLD.ONCE", "2", "600000", "LPOP", "queue"})
			}
		})
		files, _ := marked.Files(c.disks["a"], "data")
		if err != nil || r.LSN != before || files == nil {
			t.Errorf("%+v, %v; want LSN %d; the marker is in %v", r, err, before, files)
		}
	})
}

func useDefaultHeartbeatsFor(_ string, o *Options) { useDefaultHeartbeats(o) }

func TestPurgeEmptiesTheSlowlog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := runningPair(t, nil)
		a := c.nodes["a"]
		hasMarker := func() bool {
			entries, err := respclient.New(a.serve(t)(), waitTimeout).Do("SLOWLOG", "GET")
			requireNoError(t, err)
			return strings.Contains(fmt.Sprintf("%s", entries), marked.Marker)
		}
		a.send([]string{"CONFIG", "SET", "slowlog-log-slower-than", "0"})
		c.deleteSecret()
		before := hasMarker()
		c.purge(forcedPurge, "ab", "^$")
		if after := hasMarker(); !before || after {
			t.Errorf("the SLOWLOG has the value before the purge: %t, and after it: %t", before, after)
		}
	})
}

// R38: the event of a purge tells a complete one from one that has left values.
func TestPurgeEventHasTheOutcome(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, nil)
		a := c.nodes["a"]
		requireEvent := func(want string) {
			t.Helper()
			r, err := admin.Purge.RunFor(t.Context(), a.api(), admin.Caller{}, forcedPurge, func(error) bool { return false })
			requireNoError(t, err)
			all, _ := a.events.Since(0, 0)
			all = slices.DeleteFunc(all, func(e events.Event) bool { return e.AttrText("verb") != "purge" })
			e := all[len(all)-1]
			got := fmt.Sprintf("%s|%s|%s|%s", e.AttrText("ok"), e.AttrText("purged"), e.AttrText("remains"), e.AttrText("remains.1"))
			if got != want || e.AttrText("lsn") != fmt.Sprint(uint64(r.LSN)) {
				t.Errorf("want %q and LSN %d: %+v", want, r.LSN, e)
			}
		}
		c.deleteSecret()
		requireEvent("true|a,b,c|0|")
		c.stop("c")
		requireEvent("false||2|the files of c: it does not answer (no end date)")
	})
}

// R26, R38: the log stays until it is archived, and only the printed commands change the archive.
func TestPurgeAndTheArchive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		store, err := archive.OpenStore("file://" + dir)
		requireNoError(t, err)
		faulty := &faultyStore{Store: store}
		c := runningPair(t, func(_ string, o *Options) {
			useDefaultHeartbeats(o)
			o.Archive.Store, o.Archive.BackupEvery, o.Archive.Retain = faulty, time.Hour, time.Hour
		})
		a := c.nodes["a"]
		a.send([]string{"SET", "secret", marked.Marker})
		old := a.backup(t)
		ar := c.openArchive(t, dir, "")
		requireNoError(t, ar.SetProtected(t.Context(), old.ID, true))
		faulty.down.Store(true)
		c.deleteSecret()
		c.purge(forcedPurge, "", "not archived.*which the archive")
		faulty.down.Store(false)
		faulty.noBackups.Store(true)
		c.purge(forcedPurge, "", "which the archive")
		faulty.noBackups.Store(false)
		if plan := c.purge(admin.PurgeRequest{}, "", "^$"); !strings.Contains(plan.Costs[0], "which lists LSN") {
			t.Error(plan.Costs)
		}
		if r := c.purge(forcedPurge, "ab", "protected backup "+old.ID); !r.Remains[1].Until.IsZero() {
			t.Errorf("the log after a protected backup has an end date: %+v", r)
		}
		requireNoError(t, ar.SetProtected(t.Context(), old.ID, false))
		r := c.purge(forcedPurge, "ab", `^the backups and log in the archive before backup \w+$`)
		before, err := marked.Files(vfs.Default, dir)
		requireNoError(t, err)
		if r.EndsByItself() {
			t.Errorf("a backup that was taken by hand has an end date: %+v", r)
		}
		policy, err := ar.PolicyBefore(t.Context(), archive.RetentionPolicy{}, r.Remains[0].Command[4])
		requireNoError(t, err)
		_, err = ar.Expire(t.Context(), policy)
		requireNoError(t, err)
		r = c.purge(forcedPurge, "ab", `^the backups and log in the archive before backup \w+$`)
		if after, err := marked.Files(vfs.Default, dir); !r.EndsByItself() || len(before) < 2 || after != nil || err != nil {
			t.Errorf("the marker was in %v, and is in %v: %v, %+v", before, after, err, r)
		}
	})
}

// R38: a lagged log-shipping standby names the deletions that it has received but not applied.
func TestPurgeOfLaggedShippingStandby(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const delay = 5 * time.Second
		c, dir := newArchivingCluster(t, nil)
		a := c.nodes["a"]
		a.mustSet("k")
		a.backup(t)
		dr := newShippingCluster(t, dir, func(o *Options) { o.Mode, o.ApplyDelay = settings.ModeLagged, delay })
		dr.start()
		z := dr.nodes["z"]
		bubble.Settle()
		c.deleteSecret()
		_, err := admin.Purge.Run(t.Context(), a.api(), forcedPurge, ignore)
		requireNoError(t, err)
		first, err := admin.Purge.Run(t.Context(), z.api(), forcedPurge, ignore)
		if err != nil || first.EndsByItself() {
			t.Fatalf("before the delay: %+v, %v", first, err)
		}
		time.Sleep(delay + time.Second)
		last, err := admin.Purge.Run(t.Context(), z.api(), resumed(first), ignore)
		requireNoError(t, err)
		if files, err := marked.Files(dr.disks["z"], "data"); !last.EndsByItself() || files != nil || err != nil {
			t.Errorf("after the delay: %+v, the marker is in %v, %v", last, files, err)
		}
		c.stop("a")
		c.stop("b")
		requireNoError(t, os.RemoveAll(dir))
		if _, err := admin.Purge.Run(t.Context(), z.api(), forcedPurge, ignore); admin.CodeOf(err) != admin.CodeRefused {
			t.Errorf("without the source's archive: %v", err)
		}
	})
}

// R38: beside a wrong copy, the log, checkpoints and backups may have the only right data.
func TestPurgeGivesUpNothingIfCopiesDiffer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := runningPair(t, func(_ string, o *Options) { o.Archive.URL = "file://" + dir })
		c.nodes["a"].mustSet("balance")
		c.nodes["a"].backup(t)
		c.deleteSecret()
		c.stop("b")
		c.tamperRow("b", "\x01balance", "\x00\x00planted")
		c.start("b")
		c.waitSettled("a")
		a, b := c.nodes["a"], c.nodes["b"]
		undo := a.group.Store.Ring.List()[0].ID
		requireNoError(t, b.group.Hold.Begin("test"))
		first := c.purge(forcedPurge, "", "the copy on b cannot be compared")
		requireNoError(t, b.group.Hold.Release())
		for _, req := range []admin.PurgeRequest{resumed(first), forcedPurge} {
			_, err := admin.Purge.Run(t.Context(), a.api(), req, ignore)
			if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), "differ") {
				t.Fatalf("%+v: %v", req, err)
			}
			if a.alarm(verify.AlarmDiffers) == "" {
				t.Error("no alarm")
			}
			a.group.Alarms.Clear(verify.AlarmDiffers) // as a restart does
			b.group.Alarms.Clear(verify.AlarmDiffers)
		}
		backups, err := c.openArchive(t, dir, "").Backups(t.Context())
		requireNoError(t, err)
		if len(backups) != 1 || a.logStart().LSN != 0 || a.group.Store.Ring.List()[0].ID != undo {
			t.Errorf("%d backups, and the log begins at %v", len(backups), a.logStart())
		}
		_, err = a.verify(t, admin.VerifyRequest{RepairFrom: "a"})
		requireNoError(t, err)
		c.waitSettled("a")
		r, err := admin.Purge.Run(t.Context(), a.api(), forcedPurge, ignore)
		if err != nil || len(r.Purged) != 2 {
			t.Errorf("after the repair: %+v, %v", r, err)
		}
	})
}

func TestPurgeDoesNotAwaitAnAbandonedComparison(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := runningPair(t, func(_ string, o *Options) { o.Limits.DigestRate = 64 << 10 })
		a := c.nodes["a"]
		for i := range 20 {
			a.mustPut(t, fmt.Sprint("key", i), strings.Repeat("v", 100<<10))
		}
		c.deleteSecret()
		for range 2 {
			ctx, cancel := context.WithCancel(t.Context())
			_, err := admin.Purge.Run(ctx, a.api(), forcedPurge, func(e admin.Event) {
				if strings.Contains(e.Message, "older reader") {
					t.Error(e.Message)
				}
				if strings.Contains(e.Message, "still reading") {
					cancel()
				}
			})
			if cancel(); err == nil {
				t.Fatal("the comparison was not interrupted")
			}
		}
	})
}

func TestPurgeCanBeInterrupted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 40)
		c := runningPair(t, func(_ string, o *Options) { o.FS = freeSpaceFS{o.FS, free.Load} })
		c.deleteSecret()
		purgeWith := func(ctx context.Context, at string, fault func()) (admin.PurgeResult, error) {
			return admin.Purge.Run(ctx, c.nodes["a"].api(), forcedPurge, func(e admin.Event) {
				if strings.HasPrefix(e.Message, at) {
					fault()
				}
			})
		}
		for _, at := range []string{"finishing", "b: compacting", "a: compacting", "comparing", "b: checking", "a: checking"} {
			ctx, cancel := context.WithCancel(t.Context())
			if _, err := purgeWith(ctx, at, cancel); err == nil {
				t.Errorf("canceled at %q, but no error", at)
			}
			cancel()
		}
		r, err := purgeWith(t.Context(), "a: compacting", func() {
			c.stop("b")
			c.start("b")
			c.nodes["a"].mustSet("replicated")
		})
		if err != nil || len(r.Purged) > 0 || r.EndsByItself() {
			t.Errorf("after a restart of b: %+v, %v", r, err)
		}
		free.Store(0)
		if _, err := purgeWith(t.Context(), "", t.Fail); admin.CodeOf(err) != admin.CodeRefused {
			t.Errorf("without disk space: %v", err)
		}
		free.Store(1 << 40)
		c.purge(forcedPurge, "ab", "^$")
	})
}

// A purged single node cannot rebuild its state. A verify that meets damage stops it only once.
// Faults: P6 (the log replays the mark of that verify)
func TestPurgedSingleNodeServesWhatIsReadable(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil, "a")
		c.start()
		c.waitSettled("a")
		a, disk := c.nodes["a"], c.disks["a"]
		for i := range 2000 {
			a.mustPut(t, fmt.Sprint("key", i), rand.Text())
		}
		c.purge(forcedPurge, "a", "^$")
		table := slices.MaxFunc(a.group.Store.Ring.List()[0].Files, func(x, y snapshot.File) int {
			return cmp.Compare(strings.Count(x.Name, ".sst")*int(x.Size), strings.Count(y.Name, ".sst")*int(y.Size))
		})
		c.stop("a")
		f, err := disk.OpenReadWrite(disk.PathJoin(a.file(datadir.State), table.Name), vfs.WriteCategoryUnspecified)
		requireNoError(t, err)
		_, err = f.WriteAt([]byte("damage"), table.Size/2)
		requireNoError(t, errors.Join(err, f.Close()))
		c.start()
		c.waitSettled("a")
		a = c.detach("a")
		_, _ = a.compareDigests(t.Context()) // the node stops meanwhile
		if err := mustReceive(t, a.ended, "the stop"); !errors.Is(err, kv.ErrCorrupt) {
			t.Fatal(err)
		}
		c.start()
		time.Sleep(time.Second)
		if c.nodes["a"].get("key0") == "" {
			t.Error("an intact key is missing")
		}
	})
}
