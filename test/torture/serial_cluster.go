package torture

import (
	"context"
	"errors"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/torture/peernet"
	"repld/test/torture/workload"
)

const (
	// recoveryLimit is how long the cluster may take to serve again, or to change its membership.
	recoveryLimit = 90 * time.Second
	// commandTimeout limits one run of replctl, and one status request.
	commandTimeout = 30 * time.Second
)

// serialCluster is a cluster with several groups whose membership changes.
type serialCluster struct {
	*scenarioRun
	network *peernet.Network
	members []*member
	spares  []*member // stopped; a removed node is appended, so its name is reused last
	// joining and leaving are set during a membership change. Only leaving is among members.
	joining, leaving *member
	actives          map[string]*member // by group, as of the last awaitHealthy
}

// startSerialCluster starts the named nodes and waits until every group could fail over.
func startSerialCluster(
	p *scenarioRun, initial []string, prepare func(*member),
) (*serialCluster, error) {
	nodes, err := harness.New(harness.Spec{Repld: p.o.Repld, Dir: p.dir})
	if err != nil {
		return nil, err
	}
	c := &serialCluster{scenarioRun: p, network: peernet.New(), actives: map[string]*member{}}
	p.addCleanup(func() error {
		defer c.network.Close()
		return nodes.Close()
	})
	for _, name := range slices.Concat(dataNames, witnessNames) {
		m, err := newMember(nodes, name)
		if err != nil {
			return nil, err
		}
		if slices.Contains(initial, witnessNames[0]) && !m.Witness {
			m.settings["sync.policy"] = "shrink" // without it, a pair cannot fail over
		}
		prepare(m)
		if slices.Contains(initial, name) {
			c.members = append(c.members, m)
		} else {
			c.spares = append(c.spares, m)
		}
	}
	for _, m := range c.members {
		if err := m.writeConfig(harness.Peers(nodesOf(c.members)...)); err != nil {
			return nil, err
		}
		if err := c.startNode(m); err != nil {
			return nil, err
		}
	}
	return c, c.awaitHealthy()
}

func (c *serialCluster) startNode(m *member) error {
	if err := c.network.Attach(m.Name, m.Addr, m.listen); err != nil {
		return err
	}
	return m.Launch()
}

// running returns the members and the joining node.
func (c *serialCluster) running() []*member {
	if c.joining == nil {
		return c.members
	}
	return append(slices.Clone(c.members), c.joining)
}

// dataNodes returns the members that hold data, without the given ones.
func (c *serialCluster) dataNodes(except ...*member) []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool {
		return m.Witness || slices.Contains(except, m)
	})
}

// routes returns the paths to a group: Sentinel, and the socket of each data node.
func (c *serialCluster) routes(group string) []workload.Route {
	sentinel := workload.Route{Name: "sentinel", Master: group}
	if group == "default" {
		sentinel.Master = serialClusterName
	}
	var routes []workload.Route
	for _, m := range c.running() {
		sentinel.Sentinels = append(sentinel.Sentinels, m.SentinelAddr)
		if !m.Witness {
			routes = append(routes, m.route(group))
		}
	}
	return append(routes, sentinel)
}

// activeRoute returns the socket of a group's last known active.
func (c *serialCluster) activeRoute(group string) workload.Route {
	return c.actives[group].route(group)
}

// replctl runs a command against a node.
func (c *serialCluster) replctl(at *member, args ...string) error {
	ctx, cancel := context.WithTimeout(c.ctx, commandTimeout)
	defer cancel()
	_, err := at.Replctl(ctx, args...)
	return err
}

// retry is until with recoveryLimit, for attempts that are too expensive for a tight loop.
func (c *serialCluster) retry(what string, attempt func() error) error {
	return c.until(recoveryLimit, what, func() error {
		err := attempt()
		if err != nil {
			c.pause(200 * time.Millisecond)
		}
		return err
	})
}

// retryUnless is retry, but returns a final error at once.
func (c *serialCluster) retryUnless(final func(error) bool, what string, attempt func() error) error {
	var finalErr error
	err := c.retry(what, func() error {
		err := attempt()
		if final(err) {
			finalErr, err = err, nil
		}
		return err
	})
	return errors.Join(err, finalErr)
}

func (c *serialCluster) groupStatus(group string) (admin.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(c.ctx, commandTimeout)
	defer cancel()
	return c.dataNodes()[0].Admin().ForGroup(group).Status(ctx, false)
}

// awaitHealthy waits until each group has an active, reaches all members, and could fail over.
func (c *serialCluster) awaitHealthy() error {
	for _, group := range serialGroups {
		err := c.retry("recovery of group "+group, func() error { return c.checkHealth(group) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *serialCluster) checkHealth(group string) error {
	for _, m := range c.members {
		if !m.Alive() {
			return c.exitError(m.node)
		}
	}
	status, err := c.dataNodes()[0].ForGroup(group).CheckHealth(c.ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(c.members, func(m *member) bool { return m.Name == status.Active })
	if i < 0 {
		return errors.New("no member is active")
	}
	c.actives[group] = c.members[i]
	return nil
}
