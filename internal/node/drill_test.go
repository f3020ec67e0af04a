//go:build integration

package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/drill"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/crashmem"
	"repld/test/support/freeport"
)

func (m *testNode) runDrill(t *testing.T) (admin.DrillResult, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	return m.group.Drills.Drill(ctx, false, func(string) {})
}

// runDrillUntilPassed retries until a drill meets its objectives, because on a busy machine the
// active may not respond in time.
func (m *testNode) runDrillUntilPassed(t *testing.T) (r admin.DrillResult) {
	t.Helper()
	until(t, func() (err error) {
		if r, err = m.runDrill(t); err != nil || r.Error != "" {
			t.Fatalf("%+v, %v", r, err)
		}
		if !r.OK {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	return r
}

// tables reads the live tables of a node.
func (c *cluster) tables(name string) map[string]string {
	c.t.Helper()
	fs, dir := c.disks[name], "data/groups/default/state"
	names, err := fs.List(dir)
	if err != nil {
		c.t.Fatal(err)
	}
	all := map[string]string{}
	for _, n := range names {
		if strings.HasSuffix(n, ".sst") {
			all[n] = string(readWholeFile(c.t, fs, fs.PathJoin(dir, n)))
		}
	}
	return all
}

func readWholeFile(t testing.TB, fs vfs.FS, path string) []byte {
	t.Helper()
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, info.Size())
	if _, err := f.ReadAt(b, 0); err != nil && len(b) > 0 {
		t.Fatal(err)
	}
	return b
}

// A drill on a lagged standby replays the unapplied records and serves. It leaves no trace in the
// state, the log or on disk, and does not affect the cluster.
func TestDrill(t *testing.T) {
	realClocks(t)
	c := startThreeNodes(t, func(name string, o *Options) {
		laggedC(name, o)
		o.Objectives.RTO = time.Minute
	})
	a, lag := c.nodes["a"], c.nodes["c"]
	a.load(t, 2000)
	c.waitSettled("a")
	before, digest := c.tables("c"), lag.applied()
	log := lag.logEnd()
	r := lag.runDrillUntilPassed(t)
	if r.Records == 0 || r.End != log || r.Keys != 2000+1 || r.ReplayRate <= 0 || r.RTO <= 0 || r.RPORecords != 0 || r.Probe != "SET and GET" {
		t.Errorf("%+v", r)
	}
	if r.Epoch <= log.Epoch {
		t.Errorf("the fork wrote in epoch %d", r.Epoch)
	}
	if got := lag.applied(); got != digest {
		t.Errorf("the live state moved from %s to %s", digest, got)
	}
	if e := a.fenceEpoch(); e != log.Epoch || lag.fenceEpoch() != e {
		t.Errorf("epochs after the drill: %d and %d, before %d", e, lag.fenceEpoch(), log.Epoch)
	}
	after := c.tables("c")
	for n, text := range before {
		if after[n] != text {
			t.Errorf("table %s was changed", n)
		}
	}
	if fileExists(t, c.disks["c"], "data/drill") {
		t.Error("the fork is still there")
	}
	a.mustSet("goes on")
	c.waitSettled("a")
	if s := lag.nodeStatus().Drill; s == nil || !s.OK {
		t.Errorf("status: %+v", s)
	}
	if _, err := a.runDrill(t); !refused(err) {
		t.Errorf("a drill on the active: %v", err)
	}
	// A drill requested on the active runs on a standby.
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if r, err := admin.Drill.Run(ctx, a.api(), admin.DrillRequest{}, ignore); err != nil || r.Node == "a" {
		t.Errorf("%+v, %v", r, err)
	}
	if r, err := admin.Drill.Run(ctx, a.api(), admin.DrillRequest{Node: "c"}, ignore); err != nil || r.Node != "c" {
		t.Errorf("%+v, %v", r, err)
	}
}

// A missed objective raises an alarm that the next successful drill clears. An unreachable active
// makes the RPO unknown, which is not a success.
func TestDrillMisses(t *testing.T) {
	realClocks(t)
	rto := time.Nanosecond
	network := newLAN()
	c := startThreeNodes(t, func(name string, o *Options) {
		o.Listen, o.Dial, o.Objectives.RTO = network.listen(name), network.dialer(name), rto
	})
	c.nodes["a"].load(t, 200)
	c.waitSettled("a")
	b := c.nodes["b"]
	r, err := b.runDrill(t)
	if err != nil || r.OK || len(r.Missed) != 1 || !strings.HasPrefix(r.Missed[0], "RTO: ") {
		t.Fatalf("%+v, %v", r, err)
	}
	if b.alarm(drill.AlarmDrill) == "" {
		t.Error("no alarm")
	}
	rto = time.Minute
	c.stop("b")
	c.start("b")
	c.waitSettled("a")
	b = c.nodes["b"]
	network.partition()
	if r, err := b.runDrill(t); err != nil || r.OK || !slices.Contains(r.Missed, "RPO: not known") {
		t.Errorf("%+v, %v", r, err)
	}
	if b.alarm(drill.AlarmDrill) == "" {
		t.Error("no alarm of what is not known")
	}
	network.heal()
	b.runDrillUntilPassed(t)
	if text := b.alarm(drill.AlarmDrill); text != "" {
		t.Error(text)
	}
}

// The drill command receives the fork's socket. If it fails, the drill fails.
func TestDrillCommand(t *testing.T) {
	realClocks(t)
	c := startThreeNodes(t, func(_ string, o *Options) {
		o.Objectives.RTO, o.Drill.Command = time.Minute, []string{"/bin/sh", "-c", "cat; exit 7"}
	})
	c.waitSettled("a")
	r, err := c.nodes["b"].runDrill(t)
	if err == nil || !strings.Contains(err.Error(), "exit status 7") || r.OK || !strings.Contains(r.Probe, "socket") {
		t.Fatalf("%+v, %v", r, err)
	}
	if fileExists(t, c.disks["b"], "data/drill") {
		t.Error("the fork of a drill that failed is still there")
	}
}

// After kill -9 at any stage of a drill, simulated by cloning the disk, the node opens without the
// fork and with its state and log unchanged.
func TestDrillKilled(t *testing.T) {
	realClocks(t)
	mem, clones := crashmem.New(), map[string]*crashmem.FS{}
	c := newCluster(t, 1, func(name string, o *Options) {
		laggedC(name, o)
		o.Objectives.RTO = time.Minute
		if name == "c" {
			o.Drill.Stage = func(stage string) {
				clones[stage] = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			}
		}
	}, "a", "b", "c")
	c.disks["c"] = mem
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a, lag := c.nodes["a"], c.nodes["c"]
	a.load(t, 500)
	c.waitSettled("a")
	lag.runDrillUntilPassed(t)
	end, applied := lag.logEnd(), lag.applied()
	if len(clones) != 3 {
		t.Fatalf("stages: %v", clones)
	}
	for stage, fs := range clones {
		t.Run(stage, func(t *testing.T) {
			if !fileExists(t, fs, "data/drill/groups/default/state") {
				t.Fatal("there is no fork: the test shows nothing")
			}
			o := c.options("c")
			o.FS = fs
			o.Listen = freeport.Listen
			if _, err := kv.VerifyDir(t.Context(), fs, "data/groups/default/state", nil); err != nil {
				t.Fatal(err)
			}
			n, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			if fileExists(t, fs, "data/drill") {
				t.Error("the fork is still there")
			}
			if n.logEnd() != end || n.applied() != applied || n.fenceEpoch() != lag.fenceEpoch() {
				t.Errorf("log %s, state %s, epoch %d; want %s, %s, %d", n.logEnd(), n.applied(), n.fenceEpoch(), end, applied, lag.fenceEpoch())
			}
		})
	}
}

// A drill copies only the records that the state lacks, and needs space only for those.
func TestDrillNeedsSpaceForUnappliedLog(t *testing.T) {
	realClocks(t)
	c := startThreeNodes(t, func(name string, o *Options) {
		laggedC(name, o)
		o.Objectives.RTO = time.Minute
		o.WAL.SegmentSize = 256 << 10
		o.FS = freeSpaceFS{o.FS, func() uint64 { return 3 << 20 }}
	})
	for range 20 {
		value := make([]byte, 100<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
		c.nodes["a"].mustPut(t, "k", string(value))
	}
	c.waitSettled("a")
	c.nodes["b"].runDrillUntilPassed(t)
	if _, err := c.nodes["c"].runDrill(t); !strings.Contains(fmt.Sprint(err), "not enough disk space") {
		t.Errorf("on the lagged standby: %v", err)
	}
}
