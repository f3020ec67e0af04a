package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

const (
	allNodes     = "all" // the value of --wait without names
	waitInterval = 200 * time.Millisecond
)

// awaitNodes polls until the named nodes are ready in each selected group. The local node may still
// be starting.
func (a *app) awaitNodes(ctx context.Context, names []string) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	tick := time.NewTicker(waitInterval)
	defer tick.Stop()
	var problem error
	for {
		err := a.checkAwaited(ctx, c, names)
		if _, usage := errors.AsType[*exitCodeError](err); err == nil || usage {
			return err
		}
		if problem == nil || ctx.Err() == nil {
			problem = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("stopped waiting: %s", problem.Error())
		case <-tick.C:
		}
	}
}

func (a *app) checkAwaited(ctx context.Context, node *admin.Client, names []string) error {
	c, err := a.groupClient(ctx, node)
	if err != nil {
		return err
	}
	groups, err := a.groupsToVisit(ctx, c)
	if err != nil {
		return err
	}
	clients := []*admin.Client{c}
	if groups != nil {
		clients = nil
		for _, name := range groups {
			clients = append(clients, c.ForGroup(name))
		}
	}
	unknown := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == allNodes })
	for _, c := range clients {
		st, err := c.Status(ctx, false)
		if err == nil {
			err = awaitedProblem(st, names)
		}
		if err != nil {
			return err
		}
		for _, n := range st.Nodes {
			unknown = slices.DeleteFunc(unknown, func(name string) bool { return name == n.Node })
		}
	}
	if len(unknown) > 0 {
		return usageError("--wait: the cluster has no node %s", unknown[0])
	}
	return nil
}

// awaitedProblem returns why the named nodes of a group are not ready, or nil. It expects an active
// only where one appears without an operator.
func awaitedProblem(st admin.ClusterStatus, names []string) error {
	for _, n := range st.Nodes {
		switch {
		case !slices.Contains(names, n.Node) && !slices.Contains(names, allNodes):
		case n.Error != "":
			return fmt.Errorf("%s does not answer", n.Node)
		case n.NotServing != "":
			return fmt.Errorf("%s cannot serve: %s", n.Node, n.NotServing)
		case st.Active == "" || n.Node == st.Active || n.Role == admin.RoleWitness:
		case n.Link != "stream" || !n.Voter:
			return fmt.Errorf("%s does not follow the active yet", n.Node)
		case syncColumn(st, n) == "no":
			return fmt.Errorf("%s is not in sync yet", n.Node)
		}
	}
	if st.LacksActive() && (len(st.Nodes) == 1 || admin.ValueOrZero(st.TakeOver).Enabled) {
		return errors.New("there is no active node")
	}
	return nil
}
