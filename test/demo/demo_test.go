//go:build e2e

package demo

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
	"repld/wal"
)

func TestMain(m *testing.M) {
	redis.SetLogger(&logging.VoidLogger{}) // clients of killed nodes log a lot
	code := m.Run()
	cluster.Cleanup()
	os.Exit(code)
}

const (
	writerCount = 16
	waitLimit   = time.Minute
	// exitDegraded is replctl's exit code if a node is missing, or if a salvage leaves conflicts.
	exitDegraded = 3
)

// demo is a cluster of three nodes, and the steps that its two demonstrations share.
type demo struct {
	timeline
	t       *testing.T
	nodes   []*cluster.Node
	a, b, c *cluster.Node
	cluster *cluster.Cluster

	writers *cluster.Writers   // those that follow the active
	all     []*cluster.Writers // including earlier ones
	epoch   wal.Epoch          // of the latest promotion
}

// begin starts three empty nodes with the settings of spec. Node c applies writes after the delay.
func begin(t *testing.T, delay time.Duration, spec cluster.Spec) *demo {
	testenv.OptIn(t, "DEMO", "run the demonstration, as make demo and make demo-timetravel do")
	d := &demo{t: t, timeline: timeline{time.Now()}}
	title("Three nodes: a and b apply writes immediately; c is a lagged standby that applies them %s later", delay)
	spec.Name = "demo"
	spec.Nodes = append(cluster.Hot("a", "b"), cluster.NodeSpec{Name: "c", Delay: delay})
	spec.K = 1
	spec.Segment = 64 << 20 // the default of repld
	d.cluster = cluster.Processes(t, spec)
	d.nodes = d.cluster.Nodes()
	d.a, d.b, d.c = d.nodes[0], d.nodes[1], d.nodes[2]
	return d
}

func title(format string, args ...any) { fmt.Printf("\n== %s\n", fmt.Sprintf(format, args...)) }

// timeline prints the steps of a demonstration.
type timeline struct{ start time.Time }

// say prints one line with the time since the start.
func (l timeline) say(format string, args ...any) {
	fmt.Printf("%5.1fs  %s\n", time.Since(l.start).Seconds(), fmt.Sprintf(format, args...))
}

// show prints the output of a command.
func show(text string) {
	for line := range strings.SplitSeq(strings.Trim(text, "\n"), "\n") {
		fmt.Printf("        | %s\n", line)
	}
}

func (d *demo) must(err error) {
	d.t.Helper()
	cluster.Must(d.t, err)
}

// replctl runs a command against a node, and returns its standard output. It must exit with 0.
func (d *demo) replctl(n *cluster.Node, args ...string) string {
	d.t.Helper()
	return d.replctlAllowing(0, slices.Concat([]string{"--socket", n.AdminSocket()}, args)...)
}

// replctlAllowing runs a command that must exit with 0 or code, and returns its standard output.
func (d *demo) replctlAllowing(code int, args ...string) string {
	d.t.Helper()
	out, err := exec.CommandContext(d.t.Context(), cluster.Binary(d.t, "replctl"), args...).Output()
	exit, exited := errors.AsType[*exec.ExitError](err)
	if !exited {
		d.must(err)
	} else if exit.ExitCode() != code {
		d.t.Fatalf("replctl %s: %v\n%s%s", strings.Join(args, " "), err, exit.Stderr, out)
	}
	return string(out)
}

func (d *demo) showStatus(n *cluster.Node) {
	d.t.Helper()
	show(d.replctlAllowing(exitDegraded, "--socket", n.AdminSocket(), "status"))
}

// promote runs replctl promote, and checks that the node is active in the next epoch.
func (d *demo) promote(n *cluster.Node, flags ...string) (r admin.PromoteResult, took time.Duration) {
	d.t.Helper()
	began := time.Now()
	text := d.replctl(n, append([]string{"-o", "json", "promote", n.Name}, flags...)...)
	took = time.Since(began)
	d.must(json.Unmarshal([]byte(text), &r))
	if d.epoch++; r.Node != n.Name || r.Epoch != d.epoch {
		d.t.Fatalf("promoted %s to epoch %d, want %s at %d", r.Node, r.Epoch, n.Name, d.epoch)
	}
	return r, took
}

// startWriters starts new clients on a node. Earlier ones stay where they are.
func (d *demo) startWriters(n *cluster.Node) {
	w := cluster.StartWriters(d.t, d.cluster, writerCount, n)
	d.t.Cleanup(func() { w.Stop() })
	d.writers, d.all = w, append(d.all, w)
}

// awaitFirstAck returns when the writers' present target first acknowledged a write.
func (d *demo) awaitFirstAck() time.Time {
	d.t.Helper()
	cluster.Until(d.t, waitLimit, func() error {
		if d.writers.FirstAck().IsZero() {
			return errors.New("the new active has acknowledged no write")
		}
		return nil
	})
	return d.writers.FirstAck()
}

// totals counts the writes of all clients so far.
func (d *demo) totals() (acked, refused, unknown int) {
	for _, w := range d.all {
		r, u := w.Failures()
		acked, refused, unknown = acked+w.Acked(), refused+r, unknown+u
	}
	return acked, refused, unknown
}

// showProgress prints the write rate once a second. Writes must be acknowledged during that time.
func (d *demo) showProgress(seconds int) {
	d.t.Helper()
	first, _, _ := d.totals()
	before, tick := first, time.Tick(time.Second)
	for range seconds {
		<-tick
		acked, _, unknown := d.totals()
		d.say("%d writes acknowledged, %d/s; outcome unknown: %d", acked, acked-before, unknown)
		before = acked
	}
	if before == first {
		d.t.Fatalf("no write was acknowledged for %d s", seconds)
	}
}

// awaitRejoin waits until n is a streaming standby in the latest epoch and its acks count.
func (d *demo) awaitRejoin(n *cluster.Node) {
	d.t.Helper()
	var s admin.NodeStatus
	cluster.Until(d.t, waitLimit, func() (err error) {
		s, err = n.Status()
		follows := s.Role == admin.RoleStandby && s.Epoch == d.epoch && s.Link == "stream" && s.Voter
		if err == nil && (!follows || s.Lag.Records >= 10_000) {
			err = fmt.Errorf("%s is %s in epoch %d, link %q, lag %d", n.Name, s.Role, s.Epoch, s.Link, s.Lag.Records)
		}
		return err
	})
	source := cmp.Or(s.Source, "the active")
	d.say("%s moved to epoch %d and automatically rejoined as a standby of %s", n.Name, s.Epoch, source)
}
