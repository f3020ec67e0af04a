package torture

import (
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"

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
		socket := n.client + sideGroup
		client := redis.NewClient(clientOptions(socket, 20*time.Second))
		side.fleet.nodes[name] = &node{name: name, data: filepath.Join(n.data, datadir.GroupDirPrefix+sideGroup), client: socket, log: n.log, admin: n.admin.ForGroup(sideGroup), redis: client}
		p.addCleanup(client.Close)
	}
	p.addCleanup(func() error {
		side.load.stop()
		side.count()
		return nil
	})
	side.syncNodes(p)
	return side
}

// syncNodes copies the current node list and processes from another scenarioRun.
func (p *scenarioRun) syncNodes(with *scenarioRun) {
	p.fleet.order = with.fleet.order
	for name, n := range with.fleet.nodes {
		p.fleet.nodes[name].proc = n.proc
	}
}
