package daemon

import (
	"context"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/wal"
)

type memberWithLog struct {
	groupMember
	end wal.LSN
}

func (m memberWithLog) Status(context.Context, bool) admin.ClusterStatus {
	var n admin.NodeStatus
	n.End.LSN = m.end
	return admin.ClusterStatus{Nodes: []admin.NodeStatus{n}}
}

func TestWitnessNeedsDirectoryWithoutRecords(t *testing.T) {
	c := &config.Config{Data: "old", Peers: []config.Peer{{Name: "b"}}}
	for _, x := range []struct {
		data    string
		end     wal.LSN
		refused bool
	}{{"old", 1, true}, {"old", 0, false}, {"new", 1, false}} {
		d := &daemon{config: c, member: memberWithLog{end: x.end}}
		if err := d.checkRole(&config.Config{Data: x.data, Role: config.RoleWitness}); (err != nil) != x.refused {
			t.Errorf("%+v: %v", x, err)
		}
	}
}
