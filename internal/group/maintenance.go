package group

import (
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/group/maintenancefile"
	"repld/internal/operate/admin"
)

// maintenance holds the maintenance mode, which suspends automatic role changes. An operator sets
// it on this node, or it is learned from a peer.
type maintenance struct {
	maintenancefile.Maintenance
	node    string
	changed func(on bool) // called after a change is durable
	logger  *slog.Logger

	checkResume func() error // see [majorityPause.checkResume]
}

// adopt applies a peer's maintenance setting if it is newer.
func (m *maintenance) adopt(next failover.Maintenance) {
	if next.Version == 0 || !next.Newer(m.Get()) {
		return
	}
	_ = m.persistAndApply(next) // the error is logged, and the next heartbeat retries
}

// persistAndApply persists a maintenance setting and then applies it to the lease and the
// heartbeats.
func (m *maintenance) persistAndApply(next failover.Maintenance) error {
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

// SetByOperator turns maintenance mode on or off at the request of an operator on this node.
func (m *maintenance) SetByOperator(on bool, reason string) error {
	if !on {
		if err := m.checkResume(); err != nil {
			return err
		}
	}
	return m.persistAndApply(failover.Maintenance{
		Version: m.Get().Version + 1,
		On:      on,
		Reason:  reason,
		Node:    m.node,
		At:      time.Now().Unix(),
	})
}

// Status describes the current maintenance, or returns nil if there is none.
func (m *maintenance) Status() *admin.FailoverPause {
	current := m.Get()
	if !current.On {
		return nil
	}
	return &admin.FailoverPause{Since: time.Unix(current.At, 0).UTC(), Reason: current.Reason, Node: current.Node}
}
