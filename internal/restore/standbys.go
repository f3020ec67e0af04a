package restore

import (
	"context"
	"fmt"
	"strings"

	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
)

// prepareStandbys gives the future standbys of all groups their copies, before any is sealed.
func prepareStandbys(ctx context.Context, groups []*runningGroup) error {
	for _, g := range groups {
		if err := g.prepareStandbys(ctx); err != nil {
			return g.withGroup(err)
		}
	}
	return nil
}

func (g *runningGroup) prepareStandbys(ctx context.Context) (err error) {
	var nodes []string
	for _, n := range g.result.standbys() {
		nodes = append(nodes, n.Node)
	}
	if g.committed || g.o.Alone || nodes == nil {
		return nil
	}
	g.o.Progress(fmt.Sprintf("building group %s on %s", g.config.Group, strings.Join(nodes, " and ")), 0)
	req := admin.PrepareRequest{History: g.result.Branch.History, Nodes: nodes}
	g.result.Standbys, err = admin.PrepareRestored.Call(ctx, g.client(), req, g.relayProgress)
	if err == nil {
		err = rules.CheckStandbys(g.config.Group, g.config.Sharded(), g.result.Standbys)
	}
	if err != nil {
		return err
	}
	for _, s := range g.result.Standbys {
		if s.From == "" {
			g.o.Progress(fmt.Sprintf("warning: %s has to be seeded afterwards, and writes may wait for "+
				"that: %s", s.Node, s.Problem), 0)
		}
	}
	return nil
}
