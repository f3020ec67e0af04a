package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/bits"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	largeClients = 64
	loadClients  = 32
	loadPipeline = 100
)

// largeWorkload describes the requests to a large data set.
type largeWorkload struct {
	name    string
	writes  float64 // share of SET; the rest is GET
	zipfian bool
	absent  bool // read keys that sort between the existing ones
}

var warmWorkloads = []largeWorkload{
	{name: "GET, uniform"},
	{name: "GET, zipfian", zipfian: true},
	{name: "GET, absent", absent: true},
	{name: "half GET, half SET, zipfian", zipfian: true, writes: 0.5},
	{name: "SET, uniform", writes: 1},
}

// scatter permutes the numbers below n, because its factor is a prime above any n.
func scatter(i, n int) int {
	hi, lo := bits.Mul64(uint64(i), 11400714819323198549)
	return int(bits.Rem64(hi, lo, uint64(n)))
}

// keyNumber returns the key that is loaded in position i. Keys are not loaded in their sort order,
// which would spare an LSM tree all compactions. Odd numbers are never written.
func keyNumber(i int) int { return 2 * int(uint32(i)*2654435761) }

// zipfRank maps u, uniform in [0, 1), to a rank below n whose probability is about proportional to
// 1/(rank+1)^0.99, the skew that YCSB uses.
func zipfRank(u float64, n int) int {
	const e = 1 - 0.99
	low, high := math.Pow(0.5, e), math.Pow(float64(n)+0.5, e)
	return min(int(math.Pow(low+u*(high-low), 1/e)-0.5), n-1)
}

// largeCaller is a client of a largeWorkload.
type largeCaller struct {
	respCaller
	largeWorkload
}

func (c *largeCaller) call(context.Context, int) error {
	i := c.w.rng.IntN(c.w.keys)
	if c.zipfian {
		i = scatter(zipfRank(c.w.rng.Float64(), c.w.keys), c.w.keys)
	}
	key := keyNumber(i)
	if c.absent {
		key++
	}
	c.w.setKey(key)
	if c.get = c.w.rng.Float64() >= c.writes; !c.get {
		c.w.setValue()
	}
	c.buf = appendRequest(c.buf[:0], c.get, c.w)
	if _, err := c.Write(c.buf); err != nil {
		return err
	}
	if c.absent {
		return c.simple("$-1")
	}
	return c.readReply()
}

// run measures the workload on the server at address for o.seconds.
func (x largeWorkload) run(ctx context.Context, o options, address string) (sample, error) {
	clients := &deployment{loads: uint64(time.Now().UnixNano()), open: func(_ context.Context, _ row, w *generator) (caller, error) {
		c, err := dialResp(address)
		return &largeCaller{respCaller{respConn: c, w: w}, x}, err
	}}
	return load(ctx, clients, row{Clients: largeClients, Pipeline: 1, Value: o.value}, o)
}

// cachedLatency returns the median latency of a client that reads one key once a millisecond.
func cachedLatency(ctx context.Context, address string, seconds float64) (time.Duration, error) {
	conn, err := dialResp(address)
	if err != nil {
		return 0, err
	}
	c := &largeCaller{respCaller: respCaller{respConn: conn, w: newGenerator(1, 1, 0)}}
	defer c.close()
	end := time.Now().Add(time.Duration(seconds * float64(time.Second)))
	err = c.setDeadline(end.Add(time.Minute))
	var all []uint32
	for began := time.Now(); err == nil && (all == nil || began.Before(end)); began = time.Now() {
		err = c.call(ctx, 1)
		all = append(all, uint32(min(time.Since(began), 4*time.Second)))
		time.Sleep(time.Millisecond)
	}
	if err != nil {
		return 0, err
	}
	return latencies(all).P50, nil
}

// loadKeys writes the keys in positions [from, to) in pipelines. It stops early at the deadline,
// and returns the position before which all keys exist.
func loadKeys(ctx context.Context, o options, run *deployment, from, to int, deadline time.Time) (int, error) {
	var next atomic.Int64
	next.Store(int64(from))
	client := func(w *generator) error {
		conn, err := run.connect(ctx)
		if err != nil {
			return err
		}
		c := respCaller{respConn: conn}
		defer c.close()
		for err = c.setDeadline(deadline.Add(time.Minute)); err == nil && ctx.Err() == nil && time.Now().Before(deadline); {
			first := int(next.Add(loadPipeline)) - loadPipeline
			n := min(loadPipeline, to-first)
			if n <= 0 {
				break
			}
			c.buf = c.buf[:0]
			for i := range n {
				w.setKey(keyNumber(first + i))
				w.setValue()
				c.buf = appendRequest(c.buf, false, w)
			}
			for _, err = c.Write(c.buf); err == nil && n > 0; n-- {
				err = c.readReply()
			}
		}
		return err
	}
	var clients sync.WaitGroup
	errs := make([]error, loadClients)
	for i := range errs {
		clients.Go(func() { errs[i] = client(newGenerator(uint64(from+i), to, o.value)) })
	}
	clients.Wait()
	return min(int(next.Load()), to), errors.Join(ctx.Err(), cmp.Or(errs...))
}

// measureWarm runs the warmWorkloads on a deployment. It reads the tables in dir before each,
// because a virtual machine may reclaim idle pages although it has free memory.
func (r *largeReport) measureWarm(ctx context.Context, o options, run *deployment, dir string) error {
	for _, x := range warmWorkloads {
		eachTable(dir, func(f *os.File) { _, _ = io.Copy(io.Discard, f) })
		if x.writes == 1 {
			o.seconds = o.writeSeconds
		}
		if err := r.measureRate(ctx, o, run, x); err != nil {
			return err
		}
	}
	return nil
}

func (r *largeReport) measureRate(ctx context.Context, o options, run *deployment, x largeWorkload) error {
	before := run.cpuSeconds()
	got, err := x.run(ctx, o, run.socket)
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", x.name, err), run.exitErrors())
	}
	r.add(x.name+", per s", got.PerSecond)
	r.add(x.name+", CPU µs", 1e6*(run.cpuSeconds()-before)/(got.PerSecond*o.seconds))
	return nil
}

func (r *deployment) cpuSeconds() (sum float64) {
	for _, p := range r.all {
		sum += cpuOf(p.PID())
	}
	return sum
}

// awaitIdle waits until the servers have been nearly idle for quiet, or for limit. It returns how
// long they worked.
func (r *deployment) awaitIdle(ctx context.Context, quiet, limit time.Duration) time.Duration {
	const step = 500 * time.Millisecond
	began := time.Now()
	busy := began
	for time.Since(busy) < quiet && time.Since(began) < limit && ctx.Err() == nil {
		before := r.cpuSeconds()
		if time.Sleep(step); r.cpuSeconds()-before > step.Seconds()/5 {
			busy = time.Now()
		}
	}
	return busy.Sub(began)
}
