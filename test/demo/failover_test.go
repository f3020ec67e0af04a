//go:build e2e

package demo

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// suspectAfter is twice the default of heartbeat.suspect, because the nodes and their clients share
// one machine.
const suspectAfter = time.Second

// failoverDemo follows the roles of the two nodes that can be the active.
type failoverDemo struct {
	*demo
	active, standby *cluster.Node
	errors          int // of the clients on a surviving node
}

// TestFailoverDemo is make demo.
func TestFailoverDemo(t *testing.T) {
	d := &failoverDemo{demo: begin(t, 3*time.Second, cluster.Spec{
		Automatic: true, Token: "{store: raft}", Suspect: suspectAfter, Failover: "  backoff: 0s\n",
		Forward: true, Sentinel: true,
	})}
	d.awaitActive()
	d.say("%s was elected as the active", d.active.Name)
	d.awaitStandbys()

	title("The active crashes: SIGKILL under load")
	pause := d.failOver(d.active.Kill, "was killed")
	d.must(d.standby.TryStart())
	d.awaitRejoin(d.standby)
	d.awaitStandbys()

	title("The active freezes: SIGSTOP under load, like a stalled machine")
	d.failOver(d.active.Pause, "is frozen")
	d.resumeOldActive()

	acked := d.checkNoLoss()
	d.verifyCopies()
	fmt.Printf("\ndemo: acked=%d lost=0 fenced=ok verify=ok promote_ms=%d errors=%d\n",
		acked, pause.Milliseconds(), d.errors)
}

// awaitActive waits for an active in a new epoch, other than the given nodes.
func (d *failoverDemo) awaitActive(not ...string) {
	active, status := d.cluster.WaitActive(d.epoch, waitLimit, not...)
	d.epoch = status.Epoch
	if d.active, d.standby = d.a, d.b; active == d.b {
		d.active, d.standby = d.b, d.a
	}
}

// awaitStandbys waits until the standby could take over.
func (d *failoverDemo) awaitStandbys() {
	d.replctl(d.active, "wait", "--nodes", "--timeout", waitLimit.String())
}

// failOver makes the active fail while clients write through the standby, and returns their longest
// wait. Earlier clients stay on the active.
func (d *failoverDemo) failOver(fail func(), what string) time.Duration {
	d.startWriters(d.standby)
	d.say("%d plain clients without retries write through the socket of %s, a standby",
		writerCount, d.standby.Name)
	d.showProgress(2)
	d.writers.Percentile(100)
	fail()
	d.say("%s %s", d.active.Name, what)
	d.awaitActive(d.active.Name)
	d.say("%s took over in epoch %d", d.active.Name, d.epoch)
	d.showProgress(1)
	refused, unknown := d.writers.Failures()
	pause := d.writers.Percentile(100)
	d.say("those clients waited for up to %d ms, and got %d errors", pause.Milliseconds(), refused+unknown)
	if d.errors += refused + unknown; d.errors > 0 {
		d.t.Fatalf("%d writes were refused, and %d had an unknown outcome (R21)", refused, unknown)
	}
	return pause
}

// resumeOldActive sends a write to the frozen node, on a port that does not forward, and resumes
// it.
func (d *failoverDemo) resumeOldActive() {
	title("The frozen node resumes, unaware that it was replaced")
	old := d.standby
	conn, err := net.DialTimeout("tcp", old.TCP, waitLimit)
	d.must(err)
	defer conn.Close()
	d.must(conn.SetDeadline(time.Now().Add(waitLimit)))
	_, err = io.WriteString(conn, "SET fence written\r\n")
	d.must(err)
	old.Resume()
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && !strings.HasPrefix(reply, "-") {
		d.t.Fatalf("%s answered %q although its epoch is over (R2)", old.Name, reply)
	}
	if code, _, _ := strings.Cut(reply, " "); err == nil {
		d.say("%s is fenced: a write that waited for it got %s", old.Name, code)
	} else {
		d.say("%s is fenced: it closed the connection of a write that waited for it", old.Name)
	}
	d.awaitRejoin(old)
	if n, err := d.active.Redis().Exists(d.t.Context(), "fence").Result(); n != 0 || err != nil {
		d.t.Fatalf("the write of the former active exists (R2): %v", err)
	}
}

// checkNoLoss stops the writers, waits for all nodes to catch up, and reads back every acknowledged
// write. It returns their number.
func (d *failoverDemo) checkNoLoss() int {
	title("Was anything lost?")
	for _, w := range d.all {
		w.Stop()
	}
	d.showStatus(d.active)
	d.standby.WaitCaughtUp(d.active, waitLimit)
	d.c.WaitCaughtUp(d.active, waitLimit)
	for _, w := range d.all {
		w.Check(d.active)
	}
	acked, _, _ := d.totals()
	d.say("all %d acknowledged writes were read back", acked)
	return acked
}

// verifyCopies compares the running nodes, stops them, and verifies each data directory.
func (d *failoverDemo) verifyCopies() {
	title("Do all nodes hold the same data, and are their files intact?")
	show(d.replctl(d.active, "verify"))
	d.must(harness.StopTogether(d.cluster.Cluster.Nodes...))
	for _, n := range d.nodes {
		d.replctlAllowing(0, "verify", n.Dir)
	}
	d.say("all nodes stopped, and replctl verify found their files intact")
}
