package node

import (
	"bufio"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// ask sends one command on a client's connection and returns the first line of the answer.
func ask(t *testing.T, conn net.Conn, command string) string {
	t.Helper()
	_ = conn.SetDeadline(time.Now().Add(waitTimeout))
	if _, err := conn.Write([]byte(command + "\r\n")); err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		t.Fatalf("%s: %v", command, err)
	}
	return strings.TrimSpace(line)
}

// R2: `reads: local` affects only reads. Even with k = 0, an isolated active acknowledges no write
// without its lease, because another node has taken over.
//
// Faults: W1
func TestLocalReadsLeaseWrites(t *testing.T) { bubble.Test(t, testLocalReadsLeaseWrites) }
func testLocalReadsLeaseWrites(t *testing.T) {
	c, f := newAutoCluster(t, func(_ string, o *Options) {
		o.Sync.K, o.Failover.MaxLossRecords, o.Reads = 0, 1000, settings.ReadsLocal
		o.Failover.StepDown = time.Hour // so that nothing but the lease stops it
		o.Limits.CommitTimeout = time.Second
	})
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	c.nodes[old].mustSet("k")
	c.waitSettled(old)
	client := c.nodes[old].serve(t)()
	if got := ask(t, client, "SET before 1"); got != "+OK" {
		t.Fatalf("with a lease: %s", got)
	}
	c.waitSettled(old)
	epoch := c.nodes[old].epoch()
	f.isolate(old, c.others(old)...)
	next := c.waitElected(epoch, old)
	if got := ask(t, c.nodes[next].serve(t)(), "SET fresh new"); got != "+OK" {
		t.Fatalf("the next active: %s", got)
	}
	if got := ask(t, client, "GET k"); got != "$1" {
		t.Errorf("a local read: %s", got)
	}
	if got := ask(t, client, "SET late old"); !strings.HasPrefix(got, "-UNKNOWN") {
		t.Errorf("a write on the active that was cut off, after %s has opened: %s", next, got)
	}
	f.heal()
	c.waitSettled(next)
}

// R12: a read that waits for a long lease does not prolong a shutdown.
func TestShutdownEndsLeaseWaits(t *testing.T) { bubble.Test(t, testShutdownEndsLeaseWaits) }
func testShutdownEndsLeaseWaits(t *testing.T) {
	const lease = 4 * time.Second
	c := newCluster(t, 1, func(_ string, o *Options) {
		useManualFailover(o, lease)
		o.Limits.Stall = time.Second
	}, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	client := a.serve(t)()
	c.stop("b")
	until(t, func() error {
		if a.group.Lease.Live() {
			return errors.New("a has its lease")
		}
		return nil
	})
	if _, err := client.Write([]byte("GET k\r\n")); err != nil {
		t.Fatal(err)
	}
	until(t, func() error {
		if !a.group.Lease.Awaited() {
			return errors.New("the read does not wait")
		}
		return nil
	})
	began := time.Now()
	c.stop("a")
	if took := time.Since(began); took > lease {
		t.Errorf("the shutdown took %v", took)
	}
}
