//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// idleCost returns the CPU usage of idle processes, in percent of one core. The measurement
// excludes the first checkpoint, a minute after startup, and is long enough to include a garbage
// collection.
func idleCost(b *testing.B, pids ...int) (percent []float64) {
	hundredths := func(pid int) (sum float64) {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			b.Fatal(err)
		}
		for _, field := range strings.Fields(string(text))[13:15] {
			v, _ := strconv.ParseFloat(field, 64)
			sum += v
		}
		return sum
	}
	const settle, length = 70 * time.Second, 2 * time.Minute
	time.Sleep(settle)
	for _, pid := range pids {
		percent = append(percent, hundredths(pid))
	}
	time.Sleep(length)
	for i, pid := range pids {
		percent[i] = (hundredths(pid) - percent[i]) / length.Seconds()
	}
	return percent
}

// BenchmarkGroups compares 20 groups with one group, on three data nodes. It measures the
// idle cost and SET throughput at pipeline depths 1 and 16. The same clients and 100,000 keys are
// spread over the groups.
func BenchmarkGroups(b *testing.B) {
	for _, groups := range []int{1, 20} {
		b.Run(fmt.Sprint(groups), func(b *testing.B) {
			spec := threeDataNodes()
			spec.ExtraConfig = withGroups(groups)
			c := cluster.Processes(b, spec)
			a := c.Node("a")
			waitHealthy(b, a)
			expectReplctl(b, a, "", "switchover", "--all", "a")
			var pids []int
			for _, n := range c.Nodes() {
				status, err := n.Status()
				if err != nil {
					b.Fatal(err)
				}
				pids = append(pids, status.PID)
			}
			for i, percent := range idleCost(b, pids...) {
				b.ReportMetric(percent, c.Nodes()[i].Name+"-idle-%")
			}
			b.ReportMetric(float64(residentBytes(b, pids[0]))/1e6, "a-idle-MB")
			sockets := []string{a.Socket}
			for i := 1; i < groups; i++ {
				sockets = append(sockets, a.GroupSocket(fmt.Sprint("g", i)))
			}
			for _, clients := range []int{64, 320, 1280} {
				b.ReportMetric(setRate(b, sockets, clients, 1), fmt.Sprint(clients, "-SET/s"))
				b.ReportMetric(setRate(b, sockets, clients, 16), fmt.Sprint(clients, "-piped-SET/s"))
			}
		})
	}
}

func setRate(b *testing.B, sockets []string, clients, depth int) float64 {
	const length = 5 * time.Second
	var done atomic.Int64
	var all sync.WaitGroup
	conns := make([]net.Conn, clients)
	for i := range conns {
		cluster.Until(b, time.Minute, func() (err error) { // the backlog may be full
			conns[i], err = net.Dial("unix", sockets[i%len(sockets)])
			return err
		})
	}
	began := time.Now()
	for i, c := range conns {
		all.Go(func() {
			defer c.Close()
			_ = c.SetDeadline(began.Add(time.Minute))
			want := bytes.Repeat([]byte("+OK\r\n"), depth)
			for out, got := []byte(nil), bytes.Clone(want); time.Since(began) < length; out = out[:0] {
				for range depth {
					out = fmt.Appendf(out, "SET key:%d %064d\r\n", rand.IntN(100_000/len(sockets)), i)
				}
				_, _ = c.Write(out) // an error also fails the read
				if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, want) {
					b.Errorf("%q, %v", got, err)
					return
				}
				done.Add(int64(depth))
			}
		})
	}
	all.Wait()
	return float64(done.Load()) / time.Since(began).Seconds()
}

// BenchmarkSharedWitness measures one process that is the witness for 50 clusters.
func BenchmarkSharedWitness(b *testing.B) {
	w := newSharedWitness(b)
	spec := pairAndWitness()
	// 100 other processes compete for the CPU.
	spec.Token, spec.Failover = "{store: raft, election: 5s}", "  lease: 3s"
	spec.ExtraConfig = func(*cluster.Node) string {
		return "heartbeat: {interval: 1s, suspect: 3s, epochs: 2s, pause: 3s}\ndisk: {reserve: 0}\nwal: {segment_size: 1MiB}"
	}
	var all []*cluster.Cluster
	for range 50 {
		all = append(all, w.adoptCluster(spec))
	}
	for _, c := range all {
		waitHealthy(b, c.Node("w"))
	}
	b.ReportMetric(idleCost(b, w.process.PID())[0], "idle-%")
	b.ReportMetric(float64(residentBytes(b, w.process.PID()))/1e6, "MB")
}
