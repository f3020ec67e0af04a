//go:build e2e

package clients

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
	"repld/test/support/testenv"
)

// Addresses on the network of package netns.
const (
	proxyHost = "10.77.0.1" // the machine of the clients
	virtualIP = "10.77.0.50"
)

// TestOutages measures the table in docs/operating/clients.md, for make bench-outages: what each
// way to connect sees when the active is killed, and when its machine loses power.
func TestOutages(t *testing.T) {
	rounds, err := strconv.Atoi(testenv.OptIn(t, "OUTAGE_ROUNDS", "measure the outages of clients"))
	cluster.Must(t, err)
	e := newExamples(t, harness.Init{
		Flags:    []string{"--also", proxyHost, "--address", virtualIP + "/24"},
		Settings: func(n *harness.Node) harness.Settings { return prepareRouting(t, n) },
	})
	_, port, err := net.SplitHostPort(e.c.Node("a").TCP)
	cluster.Must(t, err)
	e.startProxy()
	agent := e.c.StartAgent(e.folder)
	kills, powerOffs := outages{}, outages{}
	measure := func(into outages, fault, repair func(*cluster.Node)) {
		nodes := e.roles()
		ways := e.allWays(nodes, nodes["standby"])
		for _, library := range libraries {
			ways["agent: "+library] = way{library, "socket", "REDIS_SOCKET=" + agent.Socket}
		}
		ways["HAProxy"] = viaAddresses(proxyHost + ":6379")
		ways["virtual IP address"] = viaAddresses(virtualIP + ":" + port)
		into.add(e.measure(ways, func() { fault(nodes["active"]) }))
		repair(nodes["active"])
	}
	for range rounds {
		measure(kills, (*cluster.Node).Kill, (*cluster.Node).Start)
		measure(powerOffs, (*cluster.Node).PowerOff, (*cluster.Node).PowerOn)
	}
	fmt.Println("| Way | Kill: median s | Worst | Errors | Power-off: median s | Worst | Errors |")
	for _, name := range slices.Sorted(maps.Keys(kills)) {
		fmt.Printf("| %s | %s | %s |\n", name, kills.cells(name), powerOffs.cells(name))
	}
}

// prepareRouting starts repld-address on a node's machine, and returns the node's settings for
// that and for HAProxy's health check.
func prepareRouting(t *testing.T, n *harness.Node) harness.Settings {
	socket := filepath.Join(filepath.Dir(n.Socket), "address")
	cmd := n.Command(cluster.Binary(t, "repld-address"),
		"--address", virtualIP+"/24", "--user", strconv.Itoa(os.Getuid()), "--socket", socket)
	p, err := proc.Start(cmd, n.Log)
	cluster.Must(t, err)
	t.Cleanup(func() { p.Kill() })
	return harness.Settings{"client.address_from": socket, "admin.http": n.Host + ":7680"}
}

// startProxy runs deploy/haproxy.cfg on the machine of the clients.
func (e *examples) startProxy() {
	text, err := os.ReadFile("../../deploy/haproxy.cfg")
	cluster.Must(e.t, err)
	here := strings.NewReplacer("192.0.2.11:6379", e.c.Node("a").TCP, "192.0.2.12:6379", e.c.Node("b").TCP,
		"192.0.2.13:6379", e.c.Node("c").TCP)
	file := filepath.Join(e.c.Dir, "haproxy.cfg")
	cluster.Must(e.t, os.WriteFile(file, []byte(here.Replace(string(text))), 0o600))
	e.startCommand("haproxy", e.c.ClientMachine().Command(testenv.Program(e.t, "haproxy"), "-db", "-f", file))
}

// outage is what a client sees of one fault.
type outage struct {
	pause  time.Duration // the longest between two replies
	errors int
}

// measure returns the outage of each way. Of ways that behave alike, it returns the worst.
func (e *examples) measure(ways map[string]way, fault func()) map[string]outage {
	all, stop := e.start(ways)
	defer stop()
	before := map[string]int{}
	for name, c := range all {
		c.pauses.Take()
		before[name] = c.failures()
	}
	fault()
	all.progress(e.t, "the fault")
	all.report(e.t)
	seen := map[string]outage{}
	for name, c := range all {
		row, _, _ := strings.Cut(name, ":")
		seen[row] = outage{max(seen[row].pause, c.pauses.Take()), max(seen[row].errors, c.failures()-before[name])}
	}
	return seen
}

func (c *counter) failures() (sum int) {
	_, _, errs := c.state()
	for _, n := range errs {
		sum += n
	}
	return sum
}

// outages holds one outage of each round, by way.
type outages map[string][]outage

func (all outages) add(round map[string]outage) {
	for name, o := range round {
		all[name] = append(all[name], o)
	}
}

// cells returns the median and the longest pause of a way, and the most errors in one round.
func (all outages) cells(name string) string {
	var seconds []float64
	errs := 0
	for _, o := range all[name] {
		seconds = append(seconds, o.pause.Seconds())
		errs = max(errs, o.errors)
	}
	slices.Sort(seconds)
	return fmt.Sprintf("%.1f | %.1f | %d", seconds[len(seconds)/2], slices.Max(seconds), errs)
}
