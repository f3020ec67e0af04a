package replicate

import (
	"testing"
)

// R1, R11: a machine was cloned, and both run: one name, one incarnation. The second process is refused, also when the first one is away for a moment: its acks would count for the other one's
// disk. A process that was started again is let in.
// Faults: H1 (two processes with one incarnation)
func TestTwinIsRefused(t *testing.T) {
	n := newTestNet(t)
	b := n.start("b", "a", "b")
	_, first, err := dialAs(t, n, "b", 1, "first")
	must(t, err)
	waitConnected(t, b, "a")
	twin, _, err := dialAs(t, n, "b", 1, "twin")
	checkRefusal(t, err, RefuseTwin, "two processes are node a")
	if first.mux.IsClosed() || !connected(b, "a") {
		t.Fatal("the twin did harm")
	}
	twin.peer("b").failed(err)
	eventually(t, "the word of both that there is a twin", func() bool {
		here, there := b.Peers()[0].Refusal, twin.Peers()[0].Refusal
		return here.Code == RefuseTwin && !here.Remote && there.Code == RefuseTwin && there.Remote
	})
	first.close(ErrClosed)
	eventually(t, "the end of the session", func() bool { return !connected(b, "a") })
	_, _, err = dialAs(t, n, "b", 1, "twin")
	checkRefusal(t, err, RefuseTwin, "two processes are node a")
	_, _, err = dialAs(t, n, "b", 1, "started again")
	must(t, err)
	eventually(t, "the node that was started again", func() bool { return connected(b, "a") })
}

// R9: two clusters may have one name, when one was begun anew beside nodes that were down. They do not follow each other.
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
		checkRefusal(t, err, c.code, "begun anew")
		checkRefusal(t, <-accepted, c.code, "begun anew")
	}
}
