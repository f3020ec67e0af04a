package sealing

import (
	"cmp"
	"context"
	"time"

	"repld/failover"
	"repld/internal/base/sleep"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/restore/copies"
	"repld/internal/sharding"
)

// OpenGroup is the running data node or witness of a group.
type OpenGroup struct {
	Status  func(ctx context.Context, local bool) admin.ClusterStatus
	Members func() *failover.Members
	// Refused reports whether a handshake with a peer has lately been refused.
	Refused func() bool
	API     *admin.Server
	// CheckReleases, if set, returns an error if a peer's release cannot work with this node's.
	CheckReleases func() error
	UserRows      copies.UserRowsReader // nil on a witness
}

func (g *OpenGroup) own(ctx context.Context) admin.NodeStatus {
	return g.Status(ctx, true).Nodes[0]
}

const (
	// peerInterval is how often a member looks for restores and members that it has missed.
	peerInterval    = 3 * time.Second
	promoteInterval = 250 * time.Millisecond
)

// Watch runs while the group is open. Unless that is a shard, for which the directory does all
// this, it returns [sharding.ErrSealed] or [sharding.ErrReplaced] when the group has to close, and
// gives a restored group its active and its members.
func (s *Service) Watch(ctx context.Context, g OpenGroup) error {
	s.open.Store(&g)
	defer s.open.Store(nil)
	if s.o.Shard {
		<-ctx.Done()
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// Not awaited, because a promotion may end only when the group closes.
	go s.startSuccessor(ctx, &g)
	go s.learnWhenRefused(ctx, &g)
	for {
		switch l, err := s.ledger(); {
		case err != nil:
			return err
		case len(l.Seals) > 0:
			return sharding.ErrSealed
		case s.isOutdated() || s.isReplaced(g.Members().Cluster.ID):
			return sharding.ErrReplaced
		}
		select {
		case <-s.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Service) learnWhenRefused(ctx context.Context, g *OpenGroup) {
	for len(s.o.Configured) > 1 && sleep.For(ctx, peerInterval) == nil {
		if !g.Refused() {
			continue
		}
		if _, err := s.learn(ctx, g.Members().Cluster.ID); err != nil {
			s.o.Logger.Warn("could not store that a restore has replaced this copy", "error", err)
		}
	}
}

// startSuccessor promotes the restored node, and then adds the absent members.
func (s *Service) startSuccessor(ctx context.Context, g *OpenGroup) {
	l, err := s.ledger() // Watch reports an error
	next := l.Successor
	if err != nil || next == nil || next.History != g.Members().Cluster.ID {
		return
	}
	if next.Promotes == s.self.Node && len(s.o.Configured) > 1 {
		s.promote(ctx, g, next)
	}
	for len(next.Absent) > 0 && sleep.For(ctx, peerInterval) == nil {
		if s.addAbsent(ctx, g, next) {
			s.forgetAbsent(next)
			return
		}
	}
}

// promote asks for this node's promotion until the restored history has its first record.
func (s *Service) promote(ctx context.Context, g *OpenGroup, next *rules.Successor) {
	last := ""
	for sleep.For(ctx, promoteInterval) == nil && g.own(ctx).End.Epoch < next.Epoch {
		_, err := admin.Promote.Run(ctx, g.API, admin.PromoteRequest{Reason: "restored"}, nil)
		if err != nil && err.Error() != last {
			last = err.Error()
			s.o.Logger.Info("the restored copy is not promoted yet", "reason", err)
		}
	}
}

// addAbsent lets the active add the absent members that have returned blank. It reports whether the
// group is complete.
func (s *Service) addAbsent(ctx context.Context, g *OpenGroup, next *rules.Successor) bool {
	m := g.Members()
	all := rosterOf(m, s.o.Configured)
	if len(all.Without(m.Left...)) >= next.Size {
		return true
	}
	for _, name := range next.Absent {
		if !m.IsOut(name) || g.own(ctx).Role != admin.RoleActive {
			continue
		}
		p, _ := all.Find(name)
		answer := s.ask(ctx, sharding.Endpoint{Node: name, Addr: p.Addr}, question{Brief: true})
		if len(answer.Copies) == 0 || cmp.Or(answer.Copies[0].History, next.History) != next.History {
			continue
		}
		request := admin.AddNodeRequest{Node: name, Witness: p.Witness}
		if _, err := admin.AddNode.Run(ctx, g.API, request, nil); err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("could not add a member of the restored group", "peer", name, "error", err)
		}
	}
	return false
}

// forgetAbsent keeps a member that an operator removes later from being added again.
func (s *Service) forgetAbsent(next *rules.Successor) {
	complete := *next
	complete.Absent = nil
	err := s.updateLedger(func(l rules.Ledger) rules.Ledger {
		if l.Successor != nil && l.Successor.History == complete.History {
			l.Successor = &complete
		}
		return l
	})
	if err != nil {
		s.o.Logger.Warn("could not store that the restored group is complete", "error", err)
	}
}
