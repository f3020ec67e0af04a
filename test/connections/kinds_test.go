//go:build e2e

package connections

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"repld/internal/operate/certs"
	"repld/test/support/cluster"
	"repld/test/support/difftest"
)

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.Cleanup()
	os.Exit(code)
}

// patience bounds each wait for the cluster.
const patience = time.Minute

// listener is where on a node a client connects.
type listener int

const (
	socket listener = iota
	tcpPort
	forwardPort
)

// kind is a kind of client connection.
type kind struct {
	name        string
	listener    listener
	tls         uint16 // the version; 0 for plain text
	standby     bool   // the node is a standby, which forwards
	agent       bool   // the listener is that of an agent, which reaches the nodes over TLS
	clusterMode bool
	long        bool // -short omits it, because other kinds cover its parts
}

var kinds = []kind{
	{name: "socket", listener: socket},
	{name: "tcp", listener: tcpPort, long: true},
	{name: "tls1.2", listener: tcpPort, tls: tls.VersionTLS12, long: true},
	{name: "tls1.3", listener: tcpPort, tls: tls.VersionTLS13},
	{name: "standby-socket", listener: socket, standby: true},
	{name: "standby-forward-tls1.3", listener: forwardPort, tls: tls.VersionTLS13, standby: true},
	{name: "cluster-tcp", listener: tcpPort, clusterMode: true, long: true},
	{name: "cluster-standby-socket", listener: socket, standby: true, clusterMode: true},
	{name: "agent-socket", listener: socket, agent: true},
	{name: "agent-tcp", listener: tcpPort, agent: true, long: true},
}

func (k kind) onStandby() bool { return k.standby }

// survivesSwitchover reports whether connections stay open and keep working when roles change.
func (k kind) survivesSwitchover() bool { return k.listener != tcpPort || k.agent }

// mayForward reports whether the connection's node forwards commands while it is a standby.
func (k kind) mayForward() bool { return k.survivesSwitchover() || k.clusterMode }

// deployment is a cluster that clients reach by one kind of connection, and the Redis that it is
// compared with.
type deployment struct {
	kind
	redis difftest.Dial

	t       *testing.T // owns the servers
	cluster *cluster.Cluster
	active  *cluster.Node
	home    *cluster.Node // the node of the connections that survive a switchover
	config  *tls.Config   // nil for plain text
	through *agent        // nil unless the kind has one
}

func deploy(t *testing.T, k kind) *deployment {
	d := &deployment{kind: k, t: t}
	spec := cluster.Spec{
		Nodes: cluster.Hot("a", "b", "c"), K: 1, Sentinel: true,
		Forward: k.listener == socket || k.agent, ForwardListener: k.listener == forwardPort,
		Client: "  redis_version: " + difftest.RedisVersion + "\n",
	}
	certificates := t.TempDir()
	if k.tls != 0 || k.agent {
		spec.Client += d.issueCertificate(t, certificates)
	}
	if k.clusterMode {
		spec.ExtraConfig = func(*cluster.Node) string { return "slots: 0-16383" }
		d.redis = difftest.RedisCluster(t)
	} else {
		d.redis = difftest.Redis(t)
	}
	d.cluster = cluster.Processes(t, spec)
	d.active, d.home = d.cluster.Node("a"), d.cluster.Node("a")
	if k.standby {
		d.home = d.cluster.Node("c")
	}
	d.active.MustPromote()
	d.catchUp()
	if k.agent {
		d.through = startAgent(t, d.cluster, certificates)
	}
	return d
}

// check runs a subtest. A failure may leave clients blocked or paused, so the servers are then
// replaced.
func (d *deployment) check(t *testing.T, name string, f func(*testing.T)) {
	if !t.Run(name, f) {
		for _, n := range d.cluster.Nodes() {
			n.Kill()
		}
		*d = *deploy(d.t, d.kind)
	}
}

// issueCertificate creates the nodes' certificate for clients, and returns its settings.
func (d *deployment) issueCertificate(t *testing.T, dir string) string {
	ca, err := certs.InitCA(certs.Request{Dir: dir, Cluster: "test"})
	if err == nil {
		_, err = certs.Issue(certs.Request{Dir: dir, Node: "server", Hosts: []string{"server.test", "127.0.0.1"}})
	}
	if err != nil {
		t.Fatal(err)
	}
	d.config = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "server.test", MinVersion: d.tls, MaxVersion: d.tls}
	d.config.RootCAs.AddCert(ca)
	return fmt.Sprintf("  tls_cert: %[1]s.crt\n  tls_key: %[1]s.key\n", filepath.Join(dir, "server"))
}

// dial opens a connection of the deployment's kind.
func (d *deployment) dial() (net.Conn, error) {
	if d.agent {
		return d.through.dial(d.listener)
	}
	addr := d.active.TCP
	if d.listener == forwardPort {
		addr = d.home.ForwardAddr
	}
	switch {
	case d.listener == socket:
		return net.Dial("unix", d.home.Socket)
	case d.config != nil:
		return tls.Dial("tcp", addr, d.config)
	}
	return net.Dial("tcp", addr)
}

func (d *deployment) dialActive() (net.Conn, error) { return net.Dial("unix", d.active.Socket) }

// catchUp waits until the standbys have applied all writes.
func (d *deployment) catchUp() {
	for _, n := range d.cluster.Others(d.active.Name) {
		n.WaitCaughtUp(d.active, patience)
	}
}

// switchover makes the next node the active. In three switchovers, the home node sees the active
// move between two others, becomes the active, and steps down.
func (d *deployment) switchover() {
	nodes := d.cluster.Nodes()
	next := nodes[(slices.Index(nodes, d.active)+1)%len(nodes)]
	d.active.MustSwitchover(next.Name)
	d.active = next
	d.catchUp()
}

// play compares a scenario with Redis.
func (d *deployment) play(t *testing.T, scenario string) {
	t.Helper()
	events := map[string]func(){"switchover": d.switchover, "catch-up": d.catchUp}
	subject := difftest.Target{Dial: d.dial, Executor: d.dialActive, Events: events}
	if d.agent {
		subject.CountClients = d.through.countClients
	}
	difftest.RunScenario(t, subject, difftest.Target{Dial: d.redis}, scenario)
}
