//go:build integration

package replicate

import (
	"context"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// Two clones run with the same name and incarnation. The second is refused, even while the first is
// briefly disconnected, because its acks would count for the other's disk. A restarted process is
// accepted (R1, R11).
// Faults: H1 (two processes with one incarnation)
func TestCloneIsRefused(t *testing.T) {
	n := newTestNet(t)
	b := n.start("b", "a", "b")
	_, first, err := dialAs(t, n, "b", 1, "first")
	must(t, err)
	waitConnected(t, b, "a")
	clone, _, err := dialAs(t, n, "b", 1, "clone")
	checkRefusal(t, err, RefuseTwin, "two processes claim to be node a")
	if first.mux.IsClosed() || !connected(b, "a") {
		t.Fatal("the clone did harm")
	}
	clone.peer("b").recordError(err)
	eventually(t, "both nodes to report the clone", func() bool {
		here, there := b.Peers()[0].Refusal, clone.Peers()[0].Refusal
		return here.Code == RefuseTwin && !here.Remote && there.Code == RefuseTwin && there.Remote
	})
	first.close(ErrClosed)
	eventually(t, "the end of the session", func() bool { return !connected(b, "a") })
	_, _, err = dialAs(t, n, "b", 1, "clone")
	checkRefusal(t, err, RefuseTwin, "two processes claim to be node a")
	_, _, err = dialAs(t, n, "b", 1, "started again")
	must(t, err)
	eventually(t, "the node that was started again", func() bool { return connected(b, "a") })
}

// Of two clones, the one at the node's address is preferred. A clone that has never answered there
// loses its session and links. One that has answered there keeps them, or two clones with one
// address each would evict each other forever (R1, R11).
// Faults: H1 (a clone at the node's address)
func TestCloneAtPeerAddress(t *testing.T) {
	for _, firstAtHome := range []bool{false, true} {
		n := newTestNet(t)
		b := n.start("b", "a", "b")
		served := make(chan struct{})
		b.HandleLink("beats", func(_ PeerInfo, c net.Conn) {
			close(served)
			_, _ = io.Copy(c, c)
		})
		first, session, err := dialAs(t, n, "b", 1, "first")
		must(t, err)
		waitConnected(t, b, "a")
		link, _, err := first.DialAt(context.Background(), "b", "beats", "b")
		must(t, err)
		defer link.Close()
		<-served
		answers := func(run string) error { // b dials a, and finds run there
			o := meshOptions("a", "b")
			o.Incarnation, o.Run = [16]byte{1}, run
			a := newMesh(t, o)
			here, there := tcpPair(t)
			go func() { _, _ = a.acceptorHandshake(there) }()
			_, err := b.dialerHandshake(here, "a", "beats")
			return err
		}
		if firstAtHome {
			must(t, answers("first"))
		}
		checkRefusal(t, answers("second"), RefuseTwin, "two processes claim to be node a")

		must(t, link.SetDeadline(time.Now().Add(20*time.Second)))
		_, _ = link.Write([]byte{1})
		if firstAtHome {
			if _, err := link.Read(make([]byte, 1)); err != nil || session.mux.IsClosed() || !connected(b, "a") {
				t.Fatalf("the process that was first, and at home, was driven out: %v", err)
			}
			continue
		}
		if _, err := io.Copy(io.Discard, link); os.IsTimeout(err) {
			t.Fatal("the stray process keeps its link")
		}
		eventually(t, "the end of the session", func() bool { return !connected(b, "a") })
		_, _, err = dialAs(t, n, "b", 1, "first")
		checkRefusal(t, err, RefuseTwin, "two processes claim to be node a")
	}
}

// A node that refuses a clone probes the peer's address itself, without waiting for a link to be
// redialed (R1, R11).
func TestCloneTriggersAddressProbe(t *testing.T) {
	n := newTestNet(t)
	n.change = func(o *MeshOptions) { o.Run = "at home" }
	b := n.start("b", "a", "b")
	_, _, err := dialAs(t, n, "b", 'a', "stray")
	must(t, err)
	waitConnected(t, b, "a")
	n.start("a", "a", "b")
	eventually(t, "the end of the stray's session", func() bool { return b.peer("a").isClone("stray") })
}

// A response to a dial from before the session started may come from the previous process, so it
// does not evict the current one (R11).
func TestLateResponseIsNotAClone(t *testing.T) {
	n := newTestNet(t)
	b := n.start("b", "a", "b")
	asked := time.Now()
	_, _, err := dialAs(t, n, "b", 1, "started again")
	must(t, err)
	waitConnected(t, b, "a")
	ended := b.peer("a").currentSession().peer
	ended.Run = "ended"
	checkRefusal(t, b.checkProcessID(ended, asked), RefuseTwin, "two processes claim to be node a")
	if b.peer("a").isClone("started again") {
		t.Fatal("the process that was started again is refused")
	}
}

// Two clusters can have the same name if one was reinitialized while some nodes were down. They
// must not replicate from each other (R9).
func TestOtherClusterOfTheSameName(t *testing.T) {
	for _, c := range []struct {
		a, b string
		code string
	}{{"one", "one", ""}, {"", "one", ""}, {"one", "", ""}, {"one", "other", RefuseCluster}} {
		ao, bo := meshOptions("a", "b"), meshOptions("b", "a")
		ao.ClusterID, bo.ClusterID = func() string { return c.a }, func() string { return c.b }
		a, b := newMesh(t, ao), newMesh(t, bo)
		ca, cb := pipePair(t)
		accepted := make(chan error, 1)
		go func() {
			_, err := b.acceptorHandshake(cb)
			accepted <- err
		}()
		_, err := a.dialerHandshake(ca, "b", "")
		checkRefusal(t, err, c.code, "initialized again")
		checkRefusal(t, <-accepted, c.code, "initialized again")
	}
}
