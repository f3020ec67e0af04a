package election

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/replicate"
)

const (
	alarmPath = "path "
	// pathAlarmAfter is how long a path is down before somebody is paged, and pathSteady how long a better one has to work before the session goes back to it.
	pathAlarmAfter = failover.Mono(2 * time.Second)
	pathSteady     = failover.Mono(10 * time.Second)
)

// route chooses among the paths to one peer. A path is down when it is silent while another one is answered: the silence of all says nothing about paths.
type route struct {
	now   int
	paths []path
}

type path struct {
	down  bool
	since failover.Mono
}

// look takes when each path was last answered, and returns the newest of these times.
func (r *route) look(heard []failover.Mono, silence failover.Mono) failover.Mono {
	newest := slices.Max(heard)
	for i, at := range heard {
		if down := newest-at > silence; down != r.paths[i].down {
			r.paths[i] = path{down, newest}
		}
	}
	for i, p := range r.paths {
		if !p.down && (i == r.now || r.paths[r.now].down || newest-p.since >= pathSteady) {
			r.now = i
			break
		}
	}
	return newest
}

// Route keeps each session on the best path that works, and raises an alarm for each that does not.
func (v *Voter) Route(ctx context.Context, mesh *replicate.Mesh, board *alarms.Board) error {
	routes := map[string]*route{}
	for _, peer := range v.o.Peers {
		if n := len(mesh.Paths(peer)); n > 1 {
			routes[peer] = &route{paths: make([]path, n)}
		}
	}
	if len(routes) == 0 {
		return nil
	}
	t := time.NewTicker(v.o.Interval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		for peer, r := range routes {
			now := r.look(v.agent.Heard(peer), failover.Mono(3*v.o.Interval))
			mesh.Prefer(peer, r.now)
			addrs := mesh.Paths(peer)
			for i, p := range r.paths {
				if name := fmt.Sprint(alarmPath, peer, " ", i+1); p.down && now-p.since >= pathAlarmAfter && !v.o.Members.Get().IsOut(peer) {
					board.Raise(name, fmt.Sprintf("node %s does not answer at %s, but at %s: look at that network", peer, addrs[i], addrs[r.now]))
				} else {
					board.Clear(name)
				}
			}
		}
	}
}
