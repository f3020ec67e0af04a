package sentinel

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"repld/internal/base/doze"
)

// Group is one of which a Server tells.
type Group struct {
	// Name is what clients call it ("mymaster" in many examples).
	Name string
	// View tells who is who.
	View View
	// Failover hands the group over to a standby and returns when that is done, for SENTINEL FAILOVER. nil: nobody may ask for it here.
	Failover func(context.Context) error
	// Bell says when nothing changes unannounced. nil: never.
	Bell *doze.Bell
	// Renew is called before a client is told of the group, and may wait for a moment. nil: View needs no warning.
	Renew func()

	named atomic.Pointer[Instance] // the master that a client was told last
}

// Watch has the server tell of g from now on. The caller runs publish, which publishes what changes; when its ctx ends, g is forgotten.
func (s *Server) Watch(g *Group) (publish func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.groups = append(s.withoutLocked(g), g)
	slices.SortFunc(s.mu.groups, func(a, b *Group) int { return strings.Compare(a.Name, b.Name) })
	return func(ctx context.Context) error {
		s.follow(ctx, g)
		s.mu.Lock()
		s.mu.groups = s.withoutLocked(g)
		s.mu.Unlock()
		for _, c := range s.all() {
			c.end() // a subscriber would wait in vain for news of g: it asks anew, and goes to another node
		}
		return nil
	}
}

func (s *Server) withoutLocked(g *Group) []*Group {
	return slices.DeleteFunc(slices.Clone(s.mu.groups), func(x *Group) bool { return x.Name == g.Name })
}

func (s *Server) follow(ctx context.Context, g *Group) {
	select {
	case <-s.serving:
	case <-ctx.Done():
		return
	}
	p := newPublisher(g.Name)
	t := g.Bell.Ticker(s.opts.Tick, doze.Seldom)
	defer t.Stop()
	for {
		changed := g.View.Changed()
		now := g.View.Picture()
		p.begin(g.named.Load())
		for _, m := range p.next(now) {
			s.opts.Logger.Info("sentinel event", "channel", m.channel, "event", m.payload)
			s.publish(m)
		}
		select {
		case <-changed:
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) groups() []*Group {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.groups
}

// picture is a group as it is now; without a group if there is none of that name.
func (s *Server) picture(name string) (p Picture) {
	for _, g := range s.groups() {
		if g.Name == name {
			if g.Renew != nil {
				g.Renew()
			}
			p = g.View.Picture()
			p.group = g
		}
	}
	return p
}

// listed are the groups of which something can be said, and this node's own endpoint.
func (s *Server) listed() (all []Picture, self Instance) {
	for _, g := range s.groups() {
		p := s.picture(g.Name)
		if self = p.Self; p.Live && p.Active.known() {
			all = append(all, p)
		}
	}
	return all, self
}
