package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
)

// repldTimeout is a writer's timeout with repld, whose nodes forward writes and report their
// outcome themselves.
const repldTimeout = time.Second

// repldTarget is three repld processes, of which the third may be a witness.
type repldTarget struct{ *machines }

// startRepldTarget uses the default settings with two exceptions: no failover backoff, which would
// delay later rounds, and forwarding, so that writers can stay on their local socket.
func startRepldTarget(o failoverOptions, m *machines) (failoverTarget, error) {
	common := harness.Settings{
		"failover.mode": "automatic", "failover.backoff": "0s", "token.store": o.token, "log": nil,
	}
	if o.token != "raft" {
		common["token.path"], common["token.shared"] = m.path("token"), true
		if err := os.MkdirAll(m.path("token"), 0o700); err != nil {
			return nil, err
		}
	}
	data := harness.Settings{"sync.k": 1, "sync.policy": "block", "client.forward": "on"}
	if o.shrinkAfter > 0 {
		data["sync.shrink_after"] = o.shrinkAfter
	}
	if o.lease {
		maps.Copy(data, standbyLeases(len(m.dataMachines()) == 2))
	}
	if len(m.dataMachines()) == 2 {
		data["sync.policy"] = "shrink" // if one of two data nodes fails, no standby remains to ack
	}
	for i, n := range m.cluster.Nodes {
		node, err := m.addRepld(n, common, data)
		if err != nil {
			return nil, err
		}
		m.servers[i] = node.server
	}
	return repldTarget{m}, nil
}

func (t repldTarget) dial(machine int) (counterConn, error) {
	return dialRespCounters(t.nodes[machine].Socket, repldTimeout, "")
}

func (t repldTarget) active(ctx context.Context) (int, error) {
	machine, _, err := t.activeStatus(ctx)
	return machine, err
}

// activeStatus returns the active with the highest epoch. A frozen or isolated node may still claim
// an older one.
func (t repldTarget) activeStatus(ctx context.Context) (machine int, best admin.NodeStatus, err error) {
	err = errors.New("no node is active")
	for i, n := range t.nodes {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		if s, failed := n.Status(ctx); failed == nil && s.Role == admin.RoleActive && s.Epoch > best.Epoch {
			machine, best, err = i, s, nil
		}
		cancel()
	}
	return machine, best, err
}

func (t repldTarget) healthy(ctx context.Context) error {
	_, active, err := t.activeStatus(ctx)
	if err != nil {
		return err
	}
	if active.Sync.K < 1 {
		// A failover now could lose writes, so none would happen (R5).
		return fmt.Errorf("the sync set has not grown back: %s", active.Sync)
	}
	following := 0
	for _, s := range active.Standbys {
		if s.InSync && s.State == "stream" {
			following++
		}
	}
	if following < len(t.nodes)-1 {
		return fmt.Errorf("%d standbys follow %s", following, active.Node)
	}
	return nil
}

func (t repldTarget) switchover(ctx context.Context, from int) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	_, err := admin.Switchover.Call(ctx, t.nodes[from].Admin(), admin.SwitchoverRequest{Reason: "benchmark"}, nil)
	return err
}
