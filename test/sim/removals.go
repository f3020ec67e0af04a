package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"repld/internal/node"
	"repld/internal/operate/admin"
)

// drawRemovals generates node removals at random times, possibly down to a single node.
func drawRemovals(r *rand.Rand, c Config) (all []Event) {
	for range 1 + r.IntN(4) {
		all = append(all, Event{At: 2*time.Second + time.Duration(r.Int64N(int64(c.Length-2*time.Second))), Kind: Remove, Node: r.IntN(c.Nodes)})
	}
	return all
}

// remove asks the current active to remove a node, in the background.
func (l *simulation) remove(h *host) {
	a := l.active()
	if a == nil || a == h || a.running() == nil {
		return
	}
	p := a.running()
	l.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if _, err := p.post(ctx, admin.RemoveNode.Path, admin.RemoveNodeRequest{Node: h.name, WithoutFailover: true}); err != nil {
			l.log.logf("%s is not removed at %s: %v", h.name, a.name, err)
			return
		}
		l.count(func(s *Stats) { s.Left++ })
	})
}

// markIfRemoved reports whether err means that the node was removed, and records that.
func (h *host) markIfRemoved(err error) bool {
	if !errors.Is(err, node.ErrRemoved) {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.removed = true
	return true
}

func (h *host) isRemoved() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.removed
}

// membershipChanges returns the nodes that p knows to have left, and the one that is leaving or
// joining.
func (l *simulation) membershipChanges(p *process) (left []string, leaving string) {
	for _, m := range p.node.Status(context.Background(), true).Members {
		switch m.Stage {
		case admin.StageLeft:
			left = append(left, m.Node)
		case admin.StageLeaving, admin.StageJoining:
			leaving = m.Node
		}
	}
	return left, leaving
}
