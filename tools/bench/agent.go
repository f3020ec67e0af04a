package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
)

// agentBench is a cluster of replctl init, with a forwarding listener.
type agentBench struct {
	*deployment
	o               options
	active, standby *harness.Node
}

// agentsRun runs bench -agents.
func agentsRun(ctx context.Context, o options) (err error) {
	b := &agentBench{deployment: &deployment{}, o: o}
	defer b.stop()
	init := harness.Init{ForwardListener: true, Settings: func(*harness.Node) harness.Settings {
		// Starting hundreds of processes on the nodes' machine must not cause a failover.
		return harness.Settings{"heartbeat.suspect": "5s"}
	}}
	if b.active, err = b.startInit(ctx, o, o.dir, init); err != nil {
		return err
	}
	b.standby = b.standbyOf(b.active)
	commands, err := b.compareCommands(ctx)
	if err != nil {
		return errors.Join(err, b.exitErrors())
	}
	commands.print(os.Stdout)
	idle, err := b.measureIdle(ctx)
	idle.print(os.Stdout)
	if err != nil {
		return errors.Join(err, b.exitErrors())
	}
	return writeJSON(o.json, []comparison{commands, idle})
}

// compareCommands measures the processor time that all processes spend on a command. That includes
// the client, because an agent takes over its TLS.
func (b *agentBench) compareCommands(ctx context.Context) (comparison, error) {
	report := comparison{Machine: machineFacts(b.o), Unit: "µs", Systems: []string{"agent", "forwarding listener"}}
	user, err := b.cluster.User("app")
	if err != nil {
		return report, err
	}
	server, err := b.startAgent(ctx)
	if err != nil {
		return report, err
	}
	defer b.halt(server)
	connectors := []func(context.Context) (net.Conn, error){
		b.connector,
		func(ctx context.Context) (net.Conn, error) { return logIn(ctx, b.standby.OverForwardListener(user)) },
	}
	if err := fill(ctx, b.deployment, b.o); err != nil {
		return report, err
	}
	for _, x := range b.o.rows {
		for turn := range len(connectors) * b.o.rounds {
			way := (turn + turn/len(connectors)) % len(connectors) // the first one alternates
			b.connector = connectors[way]
			s, err := load(ctx, b.deployment, x, b.o)
			if err != nil {
				return report, err
			}
			report.add(x.String(), report.Systems[way], s.Cost.totalPerOp())
		}
	}
	return report, nil
}

// measureIdle measures the active's share of a core without agents, with idle ones, and with a
// subscriber and a blocked pop on each.
func (b *agentBench) measureIdle(ctx context.Context) (comparison, error) {
	report := comparison{Machine: machineFacts(b.o), Unit: "% of a core", Systems: []string{"median"}}
	if err := b.addIdleRow(ctx, &report, "no agent", nil); err != nil {
		return report, err
	}
	var agents []*harness.Agent
	defer func() { // before the nodes stop, or all agents would keep dialing them
		for _, agent := range agents {
			agent.Kill()
		}
	}()
	for range b.o.agents {
		agent, err := b.cluster.StartAgent(ctx, b.cluster.UserFolder("app"))
		if err == nil {
			err = withPipeline(agent.Socket, func(p *pipeline) error { return p.command("DBSIZE", 0).flush() })
		}
		if err != nil {
			return report, err
		}
		agents = append(agents, agent)
	}
	if err := b.addIdleRow(ctx, &report, fmt.Sprint(len(agents), " idle agents"), agents); err != nil {
		return report, err
	}
	for i, agent := range agents {
		for _, command := range []string{"SUBSCRIBE news%d\r\n", "BRPOP jobs%d 0\r\n"} {
			conn, err := agent.OverSocket().Dial(ctx)
			if err != nil {
				return report, err
			}
			defer conn.Close()
			if _, err := fmt.Fprintf(conn, command, i); err != nil {
				return report, err
			}
		}
	}
	if err := b.addIdleRow(ctx, &report, "each with a subscriber and a blocked BRPOP", agents); err != nil {
		return report, err
	}
	return report, b.checkWaiting(ctx, agents)
}

// addIdleRow also reports the agents' own time, which can overload the machine that they share.
func (b *agentBench) addIdleRow(ctx context.Context, report *comparison, name string, agents []*harness.Agent) error {
	const period, rounds = 5 * time.Second, 5
	groups := map[string][]*proc.Process{"active": {b.active.Process()}}
	for _, agent := range agents {
		groups["all agents"] = append(groups["all agents"], agent.Process)
	}
	time.Sleep(period) // for the deferred work of what came before
	for range rounds {
		before, err1 := processorTimes(groups)
		began := time.Now()
		time.Sleep(period)
		after, err2 := processorTimes(groups)
		if err := errors.Join(err1, err2, ctx.Err()); err != nil {
			return err
		}
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			report.add(name+": "+group, "median", 100*float64(after[group]-before[group])/float64(time.Since(began)))
		}
	}
	return nil
}

func processorTimes(groups map[string][]*proc.Process) (map[string]time.Duration, error) {
	sums := map[string]time.Duration{}
	for name, group := range groups {
		for _, p := range group {
			used, err := processorTimeOf(p)
			if err != nil {
				return nil, errors.Join(err, p.Check())
			}
			sums[name] += used
		}
	}
	return sums, nil
}

// checkWaiting returns an error unless the measured node is still the active, and has the
// subscriber and the blocked pop of each agent.
func (b *agentBench) checkWaiting(ctx context.Context, agents []*harness.Agent) error {
	if _, _, err := harness.FindActive(ctx, 0, []*harness.Node{b.active}); err != nil {
		return err
	}
	blocked, err := infoField(agents[0].Socket, "clients", "blocked_clients")
	if err != nil || blocked < len(agents) {
		return errors.Join(fmt.Errorf("%d of %d pops are blocked", blocked, len(agents)), err)
	}
	return withPipeline(agents[0].Socket, func(p *pipeline) error {
		for i := range agents {
			p.command("PUBLISH", 2).numbered("news", i).words("end").required()
		}
		return nil
	})
}
