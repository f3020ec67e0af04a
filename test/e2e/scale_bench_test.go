//go:build e2e

package e2e

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// BenchmarkClusterMode measures the throughput of one group in cluster mode, relative to one
// without it. Each iteration loads both in turn, so that changes in the machine's speed cancel out.
func BenchmarkClusterMode(b *testing.B) {
	const off, on = 0, 1
	clusters := []*sharded.Cluster{
		off: sharded.Start(b, sharded.Spec{}),
		on:  sharded.Start(b, sharded.Spec{Shards: 1}),
	}
	for _, load := range []struct{ name, flags string }{
		{"SET-pipelined", "-t set -n 64000 -P 16"},
		{"SET", "-t set -n 16000"},
		{"GET-pipelined", "-t get -n 160000 -P 16"},
		{"GET", "-t get -n 32000"},
	} {
		b.Run(load.name, func(b *testing.B) {
			var ratios []float64
			order := []int{off, on}
			for b.Loop() {
				var rates [2]float64
				for _, mode := range order {
					rates[mode] = redisBenchmarkRate(b, clusters[mode], load.flags)
				}
				ratios = append(ratios, rates[on]/rates[off])
				slices.Reverse(order)
			}
			reportQuartiles(b, ratios, "on/off")
		})
	}
}

// redisBenchmarkRate returns the requests per second of 64 clients. They use the active's Unix
// socket, where the cost of TLS does not hide that of routing.
func redisBenchmarkRate(b *testing.B, c *sharded.Cluster, flags string) float64 {
	user, socket := c.User("app"), filepath.Join(c.Groups[0].Active().Dir, "client.sock")
	args := append(strings.Fields("--csv -c 64 -r 100000 -d 100 "+flags),
		"-s", socket, "--user", user.Name, "-a", user.Password)
	out, err := exec.Command(testenv.Program(b, "redis-benchmark"), args...).Output()
	rows, _ := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil || len(rows) != 2 {
		b.Fatalf("redis-benchmark: %v\n%s", err, out)
	}
	rate, err := strconv.ParseFloat(rows[1][1], 64)
	if err != nil {
		b.Fatal(err)
	}
	return rate
}

// BenchmarkMovePause compares the longest pause of a group's writers during a switchover and during
// a move of its active.
func BenchmarkMovePause(b *testing.B) {
	c := sharded.Start(b, sharded.Spec{Shards: 2})
	g, spare := c.Groups[0], c.AddNode()
	writers := startShardWriters(b, c, 8)
	var switchovers, moves []float64
	for b.Loop() {
		next := c.RunningNode(g.Active(), spare)
		switchover := writers.pauseDuring(g, func() { g.Switchover(next) })
		c.WaitHealthy()
		move := writers.pauseDuring(g, func() { g.Move(next, spare) })
		c.WaitHealthy()
		spare = next
		switchovers = append(switchovers, float64(switchover.Milliseconds()))
		moves = append(moves, float64(move.Milliseconds()))
	}
	writers.verify()
	reportQuartiles(b, switchovers, "switchover-ms")
	reportQuartiles(b, moves, "move-ms")
}

// BenchmarkIdleShards measures one of three nodes that each hold a copy of every empty shard.
func BenchmarkIdleShards(b *testing.B) {
	for _, shards := range []int{4, 16} {
		b.Run(fmt.Sprint(shards), func(b *testing.B) {
			pid := sharded.Start(b, sharded.Spec{Shards: shards}).Nodes[0].PID()
			b.ReportMetric(idleCost(b, pid)[0], "idle-%")
			b.ReportMetric(float64(residentBytes(b, pid))/1e6, "MB")
		})
	}
}

// BenchmarkIdleSuspicions counts the suspicions that 16 idle shards log from their start until five
// minutes after they serve. It fails if there is one.
func BenchmarkIdleSuspicions(b *testing.B) {
	c := sharded.Start(b, sharded.Spec{Shards: 16})
	time.Sleep(5 * time.Minute)
	suspicions := 0
	for _, n := range c.Nodes {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			b.Fatal(err)
		}
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "node suspected") {
				suspicions++
				b.Error(line)
			}
		}
	}
	b.ReportMetric(float64(suspicions), "suspicions")
}

func reportQuartiles(b *testing.B, samples []float64, unit string) {
	slices.Sort(samples)
	for _, percent := range []int{25, 50, 75} {
		b.ReportMetric(samples[len(samples)*percent/100], fmt.Sprintf("%s-p%d", unit, percent))
	}
	b.ReportMetric(0, "ns/op") // hides the column
}
