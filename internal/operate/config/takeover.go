package config

import "slices"

// checkTakeOver refuses what is to fail over by itself and never could (R18). What keeps a running cluster from it is asked by the nodes.
func (c *Config) checkTakeOver(p *problems) {
	if c.sources["failover.mode"].kind == "default" && len(c.DataNodes()) < len(c.Peers) {
		c.Warnings = append(c.Warnings, "failover.mode: there is a witness, and nobody takes over by itself: write failover: {mode: automatic}, or mode: manual if a person is to promote")
	}
	if c.Failover.Mode != "automatic" || c.Role == RoleWitness || len(c.Peers) == 0 {
		return
	}
	if len(c.DataNodes()) == 1 {
		c.unwise(p, "failover.mode", "automatic with a single data node: nobody else has the data; add a data node, or write manual")
		return
	}
	f := &c.Failover
	if c.Sync.K == 0 && f.MaxLossRecords == 0 && f.MaxLossBytes == 0 && f.MaxLossTime == 0 {
		c.unwise(p, "sync.k", "0 means that only the active surely has a write, so that nobody takes over without it: write k: 1, or say with failover.max_loss_records how many may be lost")
	}
	if f.MaxLossTime > 0 && f.MaxLossTime <= c.Heartbeat.Suspect {
		c.unwise(p, "failover.max_loss_time", "%v is over before a silent active is noticed (heartbeat.suspect, %v): write more than that, a second for one", f.MaxLossTime, c.Heartbeat.Suspect)
	}
	if c.Sync.Policy == PolicyShrink {
		return
	}
	for _, gone := range c.Others() {
		left := slices.DeleteFunc(slices.Clone(c.Sync.Members), func(m string) bool { return m == gone.Name || m == c.Node })
		if gone.Role == RoleWitness || len(left) >= c.Sync.K {
			continue
		}
		key := "sync.policy"
		if c.sources[key].kind == "default" {
			key = "sync.k"
		}
		c.unwise(p, key, "%s could not take over from %s: its writes would wait for %d standbys, and %d would be left; write policy: shrink", c.Node, gone.Name, c.Sync.K, len(left))
		return
	}
}
