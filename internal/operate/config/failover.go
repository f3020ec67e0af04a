package config

import (
	"slices"
	"time"

	"repld/internal/operate/settings"
)

// checkFailover rejects settings that cannot work or would cause needless failovers.
func (c *Config) checkFailover(p *problems) {
	f := &c.Failover
	beats := func(key string, d, least int64) {
		if d < least*int64(c.Heartbeat.Interval) {
			c.reportError(p, key, "is less than %d heartbeats of %v: one lost packet could cause a timeout", least, c.Heartbeat.Interval)
		}
	}
	beats("heartbeat.suspect", int64(c.Heartbeat.Suspect), 3)
	beats("failover.lease", int64(f.Lease), 3)
	if f.Lease > c.Heartbeat.Suspect {
		c.reportError(p, "failover.lease", "%v is longer than heartbeat.suspect %v: the other nodes could not vote yet when an election starts", f.Lease, c.Heartbeat.Suspect)
	}
	if d := c.Heartbeat.Doze; d != 0 && d < 2*time.Second {
		c.reportError(p, "heartbeat.doze", "%v is too short for a group's periodic checks to run once more: use 2s or more, or 0 for never", d)
	}
	c.checkPreferred(p)
	c.checkProbe(p)
	for i, peer := range c.Peers {
		if peer.Heartbeat == "" {
			continue
		}
		if err := checkAddr(peer.Heartbeat); err != nil {
			c.reportError(p, "peers", "entry %d: heartbeat %v", i+1, err)
		}
	}
	if own := c.Self(); own.Heartbeat != "" && c.Heartbeat.Listen == "" {
		c.reportError(p, "peers", "says that %s receives heartbeats at %s, but heartbeat.listen is not set", c.Node, own.Heartbeat)
	}
	if f.MaxLossRecords < 0 {
		c.reportError(p, "failover.max_loss_records", "%d is negative", f.MaxLossRecords)
	}
	if f.Mode != settings.FailoverAutomatic {
		return
	}
	switch n := len(c.Peers); {
	case n == 0:
		c.reportError(p, "failover.mode", "automatic needs peers: a single node has no standby to fail over to")
	case n == 2 && !c.Token.IsShared():
		c.reportError(p, "failover.mode", "automatic with two voters cannot fail over, because the surviving node is not a majority; add a witness or a third node, or use manual")
	case !c.Token.IsShared():
		c.reportError(p, "failover.mode", "automatic needs a shared token store (token.store raft, or token.shared: true): otherwise two nodes could take over at once")
	case n == 2 && c.Token.Store != StoreRaft: // checkToken warns about raft
		c.warnOfFewVoters("failover.mode")
	}
}

// warnOfFewVoters does not fail a strict check, because replctl node remove --without-failover
// leaves such a cluster, and its nodes have to keep their token store.
func (c *Config) warnOfFewVoters(key string) {
	if !c.fromInvitation(key) {
		c.Warnings = append(c.Warnings,
			key+": fewer than three voters cannot tolerate a node failure: add a witness or a node")
	}
}

func (c *Config) checkPreferred(p *problems) {
	f := &c.Failover
	known := slices.ContainsFunc(c.DataNodes(), func(x Peer) bool { return x.Name == f.Preferred })
	switch {
	case f.Preferred != "" && !known && !c.Sharded(): // the members of a shard change
		c.reportError(p, "failover.preferred", "%q is not among the peers that hold data", f.Preferred)
	case f.Preferred == "" && f.TakeBack > 0:
		c.reportError(p, "failover.take_back", "has no effect without failover.preferred")
	}
}

func (c *Config) checkProbe(p *problems) {
	b := &c.Probe
	kinds := 0
	for _, set := range []bool{b.RESP != "", len(b.Command) > 0, b.HTTP != ""} {
		if set {
			kinds++
		}
	}
	switch {
	case kinds > 1:
		c.reportError(p, "probe.resp", "only one of probe.resp, probe.command and probe.http can be set")
	case b.RESP != "" && b.Addr == "":
		c.reportError(p, "probe.resp", "needs probe.addr, where the application listens")
	case b.RESP == "" && b.Addr != "":
		c.reportError(p, "probe.addr", "has no effect without probe.resp")
	}
	if b.Failures < 1 {
		c.reportError(p, "probe.failures", "%d has to be at least 1", b.Failures)
	}
}
