package torture

import (
	"path/filepath"

	"repld/internal/base/datadir"
)

// sideGroup is the name of the optional second group.
const sideGroup = "side"

// forSideGroup returns a view of the scenario for the second group. It shares the processes and the
// report row, but has its own sockets, active, loads and checks. It never starts or stops a
// process; syncNodes updates it from p.
func (p *scenarioRun) forSideGroup() *scenarioRun {
	side := &scenarioRun{o: p.o, s: p.s, row: p.row, start: p.start, rnd: p.rnd, log: p.log.With("group", sideGroup), ctx: p.ctx, group: sideGroup, fleet: &fleet{nodes: map[string]*node{}}}
	for name, n := range p.fleet.nodes {
		view := n.ForGroup(sideGroup)
		view.Dir, view.Socket = filepath.Join(n.Dir, datadir.GroupDirPrefix+sideGroup), n.Socket+sideGroup
		side.fleet.nodes[name] = newNode(view)
		p.addCleanup(side.fleet.nodes[name].redis.Close)
	}
	p.addCleanup(func() error {
		side.load.stop()
		side.count()
		return nil
	})
	side.syncNodes(p)
	return side
}

// syncNodes copies the current list of members from another scenarioRun.
func (p *scenarioRun) syncNodes(with *scenarioRun) { p.fleet.order = with.fleet.order }
