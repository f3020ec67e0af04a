package election

import (
	"testing"
	"time"

	"repld/failover"
)

// A peer's heartbeats arrive on two connections. One that arrives out of order is not handled, and
// its response is based on the newer one (R14).
func TestPeerStatesIgnoreStaleHeartbeat(t *testing.T) {
	var noted []uint64
	note := func(b failover.Beat) { noted = append(noted, b.No) }
	peer := newStateSequencer(time.Now)
	say := func(role failover.Role) failover.Beat {
		return peer.next(func() failover.Self { return failover.Self{Beat: failover.Beat{Node: "a", Role: role}} })
	}
	var here peerStates
	if _, ok := here.last("a"); ok {
		t.Error("a word of a node that was never heard")
	}
	older, newer := say(failover.RoleCandidate), say(failover.RoleActive)
	here.update(newer, note)
	if b := here.update(older, note); b.Role != failover.RoleActive {
		t.Errorf("an overtaken beat is answered as from a node that is %s", b.Role)
	}
	peer = newStateSequencer(time.Now)
	here.update(say(failover.RoleStandby), note)
	if b, _ := here.last("a"); b.Role != failover.RoleStandby || len(noted) != 2 {
		t.Errorf("after a new start: %+v, noted %v", b, noted)
	}
}
