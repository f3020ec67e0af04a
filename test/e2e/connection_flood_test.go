//go:build e2e

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/cluster"
)

var (
	flood         = flag.Int("flood", 200, "connections that TestConnectionFlood keeps open at the active")
	floodDuration = flag.Duration("flood-for", time.Second, "how long; longer than a second: latencies are held, too")
)

// TestConnectionFlood floods every port of the active with unauthenticated connections from many
// addresses. They stay silent, or leave a request or handshake unfinished. Local clients must keep
// working, no failover may occur, and memory and log output must stay bounded. For a larger flood:
//
//	make test-e2e PKG=./test/e2e RUN=TestConnectionFlood TESTFLAGS='-flood 10000 -flood-for 10s'
//
// Security: SEC3.
// Faults: K3 (slow and half-open connections), K5 (a flood of connections)
func TestConnectionFlood(t *testing.T) {
	users := filepath.Join(t.TempDir(), "acl")
	if err := os.WriteFile(users, []byte("user shop on >pw ~* +@all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Token: "{store: raft}", Sentinel: true, Web: true, Client: "  acl_file: " + users + "\n"})
	a, before := c.WaitActive(0, time.Minute)
	cluster.Until(t, time.Minute, func() error { return a.Redis().Set(t.Context(), "warm", "up", 0).Err() })
	quiet := measureWrites(t, a, *floodDuration)
	memory, lines := residentBytes(t, before.PID), logLines(t, c, a)

	ctx, cancel := context.WithCancel(t.Context())
	var made atomic.Int64
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	ports := []struct{ addr, begins string }{
		{a.TCP, ""}, {a.TCP, "*3\r\n$3\r\nSE"}, {a.SentinelAddr, ""}, {a.SentinelAddr, "*2\r\n$8\r\nSEN"}, {a.Web, ""}, {a.Web, "GET /metr"}, {a.Addr, ""}, {a.Addr, "\x16\x03\x01\x02\x00\x01"},
	}
	const dialers = 50
	for dialer := range dialers {
		wg.Go(func() {
			var all []net.Conn
			defer func() {
				for _, c := range all {
					_ = c.Close()
				}
			}()
			for i := 0; i < *flood/dialers && ctx.Err() == nil; i++ {
				n := dialer*(*flood/dialers) + i
				d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(n>>8), byte(n))}, Timeout: 5 * time.Second}
				port := ports[n%len(ports)]
				c, err := d.DialContext(ctx, "tcp", port.addr)
				if err != nil {
					continue
				}
				made.Add(1)
				_, _ = c.Write([]byte(port.begins))
				all = append(all, c)
			}
			<-ctx.Done()
		})
	}
	cluster.Until(t, time.Minute, func() error {
		if n := made.Load(); n < int64(*flood)*9/10 {
			return fmt.Errorf("%d connections", n)
		}
		return nil
	})
	flood := measureWrites(t, a, *floodDuration)
	after, err := a.Status()
	if err != nil {
		t.Fatal(err)
	}
	grown, said := residentBytes(t, after.PID)-memory, logLines(t, c, a)-lines
	t.Logf("%d connections: SET on the socket p50 %v, p99 %v; before p50 %v, p99 %v; %d MiB more memory, %d log lines about them", made.Load(), flood.p50, flood.p99, quiet.p50, quiet.p99, grown>>20, said)
	if after.Epoch != before.Epoch || after.PID != before.PID {
		t.Errorf("epoch %d became %d", before.Epoch, after.Epoch)
	}
	if grown > 256<<20 {
		t.Errorf("%d MiB more memory", grown>>20)
	}
	if said > 40 {
		t.Errorf("%d log lines", said)
	}
	if *floodDuration > time.Second && flood.p99 > 2*quiet.p99 {
		t.Errorf("p99 is %v, was %v", flood.p99, quiet.p99)
	}
}

type latencies struct{ p50, p99 time.Duration }

// measureWrites writes as a local client for d and returns the latencies. Every write must be
// acked.
func measureWrites(t *testing.T, n *cluster.Node, d time.Duration) latencies {
	t.Helper()
	var took []time.Duration
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		if err := n.Redis().Set(t.Context(), fmt.Sprint("k", len(took)%1000), "v", 0).Err(); err != nil {
			t.Fatalf("the service on this host: %v", err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return latencies{took[len(took)/2], took[len(took)*99/100]}
}

// residentBytes returns a process's resident memory. It excludes pages of the executable, because
// the kernel decides how many of those are mapped.
func residentBytes(t testing.TB, pid int) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		t.Fatal(err)
	}
	var size, pages, shared int64
	if _, err := fmt.Sscan(string(text), &size, &pages, &shared); err != nil {
		t.Fatal(errors.Join(err, fmt.Errorf("%q", text)))
	}
	return (pages - shared) * int64(os.Getpagesize())
}

// logLines counts the log lines that mention the flooding addresses. Other lines are ignored,
// because nodes on a busy machine also log suspicions of each other.
func logLines(t *testing.T, c *cluster.Cluster, n *cluster.Node) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.Dir, n.Name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(text), "=127.1.")
}
