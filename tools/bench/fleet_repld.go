package main

import (
	"context"
	"errors"
	"fmt"

	"repld/test/support/cgroup"
	"repld/test/support/clientfleet"
	"repld/test/support/cluster/harness"
)

// fleetRepld is a cluster as replctl init writes it.
type fleetRepld struct {
	clientfleet.Repld
	meter   meter
	cgroups []cgroup.Group
}

func (r *fleetRepld) initialize(ctx context.Context, o fleetOptions) (err error) {
	settings := harness.Settings{}
	r.Cluster, err = harness.New(o.userCluster(o.dir, harness.Init{
		Archive: true, ForwardListener: true, Settings: func(*harness.Node) harness.Settings { return settings },
	}))
	if err != nil {
		return err
	}
	if o.memoryMiB > 0 {
		if err := r.limitMemory(o.memoryMiB << 20); err != nil {
			settings["limits.memory"] = fmt.Sprint(o.memoryMiB, "MiB")
			fmt.Printf("no cgroup (%v): each repld node has a limits.memory of %d MiB\n", err, o.memoryMiB)
		} else {
			fmt.Printf("each repld node runs in a cgroup of %d MiB\n", o.memoryMiB)
		}
	}
	if err := r.Cluster.Initialize(ctx); err != nil {
		return err
	}
	for _, n := range r.Cluster.Nodes {
		r.meter.watch(n.Process())
	}
	r.User, err = r.Cluster.User("app")
	return err
}

func (r *fleetRepld) limitMemory(limit int64) error {
	for _, n := range r.Cluster.Nodes {
		g, err := cgroup.New(limit)
		if err != nil {
			return err
		}
		r.cgroups = append(r.cgroups, g)
		n.Wrapper = g.Wrapper()
	}
	return nil
}

func (r *fleetRepld) system() *fleetSystem {
	return &fleetSystem{
		Servers: r, fleetResults: fleetResults{name: "repld"}, meter: &r.meter,
		pid: func(server int) int { return r.Cluster.Nodes[server].Process().PID() },
	}
}

func (r *fleetRepld) Start(ctx context.Context, server int) error {
	if err := r.Repld.Start(ctx, server); err != nil {
		return err
	}
	r.meter.watch(r.Cluster.Nodes[server].Process())
	return nil
}

func (r *fleetRepld) Restart(ctx context.Context, server int) error {
	if err := r.Cluster.Nodes[server].Stop(); err != nil {
		return err
	}
	return r.Start(ctx, server)
}

func (r *fleetRepld) close() (err error) {
	if r.Cluster != nil {
		err = r.Cluster.Close()
	}
	for _, g := range r.cgroups {
		err = errors.Join(err, g.Remove())
	}
	return err
}
