package group

import (
	"context"
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
)

// maintenance is a person's word that nothing is to happen by itself: said here, or heard from a peer.
type maintenance struct {
	election.Maintenance
	node    string
	changed func(on bool) // is told once the word is on disk
	logger  *slog.Logger
}

// adopt takes over a newer word from a peer.
func (m *maintenance) adopt(next failover.Maintenance) {
	if next.Version == 0 || !next.Newer(m.Get()) {
		return
	}
	_ = m.change(next) // logged; the next heartbeat brings it again
}

// change puts a word in force: persisted first, then in the lease's terms and in the heartbeats.
func (m *maintenance) change(next failover.Maintenance) error {
	changed, err := m.Set(next)
	if err != nil {
		m.logger.Warn("failed to save maintenance mode", "error", err)
		return err
	}
	if changed {
		m.changed(next.On)
		m.logger.Info("maintenance changed", "paused", next.On, "reason", next.Reason, "said_at", next.Node)
	}
	return nil
}

// Say is the word of a person at this node.
func (m *maintenance) Say(on bool, reason string) error {
	return m.change(failover.Maintenance{Version: m.Get().Version + 1, On: on, Reason: reason, Node: m.node, At: time.Now().Unix()})
}

// Paused is the maintenance in force, nil for none.
func (m *maintenance) Paused() *admin.Pause {
	said := m.Get()
	if !said.On {
		return nil
	}
	return &admin.Pause{Since: time.Unix(said.At, 0).UTC(), Reason: said.Reason, Node: said.Node}
}

// pauseTold is how long Pause waits for the other nodes to have it on disk.
const pauseTold = 2 * time.Second

// Pause implements admin.Maintenance: when it returns, this node has it on disk, and so have the others that are named.
func (a API) Pause(ctx context.Context, req admin.PauseRequest, _ func(admin.Event)) (admin.PauseResult, error) {
	if err := a.Maintenance.Say(!req.Resume, req.Reason); err != nil {
		return admin.PauseResult{}, err
	}
	r := admin.PauseResult{Mode: string(a.o.Failover.Mode), Paused: a.Maintenance.Paused(), Knows: []string{a.o.Name}}
	ctx, cancel := context.WithTimeout(ctx, pauseTold)
	defer cancel()
	said := a.Maintenance.Get()
	for _, p := range a.o.Others() {
		if a.Voter.Knows(ctx, p.Name, said) {
			r.Knows = append(r.Knows, p.Name)
		} else {
			r.Silent = append(r.Silent, p.Name)
		}
	}
	return r, nil
}
