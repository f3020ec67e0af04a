package config

import (
	"fmt"
	"path/filepath"
	"slices"

	"repld/internal/base/datadir"
	"repld/internal/base/plural"
	"repld/internal/operate/settings"
)

// checkTakeOver reports configurations in which automatic failover could never succeed (R18). The
// nodes check for obstacles that arise at run time.
func (c *Config) checkTakeOver(p *problems, read MembersReader) {
	if c.sources["failover.mode"].kind == "default" && len(c.DataNodes()) < len(c.Peers) {
		c.Warnings = append(c.Warnings, "failover.mode: the cluster has a witness, but failover is manual by default: set failover: {mode: automatic}, or mode: manual if that is intended")
	}
	c.checkStandbysLeft(p, read)
	if c.Failover.Mode != "automatic" || c.Role == RoleWitness || len(c.Peers) == 0 {
		return
	}
	if len(c.DataNodes()) == 1 {
		c.reportWarning(p, "failover.mode", "automatic with a single data node has no standby to fail over to: add a data node, or use manual")
		return
	}
	f := &c.Failover
	if c.Sync.K == 0 && f.MaxLossRecords == 0 && f.MaxLossBytes == 0 && f.MaxLossTime == 0 {
		// An inherited 0 is reported too, because nobody may have written it: a single data node of
		// release 0.9.0 passed it on to the nodes that joined (R41).
		from := c.sources["sync.k"]
		p.warnings = append(p.warnings, Problem{
			Key: "sync.k", Place: from.String(), line: from.line,
			Message: "0 prevents automatic failover, because only the active is sure to have every " +
				"write: set k: 1, or allow some loss with failover.max_loss_records",
		})
	}
	if f.MaxLossTime > 0 && f.MaxLossTime <= c.Heartbeat.Suspect {
		c.reportWarning(p, "failover.max_loss_time", "%v elapses before a failure of the active is detected (heartbeat.suspect is %v): use a longer time, such as 1s", f.MaxLossTime, c.Heartbeat.Suspect)
	}
}

// checkStandbysLeft reports that writes would stop after the loss of one data node, although the
// token would still allow a failover. No default may end that by keeping fewer copies (R41).
func (c *Config) checkStandbysLeft(p *problems, read MembersReader) {
	if c.Role == RoleWitness || c.Sync.Policy != settings.PolicyBlock || !c.Token.IsShared() {
		return
	}
	automatic := c.Failover.Mode == settings.FailoverAutomatic
	from := c.sources["sync.policy"]
	if c.fromInvitation("sync.policy") { // this node's own file can override it
		from = source{kind: "default"}
	}
	data, voters := c.currentMembers(read)
	if c.Token.Store == StoreRaft && voters == 2 {
		return // no policy helps, because the token needs both nodes
	}
	members := slices.DeleteFunc(slices.Clone(data), func(node string) bool {
		return hasPeer(c.DataNodes(), node) && !slices.Contains(c.Sync.Members, node)
	})
	// With manual failover, the operator only has to choose for a pair, and may choose block.
	if !automatic && (len(data) != 2 || c.sources["sync.policy"].kind != "default") {
		return
	}
	k := min(c.Sync.K, len(data)-1)
	for _, gone := range data {
		left := slices.DeleteFunc(slices.Clone(members), func(m string) bool { return m == gone || m == c.Node })
		if gone == c.Node || len(left) >= k {
			continue
		}
		fact := fmt.Sprintf("%s could not take over from %s: its writes would wait for %s, and %d would be left",
			c.Node, gone, plural.Count(uint64(k), "standby"), len(left))
		if c.HasNodeList {
			fact = "in group " + c.Group + ", " + fact
		}
		remedy := c.moreStandbysRemedy(len(data)) + ", or accept fewer copies while a node is down with sync.policy: shrink"
		if !automatic {
			remedy += ", or confirm that writes stop then with sync.policy: block"
		}
		p.warnings = append(p.warnings, Problem{Key: "sync.policy", Place: from.String(), Message: fact + "; " + remedy, line: from.line})
		return
	}
}

// moreStandbysRemedy says how a group with that many data nodes gets another synchronous standby.
func (c *Config) moreStandbysRemedy(dataNodes int) string {
	switch {
	case dataNodes > 2:
		return "add a data node or a sync member"
	case len(c.DataNodes()) < len(c.Peers):
		return "turn the witness into a data node (docs/operating/witness.md)"
	}
	return "add a third data node (docs/operating/witness.md)"
}

// MembersReader returns the data nodes and the number of voters by the membership record in the
// directory of a group. Without a record, it returns the configured data nodes and 0.
type MembersReader func(dir string, configured []string) (data []string, voters int)

// currentMembers returns the data nodes and the number of voters, or 0 if that is unknown. It
// prefers the membership record, because replctl node changes no configuration file.
func (c *Config) currentMembers(read MembersReader) (data []string, voters int) {
	for _, p := range c.DataNodes() {
		data = append(data, p.Name)
	}
	if read == nil {
		return data, 0
	}
	return read(filepath.Join(c.Data, datadir.Groups, c.Group), data)
}
