package replicate

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
)

// startBesideVersion9 starts node a, and node b with the protocol version of 0.8.0 and 0.9.0.
// isTooOld answers the check of a.
func startBesideVersion9(t *testing.T, isTooOld func() (bool, error)) (a, b *Mesh) {
	n := newTestNet(t)
	n.change = func(o *MeshOptions) {
		if o.Node == "b" {
			o.Version, o.MinVersion = ambiguousVersion, 2
			return
		}
		o.IsTooOld = func(func(string) (net.Conn, error)) (bool, error) { return isTooOld() }
	}
	return n.start("a", "a", "b"), n.start("b", "a", "b")
}

func TestPeerThatIsTooOldGetsNoSessionAndNoLink(t *testing.T) {
	var checks atomic.Int64
	a, b := startBesideVersion9(t, func() (bool, error) {
		checks.Add(1)
		return true, nil
	})
	for _, m := range []*Mesh{a, b} {
		eventually(t, "the procedure on "+m.o.Node, func() bool {
			return strings.Contains(m.Peers()[0].Refusal.Message, "stop all nodes")
		})
		peer := m.Peers()[0]
		if _, _, err := m.DialAt(t.Context(), peer.Name, linkReach, peer.Addr); !errors.Is(err, ErrRefused) {
			t.Errorf("a link from %s: %v", m.o.Node, err)
		}
	}
	if since := a.Peers()[0].Since; !since.IsZero() || checks.Load() != 1 {
		t.Errorf("a session began or ended at %v, with %d checks", since, checks.Load())
	}
}

func TestLinksWaitForTheCheckOfTheRelease(t *testing.T) {
	var answers atomic.Bool
	a, b := startBesideVersion9(t, func() (bool, error) {
		if !answers.Load() {
			return false, errors.New("no answer")
		}
		return false, nil
	})
	eventually(t, "a failed check", func() bool { return strings.Contains(a.Peers()[0].LastError, "no answer") })
	if _, _, err := b.DialAt(t.Context(), "a", linkReach, "a"); err == nil || a.Connected("b") {
		t.Errorf("before the check: link %v, session %t", err, a.Connected("b"))
	}
	answers.Store(true)
	waitConnected(t, a, "b")
	link, _, err := b.DialAt(t.Context(), "a", linkReach, "a")
	must(t, err)
	must(t, link.Close())
}
