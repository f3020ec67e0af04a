package group

import (
	"context"
	"time"

	"repld/internal/operate/admin"
	"repld/wal"
)

// Drill serves [admin.Drill]. If the request names no node, the drill runs on this
// node if it is a standby, and otherwise on the first connected standby.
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
		return admin.Drill.Forward(ctx, a.admin, node, admin.DrillRequest{Node: node}, emit)
	}
	return a.Drills.Drill(ctx, false, func(line string) { emit(admin.Event{Message: line}) })
}

// PromotionStats returns this node's epoch, its number of keys, and the replay time of its last
// promotion.
func (g *Group) PromotionStats() (epoch wal.Epoch, keys int64, replay time.Duration) {
	return g.Fence.Epoch(), g.NodeStatus().Keys, time.Duration(g.replayDuration.Load())
}
