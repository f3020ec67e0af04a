package group

import (
	"context"
	"time"

	"repld/internal/operate/admin"
	"repld/wal"
)

// Drill implements admin.Proof. Without a node the asked one drills if it is a standby, else the first standby that is connected.
func (a API) Drill(ctx context.Context, req admin.DrillRequest, emit func(admin.Event)) (admin.DrillResult, error) {
	node := req.Node
	if node == "" && a.Active() {
		for _, s := range a.NodeStatus().Standbys {
			if s.State == "stream" && node == "" {
				node = s.Node
			}
		}
		if node == "" && len(a.o.Peers) > 0 {
			return admin.DrillResult{}, &admin.Error{Code: admin.CodeFailed, Message: "cannot run a drill: no standby is connected; see replctl status"}
		}
	}
	if node != "" && node != a.o.Name {
		end, err := a.forward(ctx, node, admin.PathDrill, admin.DrillRequest{Node: node}, emit)
		return admin.Value(end.Drill), err
	}
	return a.Driller.Drill(ctx, false, func(line string) { emit(admin.Event{Message: line}) })
}

// Served is the epoch that this node serves in, how many keys it has, and how long its log took to replay.
func (g *Group) Served() (epoch wal.Epoch, keys int64, replay time.Duration) {
	return g.Fence.Epoch(), g.NodeStatus().Keys, time.Duration(g.replayTook.Load())
}
