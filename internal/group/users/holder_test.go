package users

import (
	"context"
	"testing"
	"time"

	"repld/failover"
	"repld/wal"
)

// testNode is the surroundings of a holder: a clock, sessions, and an active that answers.
type testNode struct {
	Sessions
	Peers

	now    time.Duration
	epoch  wal.Epoch
	answer userSet
	delay  time.Duration     // of the answer
	users  map[string]string // of the sessions
}

func (n *testNode) SetReplicatedUsers(rules map[string]string) int {
	n.users = rules
	return 0
}

func (*testNode) Connected(string) bool { return true }

func (n *testNode) Call(_ context.Context, _, _ string, _, out any) error {
	n.now += n.delay
	*out.(*userSet) = n.answer
	return nil
}

func (n *testNode) newHolder() *Holder {
	return NewHolder(HolderOptions{
		Node: Node{
			Name:     "standby",
			Clock:    func() failover.Mono { return failover.Mono(n.now) },
			Epoch:    func() wal.Epoch { return n.epoch },
			Sessions: n,
			Peers:    n,
		},
		Copying:     func() bool { return false },
		Shipping:    func() bool { return false },
		EpochHolder: func() string { return "active" },
		RoleChanged: func() <-chan struct{} { return nil },
	})
}

func usersAt(epoch wal.Epoch, lsn wal.LSN, rules string) userSet {
	return userSet{Version: version{epoch, lsn}, Users: map[string]string{"shop": rules}}
}

// The active counts a lease from the arrival of the request. A late answer must therefore not
// extend it, or a removed user would stay valid after the change has returned.
func TestLeaseCountsFromTheRequest(t *testing.T) {
	const sent = time.Minute
	n := &testNode{now: sent, epoch: 1, answer: usersAt(1, 1, "on"), delay: LeaseLength / 4}
	h := n.newHolder()
	if h.Leased() {
		t.Error("a new holder has a lease")
	}
	if err := h.renew(t.Context()); err != nil || !h.Leased() {
		t.Fatalf("no lease after an answer: %v", err)
	}
	n.now = sent + LeaseLength
	if h.Leased() {
		t.Error("the lease lasts longer than the active waits for it")
	}
}

// An answer that a change has overtaken, or one from a deposed active (R3), brings back no user and
// gives no lease.
func TestOutdatedUsersAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		epoch    wal.Epoch // of the node
		answer   userSet
		accepted bool
	}{
		"earlier change":           {epoch: 2, answer: usersAt(2, 9, "on")},
		"earlier epoch":            {epoch: 2, answer: usersAt(1, 11, "on")},
		"epoch that has ended":     {epoch: 3, answer: usersAt(2, 11, "on")},
		"later change":             {epoch: 2, answer: usersAt(2, 11, "on"), accepted: true},
		"later epoch, shorter log": {epoch: 3, answer: usersAt(3, 9, "on"), accepted: true},
	} {
		n := &testNode{now: time.Minute, epoch: 2, answer: c.answer}
		h := n.newHolder()
		h.install(new(usersAt(2, 10, "off")))
		n.epoch = c.epoch
		err := h.renew(t.Context())
		if (err == nil) != c.accepted || h.Leased() != c.accepted || (n.users["shop"] == "on") != c.accepted {
			t.Errorf("%s: error %v, leased %t, users %v; want accepted=%t", name, err, h.Leased(), n.users, c.accepted)
		}
	}
}
