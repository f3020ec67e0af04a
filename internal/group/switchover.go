package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/wal"
)

// SwitchOver hands the group over to another node with this node's help: the target prepares, then new writes wait, what is in flight is committed and reaches the target, the target
// promotes itself, and the waiting writes are told where the active is now. If the target fails in between, this node goes on as the active.
func (g *Group) SwitchOver(ctx context.Context, to, reason string, emit func(admin.Event)) (admin.PromoteResult, error) {
	began := time.Now()
	r, err := g.readyOther(ctx, to, reason)
	if err != nil || r.Already {
		return r, err
	}
	r, err = g.handOver(ctx, r, reason, emit)
	r.Millis = float64(time.Since(began).Microseconds()) / 1000
	return r, err
}

// readyOther chooses the target of a switchover and has it prepare. Nothing is changed and clients write as ever: what fails here may be tried again.
func (g *Group) readyOther(ctx context.Context, to, reason string) (admin.PromoteResult, error) {
	r, err := g.switchoverPlan(to)
	if err != nil {
		return r, err
	}
	r.Plan = false
	if r.Already {
		return r, nil
	}
	return r, g.prepareOther(ctx, r.Node, g.switchoverReason(reason))
}

// handOver has writes wait until the target, which is ready, has taken over or has failed to.
func (g *Group) handOver(ctx context.Context, r admin.PromoteResult, reason string, emit func(admin.Event)) (admin.PromoteResult, error) {
	say := func(format string, args ...any) {
		g.logger.Info("switchover", "progress", fmt.Sprintf(format, args...))
		if emit != nil {
			emit(admin.Event{Message: fmt.Sprintf(format, args...)})
		}
	}
	say("writes pause; %s catches up and takes over", r.Node)
	epoch, err := g.Runner.Switchover(ctx, r.Node, g.switchoverReason(reason), func(line string) { say("%s", line) })
	if err != nil {
		return r, fmt.Errorf("switchover to %s: %w (node %s is %s)", r.Node, err, g.o.Name, g.Runner.Role())
	}
	r.Sync, r.Epoch = g.Fence.State().Sync(), epoch
	say("%s is active in epoch %d", r.Node, epoch)
	return r, nil
}

func (g *Group) switchoverReason(reason string) string {
	return strings.TrimSuffix("switchover from "+g.o.Name+": "+reason, ": ")
}

// switchoverPlan chooses the target and checks that it can take over now.
func (g *Group) switchoverPlan(to string) (admin.PromoteResult, error) {
	refuse := func(format string, args ...any) (admin.PromoteResult, error) {
		e := &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(format, args...)}
		return admin.PromoteResult{Node: to, Plan: true, Reasons: []string{e.Message}}, e
	}
	if !g.Active() {
		return refuse("node %s is not active", g.o.Name)
	}
	if to == g.o.Name { // asked twice
		e := g.Fence.Epoch()
		return admin.PromoteResult{Node: to, Allowed: true, Plan: true, Already: true, Epoch: e, Previous: e, From: g.Log.End(), Source: to, Sync: g.Fence.State().Sync()}, nil
	}
	streams := map[string]replicate.StandbyStatus{}
	for _, s := range g.Sender.Standbys() {
		if s.Purpose != replicate.Follow {
			continue
		}
		streams[s.Name] = s
	}
	if to == "" {
		to = bestStandby(streams)
		if to == "" {
			return refuse("no standby follows the log and counts: see replctl status")
		}
	}
	s, ok := streams[to]
	switch {
	case !ok:
		return refuse("node %s does not follow this node: see replctl status", to)
	case s.State != replicate.StateStream || !s.Counts:
		return refuse("node %s is not ready: %s, counts=%t: wait until it has caught up", to, s.State, s.Counts)
	}
	end := g.Log.End()
	r := admin.PromoteResult{
		Node: to, Allowed: true, Plan: true, Epoch: g.Fence.Epoch() + 1, Previous: g.Fence.Epoch(), From: end, Source: g.o.Name, Sync: g.syncWithout(to),
	}
	for name, s := range streams {
		if s.Counts {
			r.Have = append(r.Have, name)
		}
	}
	slices.Sort(r.Have)
	if s.Applied < end.LSN {
		r.Replay = uint64(end.LSN - s.Applied)
		r.ReplaySec = g.Store.ReplayTime(s.Applied, end.LSN).Seconds()
	}
	return r, nil
}

// syncWithout is the sync set that an epoch of node will start with, as far as it is configured like this one.
func (g *Group) syncWithout(node string) wal.SyncSet {
	members := slices.DeleteFunc(g.nodes(), func(n string) bool { return n == node })
	slices.Sort(members)
	return wal.SyncSet{Members: members, K: g.o.Sync.K}
}

// bestStandby is the one that counts and has applied most, so that a hot standby goes before a lagged one.
func bestStandby(streams map[string]replicate.StandbyStatus) (best string) {
	for name, s := range streams {
		if s.State != replicate.StateStream || !s.Counts {
			continue
		}
		b, ok := streams[best]
		if !ok || s.Applied > b.Applied || s.Applied == b.Applied && name < best {
			best = name
		}
	}
	return best
}
