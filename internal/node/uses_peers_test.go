package node

import (
	"testing"

	"repld/failover"
)

func TestOnlyTheMembersInForceNeedNoRestart(t *testing.T) {
	a, b := failover.Peer{Name: "a", Addr: "a:1"}, failover.Peer{Name: "b", Addr: "b:1"}
	var m member
	m.o.Name = "a"
	m.o.Own = a
	m.o.AdvertisedAddr = "a:3"
	a.Client = "a:3"
	m.o.Peers = failover.Roster{b}
	for i, listed := range []failover.Roster{
		{b, a}, {a}, {a, {Name: "b", Addr: "b:2"}}, {a, {Name: "b", Addr: "b:1", Client: "b:3"}},
	} {
		if got := m.UsesPeers(listed); got != (i == 0) {
			t.Errorf("%v: %t", listed, got)
		}
	}
}
