package membership

import (
	"context"
	"reflect"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
)

// ChangeFailback changes the preferred node or a drain. It must be called on the active.
func (c *Manager) ChangeFailback(ctx context.Context, req admin.FailbackRequest) (admin.Failback, error) {
	m := c.Members.Get()
	if req.Prefer != "" {
		if err := c.checkPreferable(m, req.Prefer); err != nil {
			return c.Failback(), err
		}
	}
	change := func(i failover.Intent) failover.Intent {
		if req.Prefer != "" {
			i.Preferred = failover.Preference{Node: req.Prefer, Configured: c.Preferred}
		}
		// Without failback or rebalancing, nothing would bring the role back.
		if req.Drain != "" && (c.TakeBack > 0 || c.Sharded) {
			i = i.WithDrain(req.Drain, c.lastRun(req.Drain).Run)
		}
		return i.WithDrain(req.Undrain, "")
	}
	err := c.changeIntent(ctx, change)
	return c.Failback(), err
}

// intentTimeout limits the wait for a standby that does not confirm an intent.
const intentTimeout = 2 * time.Second

// changeIntent replaces the intent by the result of change, and waits until the reachable standbys
// have stored it.
func (c *Manager) changeIntent(ctx context.Context, change func(failover.Intent) failover.Intent) error {
	m := c.Members.Get()
	intent := change(m.Intent)
	if reflect.DeepEqual(intent, m.Intent) {
		return nil
	}
	next, err := m.WithIntent(intent)
	if err == nil {
		err = c.compareAndSwapRecord(m, next)
	}
	if err != nil {
		return err
	}
	lacks := func(node string) bool {
		b, _ := c.Voter.LastHeartbeat(node)
		return c.reachable(node) && !c.isWitness(node) && (b.Members == nil || b.Members.Intent.Change < next.Intent.Change)
	}
	ctx, cancel := context.WithTimeout(ctx, intentTimeout)
	defer cancel()
	for slices.ContainsFunc(c.others(), lacks) && ctx.Err() == nil {
		time.Sleep(election.TickInterval)
	}
	return nil
}

func (c *Manager) checkPreferable(m *failover.Members, node string) error {
	var reasons refusalReasons
	switch b, _ := c.Voter.LastHeartbeat(node); {
	case !slices.Contains(m.Voters, node) || c.isWitness(node):
		return admin.UsageErrorf("node %q is not a data node of this group; see replctl node list", node)
	case c.TakeBack == 0:
		reasons.add("a preferred node would have no effect; set failover.preferred and failover.take_back, with automatic failover")
	case b.Lagged, node == c.Node && c.ApplyDelay > 0:
		reasons.add("%s is a lagged standby, which receives no failback", node)
	default:
		return nil
	}
	return refusalError(reasons)
}

// lastRun returns a heartbeat that identifies the last known process run of a node.
func (c *Manager) lastRun(node string) failover.Beat {
	if node == c.Node {
		return failover.Beat{Node: node, Run: c.Voter.RunID()}
	}
	b, _ := c.Voter.LastHeartbeat(node)
	return b
}

// Failback describes where the active role returns to.
func (c *Manager) Failback() (f admin.Failback) {
	m := c.Members.Get()
	if c.TakeBack > 0 {
		f.Preferred, f.After = m.Preferred(c.Preferred), c.TakeBack
	}
	for _, node := range m.Voters {
		if m.IsDrained(c.lastRun(node)) {
			f.Drained = append(f.Drained, node)
		}
	}
	return f
}

// withInheritedPreference returns i so that the node which replaces old will be preferred if old
// is.
func (c *Manager) withInheritedPreference(m *failover.Members, i failover.Intent, old string) failover.Intent {
	if m.Preferred(c.Preferred) == old {
		i.Preferred = failover.Preference{Node: old, Configured: c.Preferred}
	}
	return i
}
