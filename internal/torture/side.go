package torture

import (
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/datadir"
)

// sideGroup is the second group of a layout that has one.
const sideGroup = "side"

// aside returns the play as the second group sees it: the same processes and the same row of the report, with sockets, an active, loads and a judgement of its own. It starts and ends no
// process; keepUp tells it of those that p has.
func (p *play) aside() *play {
	side := &play{o: p.o, s: p.s, row: p.row, start: p.start, rnd: p.rnd, log: p.log.With("group", sideGroup), ctx: p.ctx, group: sideGroup, fleet: &fleet{nodes: map[string]*node{}}}
	for name, n := range p.fleet.nodes {
		socket := n.client + sideGroup
		client := redis.NewClient(clientOptions(socket, 20*time.Second))
		side.fleet.nodes[name] = &node{name: name, data: filepath.Join(n.data, datadir.Other+sideGroup), client: socket, log: n.log, admin: n.admin.Of(sideGroup), redis: client}
		p.later(client.Close)
	}
	p.later(func() error {
		side.load.stop()
		side.count()
		return nil
	})
	side.keepUp(p)
	return side
}

// keepUp takes over from another play which nodes there are now, and their processes.
func (p *play) keepUp(with *play) {
	p.fleet.order = with.fleet.order
	for name, n := range with.fleet.nodes {
		p.fleet.nodes[name].proc = n.proc
	}
}
