package api

import (
	"fmt"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

// ApplyToken corrects the sync set and the data at risk of a status that has no active. The last
// active may have reduced its sync set in the token, and stopped before any other node learned it.
func ApplyToken(c *admin.ClusterStatus, p failover.TakeoverInput) {
	if !c.LacksActive() {
		return
	}
	if p.Unread == "" && p.Token.Epoch == c.Epoch && p.Token.Sync.Version > c.Sync.Version {
		c.Sync = p.Token.Sync
	}
	members := 0
	for _, n := range c.Nodes {
		if n.Error == "" && n.Voter && c.Sync.Has(n.Node) {
			members++
		}
	}
	// Without a shared token, it takes k members to rule out a later promotion.
	unproven := p.Unread != "" || !p.Shared && members < c.Sync.K
	c.AtRisk = dataAtRisk(*c, unproven || p.Token.Epoch > c.Epoch)
}

// unknownWithoutActive begins the statement of a doubt in a group that has no active.
const unknownWithoutActive = "unknown (there is no active, and "

// ApplyForecast adds the nodes that can be promoted without data loss. The promotion rule knows
// every tenure, so it can remove a doubt that the last epoch alone leaves.
func ApplyForecast(c *admin.ClusterStatus, able []string) {
	c.AtRisk.Promotable = append([]string{}, able...)
	if len(able) > 0 && strings.HasPrefix(c.AtRisk.Statement, unknownWithoutActive) {
		c.AtRisk.Statement = "none known (there is no active; the reachable nodes together have " +
			"all writes known to be acknowledged)"
	}
}

// withNewestLog returns those of the named nodes whose log ends last. Their final records may have
// been acknowledged, although no node knows that they are committed.
func withNewestLog(c admin.ClusterStatus, names []string) (newest []string) {
	var end wal.Position
	for _, n := range c.Nodes {
		if end.Ahead(n.Durable) || !slices.Contains(names, n.Node) {
			continue
		}
		if n.Durable.Ahead(end) {
			newest, end = nil, n.Durable
		}
		newest = append(newest, n.Node)
	}
	return newest
}

func hasSilentDataNode(c admin.ClusterStatus) bool {
	return slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool {
		return n.Error != "" && n.Role != admin.RoleWitness
	})
}

// promotionUnfinished reports whether no log has reached the newest epoch, while some data node is
// silent. The holder of that epoch may then lack what the previous active acknowledged.
func promotionUnfinished(c admin.ClusterStatus) bool {
	reached := slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Durable.Epoch == c.Epoch })
	return !reached && hasSilentDataNode(c)
}

// dataAtRisk returns the data that would be lost if the active and its disk failed now. It applies
// R5 to the known positions. mayBeStale is set if c may lack the newest epoch or sync set.
func dataAtRisk(c admin.ClusterStatus, mayBeStale bool) admin.DataAtRisk {
	var r admin.DataAtRisk
	if of := c.ShipSource(); of != "" {
		r.Statement = fmt.Sprintf("any writes that %s acknowledged after LSN %d, the last record received from the archive",
			of, c.Nodes[0].Durable.LSN)
		return r
	}
	var committed wal.LSN // highest committed LSN that any node reports
	var best wal.LSN
	voters, members, lastActive := 0, 0, ""
	for _, n := range c.Nodes {
		if n.Epoch == c.Epoch && n.Holder != "" {
			lastActive = n.Holder
		}
		committed = max(committed, n.Committed)
		r.Known = r.Known || n.Node == c.Active
	}
	for _, n := range c.Nodes {
		if n.Node == c.Active || n.Error != "" || !n.Voter || n.Epoch != c.Epoch {
			continue
		}
		voters++
		best = max(best, n.Durable.LSN)
		if c.Sync.Has(n.Node) {
			members++
		}
		if n.Durable.LSN >= committed {
			r.Lossless = append(r.Lossless, n.Node)
		}
	}
	if committed > best {
		r.Records = uint64(committed - best)
	}
	enough := c.Sync.K > 0 && members >= len(c.Sync.Members)-c.Sync.K+1
	if c.Active == "" {
		var doubt string
		switch hasLastLog := slices.Contains(r.Lossless, lastActive); {
		case len(r.Lossless) == 0:
			doubt = "no reachable standby is known to have every acknowledged write"
		case c.Sync.K == 0 && lastActive != "" && !hasLastLog:
			doubt = lastActive + " may have acknowledged writes alone"
		case promotionUnfinished(c):
			doubt = fmt.Sprintf("the promotion to epoch %d did not finish", c.Epoch)
		case c.Sync.K > 0 && !enough && !hasLastLog:
			doubt = "too few members of its sync set are reachable"
		case mayBeStale && hasSilentDataNode(c):
			doubt = "a node that does not answer may have acknowledged later writes"
		default:
			r.Lossless = withNewestLog(c, r.Lossless)
			r.Statement = "none known (there is no active; all writes known to be acknowledged " +
				"are on " + strings.Join(r.Lossless, ", ") + ")"
			return r
		}
		r.Lossless, r.Statement = nil, unknownWithoutActive+doubt+")"
		return r
	}
	switch {
	case voters == 0:
		r.Statement = "unknown (no in-sync standby is reachable)"
	case c.Sync.K == 0:
		r.Statement = fmt.Sprintf("writes that no standby has yet (now %d records); sync is 0, so writes are "+
			"acknowledged without a synchronous standby", r.Records)
	case !enough:
		r.Statement = fmt.Sprintf("none expected, but too few standbys are reachable to prove it (%d answering, "+
			"%d needed); a promotion would need --allow-data-loss",
			members, len(c.Sync.Members)-c.Sync.K+1)
	default:
		r.Statement = "none"
		if len(r.Lossless) == 0 {
			r.Statement = "none (the reachable standbys together have every acknowledged write)"
		}
	}
	return r
}
