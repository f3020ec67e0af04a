package test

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

	"repld/test/cluster"
)

// idleCost is what a process takes while nothing is asked of it: percent of a processor, and megabytes without the pages of its program file.
func idleCost(b *testing.B, pid int) (percent, mb float64) {
	read := func(file string, field int) float64 {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		if err != nil {
			b.Fatal(err)
		}
		v, _ := strconv.ParseFloat(strings.Fields(string(text))[field], 64)
		return v
	}
	hundredths := func() float64 { return read("stat", 13) + read("stat", 14) }
	const settle, length = 10 * time.Second, 15 * time.Second
	time.Sleep(settle)
	before := hundredths()
	time.Sleep(length)
	return (hundredths() - before) / length.Seconds(), (read("statm", 1) - read("statm", 2)) * float64(os.Getpagesize()) / 1e6
}

// BenchmarkGroups compares 20 groups on two nodes and a witness with one: what the active costs while idle, and SETs a second, one at a time and 16: of 320 clients in all, and of
// 64 clients for each group.
func BenchmarkGroups(b *testing.B) {
	for _, groups := range []int{1, 20} {
		b.Run(fmt.Sprint(groups), func(b *testing.B) {
			spec := pairAndWitness()
			spec.More = listing(groups)
			a := cluster.Processes(b, spec).Node("a")
			healthy(b, a)
			says(b, a, "", "switchover", "--all", "--off", "b")
			status, err := a.Status()
			if err != nil {
				b.Fatal(err)
			}
			percent, mb := idleCost(b, status.PID)
			b.ReportMetric(percent, "idle-%")
			b.ReportMetric(mb, "idle-MB")
			sockets := []string{a.Socket}
			for i := 1; i < groups; i++ {
				sockets = append(sockets, a.GroupSocket(fmt.Sprint("g", i)))
			}
			for name, clients := range map[string]int{"320-in-all": 320, "64-each": 64 * groups} {
				b.ReportMetric(setRate(b, sockets, clients, 1), name+"-SET/s")
				b.ReportMetric(setRate(b, sockets, clients, 16), name+"-piped-SET/s")
			}
		})
	}
}

func setRate(b *testing.B, sockets []string, clients, depth int) float64 {
	const length = 5 * time.Second
	var done atomic.Int64
	var all sync.WaitGroup
	began := time.Now()
	for i := range clients {
		c, err := net.Dial("unix", sockets[i%len(sockets)])
		if err != nil {
			b.Fatal(err)
		}
		all.Go(func() {
			defer c.Close()
			_ = c.SetDeadline(began.Add(time.Minute))
			want := bytes.Repeat([]byte("+OK\r\n"), depth)
			for out, got := []byte(nil), bytes.Clone(want); time.Since(began) < length; out = out[:0] {
				for range depth {
					out = fmt.Appendf(out, "SET key:%d %064d\r\n", rand.IntN(100_000), i)
				}
				_, _ = c.Write(out) // the read fails, too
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

// BenchmarkSharedWitness is the cost of one process that is the witness of 50 clusters.
func BenchmarkSharedWitness(b *testing.B) {
	w := newSharedWitness(b)
	spec := pairAndWitness()
	spec.Token, spec.Failover = "{store: raft, election: 5s}", "  lease: 3s" // 100 more processes run beside it
	spec.More = func(*cluster.Node) string {
		return "heartbeat: {interval: 1s, suspect: 3s, epochs: 2s, pause: 3s}\ndisk: {reserve: 0}\nwal: {segment_size: 1MiB}"
	}
	var all []*cluster.Cluster
	for range 50 {
		all = append(all, w.takeOver(spec))
	}
	for _, c := range all {
		healthy(b, c.Node("w"))
	}
	percent, mb := idleCost(b, w.cmd.Process.Pid)
	b.ReportMetric(percent, "idle-%")
	b.ReportMetric(mb, "MB")
}
