package config

import (
	"slices"

	"repld/internal/operate/settings"
)

// checkTakeOver reports configurations in which automatic failover could never succeed (R18). The
// nodes check for obstacles that arise at run time.
func (c *Config) checkTakeOver(p *problems) {
	if c.sources["failover.mode"].kind == "default" && len(c.DataNodes()) < len(c.Peers) {
		c.Warnings = append(c.Warnings, "failover.mode: the cluster has a witness, but failover is manual by default: set failover: {mode: automatic}, or mode: manual if that is intended")
	}
	if c.Failover.Mode != "automatic" || c.Role == RoleWitness || len(c.Peers) == 0 {
		return
	}
	if len(c.DataNodes()) == 1 {
		c.reportWarning(p, "failover.mode", "automatic with a single data node has no standby to fail over to: add a data node, or use manual")
		return
	}
	f := &c.Failover
	if c.Sync.K == 0 && f.MaxLossRecords == 0 && f.MaxLossBytes == 0 && f.MaxLossTime == 0 {
		c.reportWarning(p, "sync.k", "0 prevents automatic failover, because only the active is sure to have every write: set k: 1, or allow some loss with failover.max_loss_records")
	}
	if f.MaxLossTime > 0 && f.MaxLossTime <= c.Heartbeat.Suspect {
		c.reportWarning(p, "failover.max_loss_time", "%v elapses before a failure of the active is detected (heartbeat.suspect is %v): use a longer time, such as 1s", f.MaxLossTime, c.Heartbeat.Suspect)
	}
	if c.Sync.Policy == settings.PolicyShrink {
		return
	}
	for _, gone := range c.OtherPeers() {
		left := slices.DeleteFunc(slices.Clone(c.Sync.Members), func(m string) bool { return m == gone.Name || m == c.Node })
		if gone.Role == RoleWitness || len(left) >= c.Sync.K {
			continue
		}
		key := "sync.policy"
		if c.sources[key].kind == "default" {
			key = "sync.k"
		}
		c.reportWarning(p, key, "%s could not take over from %s: its writes would wait for %d standbys, and %d would be left; set policy: shrink", c.Node, gone.Name, c.Sync.K, len(left))
		return
	}
}
