package election

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/quiesce"
	"repld/internal/base/workers"
	"repld/internal/group/alarms"
	"repld/internal/group/heartbeat"
	"repld/replicate"
)

const (
	alarmPath = "path "
	// pathAlarmAfter is how long a path must be down to raise an alarm. pathStableTime is how long
	// a preferred path must work before the session returns to it.
	pathAlarmAfter = failover.Mono(2 * time.Second)
	pathStableTime = failover.Mono(10 * time.Second)
)

// pathSelector chooses among the network paths to one peer. A path is down if it gets no responses
// while another one does. If all paths are silent, nothing is known about any single one.
type pathSelector struct {
	current int
	paths   []path
}

type path struct {
	down  bool
	since failover.Mono
}

// update chooses a path, given the time of the last response on each. It returns the newest of
// these times.
func (r *pathSelector) update(heard []failover.Mono, silence failover.Mono) failover.Mono {
	newest := slices.Max(heard)
	for i, at := range heard {
		if down := newest-at > silence; down != r.paths[i].down {
			r.paths[i] = path{down, newest}
		}
	}
	for i, p := range r.paths {
		if !p.down && (i == r.current || r.paths[r.current].down || newest-p.since >= pathStableTime) {
			r.current = i
			break
		}
	}
	return newest
}

// paths returns the network paths on which heartbeats are sent.
func (v *Voter) paths() (all []heartbeat.Path, changed <-chan struct{}) {
	named, changed := v.o.Mesh.Named()
	for _, p := range named {
		for _, addr := range p.Links() {
			all = append(all, heartbeat.Path{Peer: p.Name, Addr: addr})
		}
	}
	return all, changed
}

func (v *Voter) dial(ctx context.Context, to heartbeat.Path) (net.Conn, int, error) {
	if v.o.Members.Get().IsOut(to.Peer) {
		return nil, 0, errors.New("it was removed from the cluster")
	}
	c, peer, err := v.o.Mesh.DialAt(ctx, to.Peer, LinkHeartbeat, to.Addr)
	return c, peer.Version, err
}

// RunPathSelection keeps each session on the best path that works, and raises an alarm for each
// that does not.
func (v *Voter) RunPathSelection(ctx context.Context, registry *alarms.Registry) error {
	workers.RunPerKey(ctx, func() (several []*replicate.Peer, changed <-chan struct{}) {
		named, changed := v.o.Mesh.Named()
		for _, p := range named {
			if len(p.Paths()) > 1 {
				several = append(several, &p)
			}
		}
		return several, changed
	}, func(ctx context.Context, p *replicate.Peer) { v.selectPath(ctx, p, registry) })
	return nil
}

func (v *Voter) selectPath(ctx context.Context, peer *replicate.Peer, board *alarms.Registry) {
	addrs := peer.Paths()
	r := pathSelector{paths: make([]path, len(addrs))}
	t := v.o.Quiescence.Ticker(v.o.Interval, quiesce.Interval)
	defer t.Stop()
	for now := failover.Mono(0); ctx.Err() == nil; {
		select {
		case <-t.C:
		case <-ctx.Done():
		}
		if heard := v.agent.LastResponses(peer.Name); len(heard) == len(addrs) {
			now = r.update(heard, failover.Mono(3*v.o.Interval))
			v.o.Mesh.Prefer(peer.Name, r.current)
		}
		if r.current != 0 || slices.ContainsFunc(r.paths, func(p path) bool { return p.down }) {
			v.o.Quiescence.Wake()
		}
		watched := ctx.Err() == nil && !v.o.Members.Get().IsOut(peer.Name)
		for i, p := range r.paths[:len(addrs)-len(peer.Spare)] {
			if name := fmt.Sprint(alarmPath, peer.Name, " ", i+1); watched && p.down && now-p.since >= pathAlarmAfter {
				board.Raise(name, fmt.Sprintf("node %s does not answer at %s, but does at %s; check the network of the first address", peer.Name, addrs[i], addrs[r.current]))
			} else {
				board.Clear(name)
			}
		}
	}
}
