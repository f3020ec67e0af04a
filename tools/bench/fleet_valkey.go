package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"repld/internal/operate/certs"
	"repld/internal/operate/setup"
	"repld/test/support/clientfleet"
	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
)

const (
	valkeyProgram = "others/valkey-server@9.1/bin/valkey-server"
	valkeyHost    = "127.0.0.1"

	// Values of down-after-milliseconds. A burst delays a master by seconds, so Sentinel has its
	// default, except from a kill until the failover.
	patientMillis = 30000
	killMillis    = 1000
)

// fleetValkey is a master, two replicas and three sentinels over TLS. With only one replica, WAIT 1
// could not succeed after a kill.
type fleetValkey struct {
	sentinelTarget
	meter     meter
	program   string
	firstPort int // of the servers, and then the sentinels
	tlsArgs   []string
	user      harness.User
	sentinels []*process
}

// initialize starts all processes, with the certificates and the user of a repld cluster.
func (v *fleetValkey) initialize(o fleetOptions, like clientfleet.Repld) (err error) {
	if v.program = o.program(valkeyProgram); v.program == "" {
		return fmt.Errorf("%s is missing: make bench-fleet installs it, and -alone does without", valkeyProgram)
	}
	v.timeout = harness.RecoveryLimit
	if err := v.declare(o.bin, o.dir, harness.Loopback, dataNodes(machineCount)); err != nil {
		return err
	}
	if v.firstPort, err = freeport.Range(2 * machineCount); err != nil {
		return err
	}
	node := like.Cluster.Nodes[0]
	file := func(name string) string { return like.Cluster.InitPath(node.Name, name) }
	authorities := v.path("authorities.crt")
	ofNodes, nodesErr := os.ReadFile(file(certs.CACert))
	ofClients, clientsErr := os.ReadFile(file(setup.ClientCAFile))
	if err := errors.Join(nodesErr, clientsErr, os.WriteFile(authorities, append(ofNodes, ofClients...), 0o600)); err != nil {
		return err
	}
	v.tlsArgs = []string{
		"--tls-cert-file", file(node.Name + ".crt"), "--tls-key-file", file(node.Name + ".key"),
		"--tls-ca-cert-file", authorities, "--tls-replication", "yes",
		"--tcp-backlog", "65535", // the kernel lowers it to somaxconn, which Go uses too
	}
	v.user = like.User
	v.user.TLS = like.User.TLS.Clone()
	v.user.TLS.ServerName = node.Host
	for i := range machineCount {
		if err := v.startServer(i, 0); err != nil {
			return err
		}
	}
	for i := range machineCount {
		if err := v.startSentinel(i); err != nil {
			return err
		}
	}
	return nil
}

func (v *fleetValkey) system() *fleetSystem {
	return &fleetSystem{
		Servers: v, fleetResults: fleetResults{name: "Valkey 9.1"}, meter: &v.meter,
		pid: func(server int) int { return v.servers[server].PID() },
	}
}

func (v *fleetValkey) startProcess(machine int, name string, port int, args ...string) (*process, error) {
	listen := []string{"--port", "0", "--tls-port", fmt.Sprint(port)}
	p, err := v.startOn(machine, name, v.program, slices.Concat(args, listen, v.tlsArgs)...)
	if err == nil {
		v.meter.watch(p.Process)
	}
	return p, err
}

func (v *fleetValkey) startServer(i, master int) (err error) {
	name := fmt.Sprint("valkey", i)
	if err := os.MkdirAll(v.path(name), 0o755); err != nil {
		return err
	}
	args := redisArgs(v.cluster.Dir, name, v.redisSocket(i), "--repl-diskless-sync-delay", "0",
		"--user", v.user.Name, "on", ">"+v.user.Password, "~*", "&*", "+@all")
	if i != master {
		args = append(args, "--replicaof", valkeyHost, fmt.Sprint(v.firstPort+master))
	}
	v.servers[i], err = v.startProcess(i, name, v.firstPort+i, args...)
	return err
}

func (v *fleetValkey) startSentinel(i int) error {
	name := fmt.Sprint("sentinel", i)
	// Thousands of clients need more time than those of the failover benchmark.
	timeouts := map[string]int{"down-after-milliseconds": patientMillis, "failover-timeout": 10000}
	args, err := v.configureSentinel(i, valkeyHost+":0", fmt.Sprint(valkeyHost, ":", v.firstPort), timeouts)
	if err != nil {
		return err
	}
	p, err := v.startProcess(i, name, v.firstPort+machineCount+i, append(args, "--tls-auth-clients", "no")...)
	v.sentinels = append(v.sentinels, p)
	return err
}

// Routes replaces forwarding, which Valkey lacks, with the TLS port and the socket of the master.
func (v *fleetValkey) Routes(active int) []clientfleet.Route {
	direct := clientfleet.Route{Name: "TLS", User: v.user, Wait: true}
	sentinel := clientfleet.Route{Name: "Sentinel", User: v.user, Wait: true, Master: "m"}
	socket := clientfleet.Route{Name: "a socket", User: v.user, Wait: true}
	for i := range machineCount {
		server := (active + i) % machineCount
		direct.Addrs = append(direct.Addrs, fmt.Sprint(valkeyHost, ":", v.firstPort+server))
		sentinel.Addrs = append(sentinel.Addrs, fmt.Sprint(valkeyHost, ":", v.firstPort+machineCount+i))
		socket.Addrs = append(socket.Addrs, v.redisSocket(server))
	}
	return []clientfleet.Route{direct, sentinel, direct, socket}
}

func (v *fleetValkey) WaitHealthy(ctx context.Context) (int, error) {
	if err := v.until(ctx, v.healthy); err != nil {
		return 0, err
	}
	return v.waitActive(ctx)
}

// waitActive waits for a master that all sentinels name.
func (v *fleetValkey) waitActive(ctx context.Context) (active int, err error) {
	err = v.until(ctx, func(ctx context.Context) (err error) {
		if active, err = v.active(ctx); err != nil {
			return err
		}
		for i := range machineCount {
			info, err := sendInline(v.sentinelSocket(i), "INFO sentinel")
			if !strings.Contains(info, fmt.Sprintf(":%d,", v.firstPort+active)) {
				return errors.Join(fmt.Errorf("sentinel %d names another master: %q", i, info), err)
			}
		}
		return nil
	})
	return active, err
}

func (v *fleetValkey) Failovers(context.Context) (int, error) {
	return strings.Count(v.sentinels[0].Output(), "+switch-master"), nil
}

func (v *fleetValkey) Kill(ctx context.Context, server int) error {
	p := v.servers[server]
	if !p.Kill() {
		return p.alive()
	}
	v.halt(p)
	if err := v.setDownAfter(ctx, killMillis); err != nil {
		return err
	}
	if err := v.awaitPromotion(ctx, server); err != nil {
		return err
	}
	return v.setDownAfter(ctx, patientMillis)
}

func (v *fleetValkey) setDownAfter(ctx context.Context, millis int) (err error) {
	for i := range machineCount {
		err = errors.Join(err, v.tellSentinel(ctx, i, fmt.Sprint("SENTINEL SET m down-after-milliseconds ", millis)))
	}
	return err
}

// tellSentinel repeats a command until it is accepted.
func (v *fleetValkey) tellSentinel(ctx context.Context, i int, command string) error {
	return v.until(ctx, func(context.Context) error {
		c, err := dialResp(v.sentinelSocket(i))
		if err != nil {
			return err
		}
		defer c.Close()
		if err := (respCounters{respConn: c, timeout: v.timeout}).send([]byte(command + "\r\n")); err != nil {
			return err
		}
		return c.simple("+OK")
	})
}

// awaitPromotion waits until another server than former is a master.
func (v *fleetValkey) awaitPromotion(ctx context.Context, former int) error {
	return v.until(ctx, func(context.Context) error {
		for i := range machineCount {
			info, _ := sendInline(v.redisSocket(i), "INFO replication") // former may be down
			if i != former && strings.Contains(info, "role:master") {
				return nil
			}
		}
		return errors.New("no replica was promoted")
	})
}

func (v *fleetValkey) Start(ctx context.Context, server int) error {
	master, err := v.waitActive(ctx)
	if err != nil {
		return err
	}
	return v.startServer(server, master)
}

func (v *fleetValkey) Restart(ctx context.Context, server int) error {
	active, err := v.waitActive(ctx)
	if err == nil && active == server {
		err = v.Switchover(ctx, active)
	}
	if err != nil {
		return err
	}
	if _, err := v.waitActive(ctx); err != nil { // Sentinel needs the former master to finish
		return err
	}
	v.halt(v.servers[server])
	return v.Start(ctx, server)
}

func (v *fleetValkey) Switchover(ctx context.Context, active int) error {
	if err := v.tellSentinel(ctx, 0, "SENTINEL FAILOVER m COORDINATED"); err != nil {
		return err
	}
	return v.awaitPromotion(ctx, active)
}
