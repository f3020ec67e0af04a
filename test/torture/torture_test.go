//go:build e2e

package torture

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

func TestMain(m *testing.M) {
	testenv.DefaultParallel(6)
	redis.SetLogger(&logging.VoidLogger{}) // clients of killed nodes log a lot
	code := m.Run()
	cluster.Cleanup()
	os.Exit(code)
}

var failpointsBuilt sync.Once

// build compiles a program that the packages do not contain.
func build(t *testing.T, tags, pkg, to string) {
	t.Helper()
	cmd := exec.Command("go", "build", "-ldflags=-w", "-tags", "pebblegozstd,"+tags, "-o", to, pkg)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
}

// keptOnFailure returns a temporary directory that is kept if the test fails, because the report
// refers to its logs.
func keptOnFailure(t *testing.T) string {
	dir, err := os.MkdirTemp("", t.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			_ = os.RemoveAll(dir) // a failure only wastes space
		}
	})
	return dir
}

func replayCommand(t *testing.T, seed uint64) string {
	return testenv.Replay(t.Name(), "REPLD_SEED="+strconv.FormatUint(seed, 10))
}

// runShort runs the short form of a scenario: one round of each of its faults. NIGHTLY=1 gives each
// a minute.
func runShort(t *testing.T, name string, inShort bool) {
	// A scenario mostly waits. On a busy machine, though, a node under strace stops answering.
	if name != "half-broken" {
		t.Parallel()
	}
	if testing.Short() && !inShort {
		testenv.OptIn(t, "NIGHTLY", "run this scenario in spite of -short")
	}
	o := Options{
		Repld: cluster.Binary(t, "repld"), Dir: keptOnFailure(t), Scenarios: []string{name},
		Budget: time.Second, Pace: 4 * time.Millisecond,
	}
	if testing.Short() {
		o.Budget = 200 * time.Millisecond
	} else { // the tag makes Go compile nearly everything again
		o.Failpoints = cluster.Binary(t, "repld-failpoints")
		failpointsBuilt.Do(func() { build(t, "failpoints", "repld/cmd/repld", o.Failpoints) })
	}
	if os.Getenv("NIGHTLY") == "1" {
		o.Budget, o.Pace = time.Minute, 0
	} else if name == "disk-loss" {
		o.Rounds = 4 // with each absence, and once the disk of a standby
	}
	if s := os.Getenv("REPLD_SEED"); s != "" {
		n, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		o.Seed = n
	}
	var said bytes.Buffer
	o.Logger = slog.New(slog.NewTextHandler(&said, nil))
	r, err := Run(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	var table bytes.Buffer
	r.Table(&table)
	t.Logf("replay: %s\n%s", replayCommand(t, r.Seed), table.String())
	switch row := r.Rows[0]; {
	case row.Result == Skipped:
		testenv.Missing(t, "scenario-"+name, "%s", row.Why)
	case row.Result != Passed:
		t.Errorf("%s\n%s", row.Why, said.String())
	case row.Acked == 0 || row.Rounds == 0:
		t.Errorf("nothing happened: %+v", row)
	}
}

// TestKill checks R1, R2, R7, R13 and R15 while nodes are killed at random times and during
// recovery.
// Faults: P1, P2 (SIGKILL of real processes at random); P5 (the SIGKILL that the kernel would send)
func TestKill(t *testing.T) { runShort(t, "kill", true) }

// TestFailpoints checks the same rules as TestKill, with kills at failpoints.
// Faults: P1 (SIGKILL of real processes at named steps of write, sync, send, ack, apply, flush,
// manifest, promotion)
func TestFailpoints(t *testing.T) { runShort(t, "failpoints", false) }

// TestRestartLoop checks that a crash loop consumes no epochs and no disk space.
// Faults: P6 (real processes in a crash loop, standby and active); P2 (killed while they start)
func TestRestartLoop(t *testing.T) { runShort(t, "restart-loop", false) }

// TestFreeze checks R2, R3, R9 and R15 for a frozen active.
// Faults: P3 (SIGSTOP and SIGCONT of the active, promotion in between); H9 (its suffix is
// quarantined)
func TestFreeze(t *testing.T) { runShort(t, "freeze", true) }

// TestAutomatic checks R1, R2, R5, R14 and R15 with automatic failover.
// Faults: P1 (SIGKILL of the active, automatic failover); P3 (SIGSTOP and SIGCONT of the active,
// automatic failover, reads linearizable)
func TestAutomatic(t *testing.T) { runShort(t, "automatic", false) }

// TestAutomaticFile is TestAutomatic with the token in a shared directory. No two actives may
// commit at the same time (R2).
// Faults: P1, P3 (automatic failover with the file store)
func TestAutomaticFile(t *testing.T) { runShort(t, "automatic-file", false) }

// TestAutomaticEtcd is TestAutomatic with the token in etcd.
// Faults: P1, P3 (automatic failover with the etcd store)
func TestAutomaticEtcd(t *testing.T) { runShort(t, "automatic-etcd", false) }

// TestHalfBroken checks may-stop beside a standby whose syncs hang or are slow (R34).
func TestHalfBroken(t *testing.T) { runShort(t, "half-broken", false) }

// TestSaturation checks that overload and packet loss cause no failover with the default settings.
// Faults: P4 (CPU and disk saturated: no false failover); W5 (20 % of all packets lost, automatic
// failover: none happens)
func TestSaturation(t *testing.T) { runShort(t, "saturation", false) }

// TestPowerAlone checks R1 and R8 on a real ext4 file system.
// Faults: D2, D21 (power cuts by FS_IOC_SHUTDOWN, all threads stopped, one node on one disk)
func TestPowerAlone(t *testing.T) { runShort(t, "power-alone", true) }

// R38: purges that are interrupted by kills and power cuts lose no write.
// Faults: P1, D2 (during a purge)
func TestPurge(t *testing.T) { runShort(t, "purge", true) }

// TestPower checks R1, R3 and R8 on a real ext4 file system, including during promotions.
// Faults: D2, D21 (power cuts of one node of three, also at failpoints); D22 (of a candidate: its
// epoch file is not older than what it was granted)
func TestPower(t *testing.T) { runShort(t, "power", false) }

// TestLossy checks R1 and R10 on a disk that reorders unsynced writes or drops data when a sync
// fails.
// Faults: D2 (FUSE: power cuts that keep any of the unsynced writes); D4 (FUSE: a failed sync that
// drops its pages); D16 (FUSE: slow syncs)
func TestLossy(t *testing.T) { runShort(t, "lossy", false) }

// TestWire checks R1, R2, R4 and R12 over faulty links.
// Faults: W1, W2 (links held by a proxy); W4 (reset and refused at random); W6 (delay); W7 (20
// bytes a second); W8 (both directions held); W11 (bits flipped)
func TestWire(t *testing.T) { runShort(t, "wire", false) }

// TestPartition checks R2 and R5 in network namespaces.
// Faults: W1, W2 (nftables, both ways and one way); W5 (1 to 20 % of packets dropped); H8
// (promotion on both sides)
func TestPartition(t *testing.T) { runShort(t, "partition", false) }

// TestMembers checks R1, R2 and R16 while nodes are replaced.
// Faults: M1, M2 (SIGKILL and nftables during a replacement in two groups)
func TestMembers(t *testing.T) { runShort(t, "members", false) }

// TestAgents checks that clients of agents get true replies and a serializable history.
// Faults: P1, P3 (SIGKILL and SIGSTOP of any node under clients of agents)
func TestAgents(t *testing.T) { runShort(t, "agents", false) }

// TestStrace checks R10 and R12 with system calls that fail or hang.
// Faults: D4 (EIO of fdatasync); D5 (ENOSPC of pwrite64); D17 (fdatasync that does not return)
func TestStrace(t *testing.T) { runShort(t, "strace", false) }

// TestFullDisk checks R10 and R12 on full and read-only disks.
// Faults: D3, D5, D6 (tmpfs that is full, its last write cut short); D18 (ext4 remounted with
// abort)
func TestFullDisk(t *testing.T) { runShort(t, "full-disk", false) }

// TestOperator checks R5 and R11 under operator mistakes.
// Faults: H2 (an old copy of the node's directory restored); D23 (directory removed); H10 (a second
// process); H3 (another node's directory); P7 (file descriptors exhausted); P8 (a command of a real
// process panics under the sequencer's lock)
func TestOperator(t *testing.T) { runShort(t, "operator", false) }

// TestReport checks that skipped and failed scenarios add no coverage.
func TestReport(t *testing.T) {
	r := &Report{Rows: []Row{
		{Scenario: "x", Result: Passed, FaultIDs: []string{"P10", "P2"}, Kills: 3, Acked: 5},
		{Scenario: "y", Result: Skipped, Why: "no root", FaultIDs: []string{"D2", "P2"}},
		{Scenario: "z", Result: Failed, Why: "lost", FaultIDs: []string{"D4"}, Lost: 1, Acked: 2},
	}}
	r.finish()
	if got := fmt.Sprint(r.Covered, r.NotCovered, r.OK(), r.Total.Kills, r.Total.Acked, r.Total.Lost); got != "[P2 P10] [D2 D4] false 3 7 1" {
		t.Error(got)
	}
	var b bytes.Buffer
	r.Table(&b)
	for _, want := range []string{"covered: P2 P10\n", "not covered: D2 D4\n", "y skipped: no root\n", "z FAILED: lost\n"} {
		if !bytes.Contains(b.Bytes(), []byte(want)) {
			t.Errorf("the table lacks %q:\n%s", want, b.String())
		}
	}
}

// TestOptions checks that invalid options are rejected before anything starts.
func TestOptions(t *testing.T) {
	for name, o := range map[string]Options{
		"no binary": {Dir: t.TempDir()}, "no folder": {Repld: os.Args[0]}, "no such binary": {Repld: "/no/such/repld", Dir: t.TempDir()},
		"no such scenario": {Repld: os.Args[0], Dir: t.TempDir(), Scenarios: []string{"earthquake"}},
	} {
		o.EnsureDefaults()
		if err := o.Validate(); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
}

// TestRestore checks that a restore matches the digest recorded at its recovery target, although
// nodes taking backups, the object store and restore processes are killed. Each round wipes all
// nodes.
// Faults: P1, P2 (SIGKILL of real processes); D23 (all nodes wiped)
func TestRestore(t *testing.T) {
	build(t, "", "repld/tools/s3store", cluster.Binary(t, "s3store"))
	runShort(t, "restore", true)
}
