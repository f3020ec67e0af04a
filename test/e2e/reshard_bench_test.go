//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/reshard/protocol"
	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

const (
	reshardWriters  = 16
	keysPerTag      = 500 // so that one MSET loads them
	baselineTime    = 10 * time.Second
	maxReshardPause = time.Second
)

// reshardValueBytes is set by RESHARD_VALUE.
var reshardValueBytes, errReshardValue = strconv.Atoi(cmp.Or(os.Getenv("RESHARD_VALUE"), "100"))

// BenchmarkReshard turns one shard into four while cluster clients overwrite its keys as fast as
// they can. RESHARD_KEYS sets the number of keys, and RESHARD_RATE the rate limit of the copy. It
// fails if the servers pause writes for longer than maxReshardPause.
//
// All six nodes share one machine, so the old cluster also pays for the work of the new one. With
// RESHARD_APART=1, the new cluster gets one half of the cores, and the old one and the clients the
// other. They still share the disk.
func BenchmarkReshard(b *testing.B) {
	keys, err := strconv.Atoi(cmp.Or(os.Getenv("RESHARD_KEYS"), "5000000"))
	if err != nil || keys <= 0 || keys%keysPerTag != 0 {
		b.Fatalf("RESHARD_KEYS must be a multiple of %d", keysPerTag)
	}
	cluster.Must(b, errReshardValue)
	old := sharded.Start(b, sharded.Spec{Shards: 1})
	loadReshardKeys(b, old, keys)
	target := old.StartTarget(4)
	for i, g := range target.Groups { // or the preferred nodes take their groups back in the middle
		g.Switchover(target.Nodes[i%len(target.Nodes)])
	}
	if os.Getenv("RESHARD_APART") != "" {
		divideCores(b, old, target)
	}
	load := startOverwriters(b, old, keys)
	reshard := func(args ...string) string { // without the time limit of Cluster.Reshard
		out, err := target.RunningNode().Node.Replctl(b.Context(), append([]string{"reshard"}, args...)...)
		cluster.Must(b, err)
		return out
	}

	time.Sleep(baselineTime) // for the compactions of the load
	before := load.during(func() { time.Sleep(baselineTime) })
	copying := load.during(func() {
		reshard("start", "--from", strings.Join(old.Groups[0].Seeds(), ","), "--rate", cmp.Or(os.Getenv("RESHARD_RATE"), "0"))
	})
	following := load.during(func() { time.Sleep(baselineTime) })
	var result string
	cutting := load.during(func() { result = reshard("cut-over", "-o", "json") })
	var status protocol.Status
	_, result, _ = strings.Cut(result, "{") // after the progress
	cluster.Must(b, json.Unmarshal([]byte("{"+result), &status))

	b.ReportMetric(0, "ns/op") // hides the column
	b.ReportMetric(before.rate, "writes/s-before")
	b.ReportMetric(copying.rate/before.rate, "copying/before")
	b.ReportMetric(following.rate/before.rate, "following/before")
	b.ReportMetric(float64(keys)/copying.seconds, "copied-keys/s")
	b.ReportMetric(float64(keys)*float64(len(reshardKey(0))+reshardValueBytes)/(1<<20)/copying.seconds, "copied-MiB/s")
	b.ReportMetric(cutting.seconds, "check-and-cut-over-s")
	b.ReportMetric(status.PauseSeconds*1000, "server-pause-ms")
	b.ReportMetric(float64(cutting.pause.Milliseconds()), "client-pause-ms")
	b.ReportMetric(float64(load.failed.Load()), "failed-writes")
	if status.PauseSeconds <= 0 || status.PauseSeconds > maxReshardPause.Seconds() {
		b.Errorf("the servers report a pause of %.3f s", status.PauseSeconds)
	}
}

// divideCores gives half of the cores to the new cluster, as if it had machines of its own.
func divideCores(b *testing.B, old, target *sharded.Cluster) {
	half := runtime.NumCPU() / 2
	pin := func(pid, first int) {
		cores := fmt.Sprintf("%d-%d", first, first+half-1)
		if out, err := exec.CommandContext(b.Context(), "taskset", "-acp", cores, strconv.Itoa(pid)).CombinedOutput(); err != nil {
			b.Fatalf("taskset: %v: %s", err, out)
		}
	}
	pin(os.Getpid(), 0)
	for _, n := range old.Nodes {
		pin(n.PID(), 0)
	}
	for _, n := range target.Nodes {
		pin(n.PID(), half)
	}
}

func reshardKey(n int) string { return fmt.Sprintf("{%06d}:key:%03d", n/keysPerTag, n%keysPerTag) }

// reshardValue returns a value that does not compress.
func reshardValue() []byte {
	value := make([]byte, reshardValueBytes)
	_, _ = rand.Read(value) // never fails
	return value
}

func loadReshardKeys(b *testing.B, c *sharded.Cluster, keys int) {
	client, errs := c.Client("app"), make([]error, 4)
	var loaders sync.WaitGroup
	for i := range errs {
		loaders.Go(func() {
			for first := i * keysPerTag; first < keys && errs[i] == nil; first += len(errs) * keysPerTag {
				var pairs []any
				for n := range keysPerTag {
					pairs = append(pairs, reshardKey(first+n), reshardValue())
				}
				errs[i] = client.MSet(b.Context(), pairs...).Err()
			}
		})
	}
	loaders.Wait()
	cluster.Must(b, errors.Join(errs...))
}

// overwriters are cluster clients that each set one random key after another.
type overwriters struct {
	b      *testing.B
	all    [reshardWriters]overwriter
	failed atomic.Int64
}

type overwriter struct {
	writes atomic.Int64
	pauses cluster.PauseMeter
}

func startOverwriters(b *testing.B, c *sharded.Cluster, keys int) *overwriters {
	ws := &overwriters{b: b}
	ctx, stop := context.WithCancel(b.Context())
	var running sync.WaitGroup
	for i := range ws.all {
		w, client := &ws.all[i], c.Client("app")
		running.Go(func() {
			for ctx.Err() == nil {
				if err := client.Set(ctx, reshardKey(mathrand.IntN(keys)), reshardValue(), 0).Err(); err == nil {
					w.pauses.Success()
					w.writes.Add(1)
				} else if ctx.Err() == nil {
					ws.failed.Add(1)
					b.Logf("%s: a write failed: %v", time.Now().Format(time.TimeOnly), err)
				}
			}
		})
	}
	b.Cleanup(func() { stop(); running.Wait() })
	return ws
}

// loadPeriod is what the writers have seen during an action.
type loadPeriod struct {
	seconds float64
	rate    float64       // writes per second
	pause   time.Duration // the longest of any writer
}

func (ws *overwriters) during(action func()) loadPeriod {
	ws.takePause()
	began, before := time.Now(), ws.writes()
	action()
	seconds := time.Since(began).Seconds()
	rate := float64(ws.writes()-before) / seconds
	return loadPeriod{seconds, rate, ws.takePause()}
}

func (ws *overwriters) writes() (total int64) {
	for i := range ws.all {
		total += ws.all[i].writes.Load()
	}
	return total
}

// takePause waits until each writer has written some more, so that it has probably reached every
// shard. It returns the longest pause since the previous call.
func (ws *overwriters) takePause() (longest time.Duration) {
	for i := range ws.all {
		w := &ws.all[i]
		want := w.writes.Load() + 20
		cluster.Until(ws.b, sharded.Limit, func() error {
			if w.writes.Load() < want {
				return errors.New("a writer makes no progress")
			}
			return nil
		})
		longest = max(longest, w.pauses.Take())
	}
	return longest
}
