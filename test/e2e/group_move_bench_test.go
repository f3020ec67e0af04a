//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

// BenchmarkLargeMove moves the active of a group of 2 GB, one of 16 with default settings, while a
// client overwrites its keys at up to 20 MB/s. It fails unless one copy suffices, and needs about
// 20 GB of disk space.
func BenchmarkLargeMove(b *testing.B) {
	const valueBytes, keys, writesPerSecond = 200_000, 10_000, 100
	c := sharded.Start(b, sharded.Spec{Shards: 16})
	g, target, client := c.Groups[0], c.AddNode(), c.Client("app")
	tag, value := g.Key("large"), make([]byte, valueBytes)
	write := func(ctx context.Context, n int) error {
		_, _ = rand.Read(value) // never fails
		return client.Set(ctx, fmt.Sprintf("{%s}%d", tag, n%keys), value, 0).Err()
	}
	for n := range keys {
		cluster.Must(b, write(b.Context(), n))
	}
	ctx, stop := context.WithCancel(b.Context())
	var writer sync.WaitGroup
	var written, failed atomic.Int64
	writer.Go(func() {
		for n, pace := 0, time.Tick(time.Second/writesPerSecond); ctx.Err() == nil; n++ {
			if err := write(ctx, n); err == nil {
				written.Add(valueBytes)
			} else if ctx.Err() == nil {
				failed.Add(1)
			}
			<-pace
		}
	})
	defer writer.Wait()
	defer stop()

	for b.Loop() {
		source, began, before := g.Active(), time.Now(), written.Load()
		move := func(flags ...string) {
			args := append([]string{"group", "move", g.Name, "--from", source.Name, "--to", target.Name}, flags...)
			out, err := c.RunningNode(source, target).Node.Replctl(b.Context(), args...)
			cluster.Must(b, err)
			b.Log(out)
		}
		move("--plan")
		move()
		took, during := time.Since(began).Seconds(), float64(written.Load()-before)/1e6
		log, err := os.ReadFile(target.Node.Node.Log)
		cluster.Must(b, err)
		copies := strings.Count(string(log), "receiving a snapshot")
		if copies != 1 {
			b.Errorf("the target has begun %d copies", copies)
		}
		b.ReportMetric(float64(copies), "copies")
		b.ReportMetric(during, "MB-written")
		b.ReportMetric(during/took, "write-MB/s")
		b.ReportMetric(float64(failed.Load()), "failed-writes")
		target = source
	}
}
