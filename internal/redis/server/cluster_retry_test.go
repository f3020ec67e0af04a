//go:build integration

package server

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/backend"
)

const movedToActive = "-MOVED 3300 b:7000"

// clusterStandby is a standby in cluster mode that is connected to its active.
type clusterStandby struct {
	server    *Server
	backend   *fakeBackend
	cluster   *fakeCluster
	forwarder *fakeForwarder
	socket    string
	dialTCP   func() *peer
}

func startClusterStandby(t *testing.T, forwardWait time.Duration) clusterStandby {
	c, b := newFakeCluster(2, "b", "a"), newFake(t)
	active := activeNodeOf(t, Options{Backend: newFake(t), Cluster: newFakeCluster(2, "b", "a")})
	f := &fakeForwarder{changed: make(chan struct{}), open: active}
	makeStandby(b)
	s, path := startServer(t, Options{Backend: b, Messages: f, Cluster: c, ForwardWait: forwardWait})
	return clusterStandby{s, b, c, f, path, serveTCP(t, s, false)}
}

func (n clusterStandby) promote() {
	makeActive(n.backend)
	n.forwarder.set(true, dialNoActive)
}

// hold sends a request while no active is known, and returns once the standby holds it.
func (n clusterStandby) hold(t *testing.T, request string) *peer {
	t.Helper()
	n.cluster.setActive("", false)
	p := n.dialTCP()
	p.send(request)
	n.cluster.awaitHeld(t)
	return p
}

// The unix socket forwards. TCP clients are redirected, unless the command has no key. A standby
// that is being seeded has no slot record, and needs none for either.
func TestClusterStandby(t *testing.T) {
	for _, err := range []*error{nil, &backend.ErrSlotsPending} {
		n := startClusterStandby(t, time.Hour)
		n.cluster.err.Store(err)
		expect(t, dial(t, n.socket).pipeline("INCR b", "GET a"), ":1", "-MOVED 15495 b:7001")
		expect(t, n.dialTCP().pipeline("GET b", "DBSIZE", "INCR b", "BLPOP b 0", "WATCH b"),
			movedToActive, ":1", movedToActive, movedToActive, movedToActive)
	}
}

// R25: a listed replica answers reads after READONLY, from its own state only if that is allowed
// and complete.
func TestClusterReplicaReads(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	dial(t, n.socket).do("SET b active")
	p := n.dialTCP()
	expect(t, p.pipeline("READONLY", "GET b", "MULTI", "GET b", "EXEC", "XREAD BLOCK 1 STREAMS {b}s 0", "INCR b"),
		"+OK", `"active"`, "+OK", "+QUEUED", `["active"]`, "nil", movedToActive)
	n.backend.set(func(b *fakeBackend) { b.knobs.status.ReadsAllowed, b.knobs.viewErr = true, nil })
	expect(t, p.pipeline("GET b"), "nil")
	n.cluster.err.Store(&backend.ErrSlotsPending)
	expect(t, p.pipeline("GET b"), `"active"`)
	n.cluster.err.Store(nil)
	n.backend.set(func(b *fakeBackend) { b.knobs.status.Link = backend.LinkSync })
	expect(t, p.pipeline("GET b", "READWRITE", "GET b"), `"active"`, "+OK", movedToActive)
}

// R25: a held command is redirected or executed here. It is not forwarded, although a link to the
// active is available all along.
func TestClusterHoldsAndRedirects(t *testing.T) {
	for _, request := range []string{"BLPOP b 0", "INCR b", "GET b"} {
		n := startClusterStandby(t, time.Hour)
		p := n.hold(t, request+"\r\n")
		n.cluster.setActive("c:7000", true)
		expect(t, []string{p.reply()}, "-MOVED 3300 c:7000")
	}
	n := startClusterStandby(t, time.Hour)
	p := n.hold(t, "INCRBY b 5\r\n")
	n.promote()
	expect(t, []string{p.reply()}, ":5")
}

func TestClusterHoldEnds(t *testing.T) {
	n := startClusterStandby(t, time.Millisecond)
	n.cluster.setActive("", false)
	refused := n.dialTCP()
	expect(t, refused.pipeline("INCR b"), "-"+errNoActive)
	n.cluster.setActive("c:7000", false) // a node behind a partition
	expect(t, n.dialTCP().pipeline("INCR b"), "-MOVED 3300 c:7000")

	n.promote()
	if got := refused.do("INCR b"); !strings.HasPrefix(got, "-TRYAGAIN") {
		t.Errorf("a write after a retryable error (R17): %s", got)
	}
	refused.expectClosed()
}

// Each blocking command is a batch of its own. If each waited anew, these would take 100 s.
func TestClusterPipelineIsHeldOnce(t *testing.T) {
	n := startClusterStandby(t, 500*time.Millisecond)
	n.cluster.setActive("", false)
	expect(t, n.dialTCP().pipeline(slices.Repeat([]string{"BLPOP b 0"}, 200)...), slices.Repeat([]string{"-" + errNoActive}, 200)...)
}

// A node that stops answers the commands that it holds. A blocked worker only sees the close.
func TestClusterStopAnswersHeldCommands(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	writer := n.hold(t, "INCR b\r\n")
	if err := n.server.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	expect(t, []string{writer.reply()}, "-"+errNoActive)

	n = startClusterStandby(t, time.Hour)
	worker := n.hold(t, "BLPOP b 0\r\n")
	if err := n.server.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	worker.expectClosed()
}

// A transaction that was queued on the active is redirected as a whole, unless it has watched keys.
func TestClusterExecAfterStepDown(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	n.promote()
	plain, watching := n.dialTCP(), n.dialTCP()
	plain.pipeline("MULTI", "INCR b")
	watching.pipeline("WATCH b", "MULTI", "INCR b")
	makeStandby(n.backend)
	n.forwarder.set(false, dialNoActive)
	expect(t, plain.pipeline("EXEC", "EXEC"), movedToActive, "-ERR EXEC without MULTI")
	expect(t, watching.pipeline("EXEC"), "nil")
}

// No redirect comes between WATCH and EXEC, because a client may follow it without the WATCH.
func TestClusterWatchAfterStepDown(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	toActive := n.forwarder.open
	n.promote()
	p, pipelining := n.dialTCP(), n.dialTCP()
	expect(t, slices.Concat(p.pipeline("WATCH b"), pipelining.pipeline("WATCH b")), "+OK", "+OK")
	makeStandby(n.backend)
	n.forwarder.set(false, toActive)
	dial(t, n.socket).do("SET b active")
	expect(t, p.pipeline("GET b"), `"active"`)
	expect(t, p.pipeline("MULTI", "SET b lost", "EXEC"), "+OK", "+QUEUED", "nil")
	expect(t, p.pipeline("WATCH b"), movedToActive)
	// A read must not overtake a redirected write.
	expect(t, pipelining.pipeline("SET b 1", "GET b"), movedToActive, movedToActive)
}

// A former active that is cut off cannot forward, so it also sends a watching client elsewhere.
func TestClusterWatchWhileCutOff(t *testing.T) {
	n := startClusterStandby(t, time.Millisecond)
	n.promote()
	p := n.dialTCP()
	expect(t, p.pipeline("WATCH b"), "+OK")
	makeStandby(n.backend)
	n.forwarder.set(false, dialNoActive)
	n.cluster.setActive("b:7000", false)
	expect(t, p.pipeline("GET b"), movedToActive)
}

// A client that times out closes its connection and sends the command again on another.
func TestClusterRetryAfterTimeout(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	p := n.hold(t, "INCR b\r\n")
	_ = p.conn.Close()
	eventually(t, "the command is dropped", func() bool { return len(n.server.sessions()) == 0 })
	n.promote()
	expect(t, n.dialTCP().pipeline("INCR b"), ":1")
}

// A redirect does not block later writes, but the rest of its pipeline does not overtake it.
func TestClusterWriteAfterRedirect(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	later, pipelined := n.dialTCP(), n.dialTCP()
	expect(t, later.pipeline("INCR b"), movedToActive)
	second := encode("SET", "b", "9")
	pipelined.send(encode("SET", "b", "8") + second[:6])
	expect(t, []string{pipelined.reply()}, movedToActive)
	n.promote()
	pipelined.send(second[6:])
	expect(t, []string{pipelined.reply(), pipelined.do("INCR b"), later.do("INCR b")}, movedToActive, ":1", ":2")
}

func TestClusterRetryOfUnknownOwner(t *testing.T) {
	c := newFakeCluster(2, "a")
	c.slotMap.Shards[1].Master = nil
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: c})
	for i, got := range dial(t, path).pipeline("INCR a", "INCR b") {
		if !strings.HasPrefix(got, "-TRYAGAIN") {
			t.Errorf("reply %d: got %s, want TRYAGAIN", i, got)
		}
	}
	expect(t, dial(t, path).pipeline("GET b"), "nil")
}

// Package client stays on a node that says that it forwards, and does not follow redirects. Other
// clients are forwarded only to an active without a client address.
func TestClusterForwardsWithoutRedirect(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	p := n.dialTCP()
	p.do("REPLD.EPOCH")
	expect(t, p.pipeline("INCR b", "GET a"), ":1", "-MOVED 15495 b:7001")
	n.cluster.setActive("", true)
	expect(t, n.dialTCP().pipeline("INCR b"), ":2")
}

// A forwarded transaction has one slot, and its refused SELECT leaves the connection in database 0.
func TestClusterForwardedTransactions(t *testing.T) {
	n := startClusterStandby(t, time.Hour)
	p := dial(t, n.socket)
	got := p.pipeline("MULTI", "INCR b", "INCR f", "EXEC", "MULTI", "SELECT 1", "GET b", "EXEC", "INCR b")
	expect(t, []string{got[3], got[8], dial(t, n.socket).do("GET b")}, "-"+errCrossSlot, ":1", `"1"`)
}
