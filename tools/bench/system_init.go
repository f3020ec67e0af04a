package main

import (
	"context"
	"fmt"
	"maps"
	"net"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
)

// initSystems returns a cluster as replctl init writes it, with an archive.
// The systems differ in where their clients connect, and in the settings for reads.
func initSystems() (all []system) {
	activeTLS := func(a, _ *harness.Node, u harness.User) harness.Endpoint { return a.OverTLS(u) }
	activeSocket := func(a, _ *harness.Node, u harness.User) harness.Endpoint { return a.OverSocket(u) }
	standbySocket := func(_, s *harness.Node, u harness.User) harness.Endpoint { return s.OverSocket(u) }
	for _, way := range []struct {
		id, name string
		endpoint func(active, standby *harness.Node, u harness.User) harness.Endpoint
		settings harness.Settings
		leased   bool // the standbys have leases for reads
	}{
		{id: "tls", name: "repld, TLS", endpoint: activeTLS},
		{id: "tls-lease", name: "repld, TLS, reads: lease", endpoint: activeTLS,
			settings: harness.Settings{"client.reads": "lease"}},
		{id: "socket", name: "repld, active's socket", endpoint: activeSocket},
		{id: "standby", name: "repld, standby's socket", endpoint: standbySocket},
		{id: "leased", name: "repld, standby's socket with a lease", endpoint: standbySocket, leased: true},
		{id: "leased-socket", name: "repld, active's socket with a lease", endpoint: activeSocket, leased: true},
	} {
		start := func(ctx context.Context, o options, dir string) (*deployment, error) {
			run := &deployment{}
			settings := way.settings
			if way.leased {
				settings = standbyLeases(o.pair)
			}
			active, err := run.initialize(ctx, o, dir, settings)
			if err == nil && way.leased {
				err = awaitLease(ctx, run.standbyOf(active))
			}
			if err != nil {
				return run, err
			}
			user, err := run.cluster.User("app")
			endpoint := way.endpoint(active, run.standbyOf(active), user)
			run.socket = endpoint.Addr
			run.user = user
			run.connector = func(ctx context.Context) (net.Conn, error) { return logIn(ctx, endpoint) }
			return run, err
		}
		all = append(all, system{id: way.id, name: way.name, types: true, gets: true, pipelines: true, start: start})
	}
	agent := system{id: "agent", name: "repld, agent", types: true, gets: true, pipelines: true, start: startWithAgent}
	return append(all, agent)
}

// standbyLeases returns the settings of docs/operating/standby-leases.md. Only a standby that every
// write needs gets a lease.
func standbyLeases(pair bool) harness.Settings {
	s := harness.Settings{"client.standby_lease": true}
	if !pair {
		s["sync.k"], s["sync.policy"] = 2, "shrink"
	}
	return s
}

// awaitLease keeps a benchmark from measuring forwarded reads as local ones.
func awaitLease(ctx context.Context, standby *harness.Node) error {
	return harness.Until(ctx, time.Minute, func() error {
		s, err := standby.Status(ctx)
		if err == nil && s.StandbyLease.State != admin.StandbyLeaseValid {
			err = fmt.Errorf("the lease of standby %s is %q", standby.Name, s.StandbyLease.State)
		}
		return err
	})
}

// startWithAgent starts a cluster whose clients connect to an agent.
func startWithAgent(ctx context.Context, o options, dir string) (*deployment, error) {
	run := &deployment{}
	if _, err := run.initialize(ctx, o, dir, nil); err != nil {
		return run, err
	}
	_, err := run.startAgent(ctx)
	return run, err
}

// startAgent starts an agent for the user app, which counts as a server, and sends the load there.
func (r *deployment) startAgent(ctx context.Context) (*process, error) {
	agent, err := r.cluster.StartAgent(ctx, r.cluster.UserFolder("app"))
	if err != nil {
		return nil, err
	}
	server := newProcess("agent", nil)
	server.Process = agent.Process
	r.all = append(r.all, server)
	r.socket, r.connector = agent.Socket, agent.OverSocket().Dial
	return server, nil
}

// initialize runs replctl init, and returns the active of the new cluster. The data nodes get the
// given settings.
func (r *deployment) initialize(
	ctx context.Context, o options, dir string, data harness.Settings,
) (active *harness.Node, err error) {
	port, err := freeport.Range(1)
	if err != nil {
		return nil, err
	}
	web := func(n *harness.Node) string { return net.JoinHostPort(n.Host, fmt.Sprint(port)) }
	settings := func(n *harness.Node) harness.Settings {
		if n.Witness {
			return nil
		}
		s := harness.Settings{"admin.http": web(n)}
		maps.Copy(s, data)
		return s
	}
	if active, err = r.startInit(ctx, o, dir, harness.Init{Archive: true, Settings: settings}); err == nil {
		r.metricsURL = "http://" + web(active) + "/metrics"
	}
	return active, err
}

// standbyOf returns another data node of a cluster from startInit.
func (r *deployment) standbyOf(active *harness.Node) *harness.Node {
	if active == r.cluster.Nodes[0] {
		return r.cluster.Nodes[1]
	}
	return r.cluster.Nodes[0]
}

// startInit starts a cluster of replctl init, and returns the active.
func (r *deployment) startInit(
	ctx context.Context, o options, dir string, init harness.Init,
) (active *harness.Node, err error) {
	r.cluster, err = harness.Start(ctx, o.userCluster(dir, init))
	if err != nil {
		return nil, err
	}
	for _, n := range r.cluster.Nodes {
		server := newProcess("repld "+n.Name, nil)
		server.Process = n.Process()
		r.all = append(r.all, server)
	}
	active, _, err = harness.FindActive(ctx, 0, r.cluster.Nodes)
	return active, err
}

// logIn connects to an endpoint as its user.
func logIn(ctx context.Context, e harness.Endpoint) (net.Conn, error) {
	conn, err := e.Dial(ctx)
	if err != nil {
		return nil, err
	}
	if _, err = fmt.Fprintf(conn, "AUTH %s %s\r\n", e.User.Name, e.User.Password); err == nil {
		err = newRespConn(conn).simple("+OK")
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("log in as %s: %w", e.User.Name, err)
	}
	return conn, nil
}
