package restore

import (
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/bytesize"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
)

// SpaceShortage describes a member that cannot hold its restored copies beside the former ones.
type SpaceShortage struct {
	Node   string `json:"node"`
	Needed int64  `json:"needed"` // bytes, for all groups on that disk
	Free   int64  `json:"free"`
}

// String returns the shortage as a clause.
func (s SpaceShortage) String() string {
	return fmt.Sprintf("%s needs %s of disk space for its second copy, but has %s", s.Node,
		bytesize.Format(s.Needed), bytesize.Format(s.Free))
}

// standbys returns the data nodes that need a copy of their own.
func (r *GroupResult) standbys() []admin.RestoreNode {
	return slices.DeleteFunc(slices.Clone(r.DataNodes), func(n admin.RestoreNode) bool {
		return n.Node == r.Node
	})
}

// findShortages sets the shortages of the groups. The shards of a node share one disk.
func findShortages(groups []*runningGroup) {
	type disk struct{ node, group string }
	diskOf := func(g *runningGroup, node string) disk {
		if g.config.Sharded() {
			return disk{node: node}
		}
		return disk{node, g.config.Group}
	}
	needed, free := map[disk]int64{}, map[disk]int64{}
	for _, g := range groups {
		for _, n := range g.result.DataNodes {
			d := diskOf(g, n.Node)
			if n.Node != g.result.Node && !n.HasCheckpoint {
				needed[d] += g.result.Bytes
			}
			if n.FreeBytes != nil { // the last answer counts the most copies that were built there
				free[d] = *n.FreeBytes
			}
		}
	}
	for _, g := range groups {
		for _, n := range g.result.standbys() {
			d := diskOf(g, n.Node)
			if room, known := free[d]; known && room < needed[d] && !n.HasCheckpoint {
				g.result.Shortages = append(g.result.Shortages, SpaceShortage{n.Node, needed[d], room})
			}
		}
	}
}

// checkSpace refuses a restore after which a group could get no standby, and so would not serve.
func checkSpace(groups []*runningGroup) error {
	findShortages(groups)
	for _, g := range groups {
		short := g.result.Shortages
		if short == nil || len(short) < len(g.result.standbys()) || (g.o.Alone && g.config.Sharded()) {
			continue
		}
		var facts, nodes []string
		for _, s := range short {
			facts = append(facts, s.String())
			nodes = append(nodes, s.Node)
		}
		return admin.RefusedErrorf("group %s is not restored, because it would have no standby: %s; "+
			"free space there, or, %s",
			g.config.Group, strings.Join(facts, ", and "), rules.RemedyAlone(g.config.Sharded(), nodes))
	}
	return nil
}
