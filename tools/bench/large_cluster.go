package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
)

// measureLoad loads o.keys keys, or as many as o.loadTime allows, and returns their number.
func (r *largeReport) measureLoad(ctx context.Context, o options, run *deployment) (loaded int, err error) {
	began, cpu := time.Now(), run.cpuSeconds()
	var rates []float64
	for _, to := range []int{(o.keys + 4) / 5, o.keys} {
		if loaded, err = loadKeys(ctx, o, run, loaded, to, began.Add(o.loadTime)); err != nil {
			return 0, errors.Join(fmt.Errorf("load: %w", err), run.exitErrors())
		}
		rates = append(rates, float64(loaded)/time.Since(began).Seconds())
	}
	r.add("keys loaded", float64(loaded))
	r.add("load, keys per s", rates[1])
	r.add("load, CPU µs", 1e6*(run.cpuSeconds()-cpu)/float64(loaded))
	r.add("load rate over that of the first fifth of -keys", rates[1]/rates[0])
	return loaded, nil
}

func (r *largeReport) addPeakMemory(run *deployment) error {
	var highest int64
	for _, p := range run.all {
		n, err := p.peak()
		if err != nil {
			return err
		}
		highest = max(highest, n)
	}
	r.add("peak memory of a process, MiB", float64(highest>>20))
	return nil
}

// timed records how long fn takes.
func (r *largeReport) timed(name string, fn func() error) error {
	began := time.Now()
	if err := fn(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.add(name+", s", time.Since(began).Seconds())
	return nil
}

// largeCluster is a cluster of three nodes with automatic failover. Its clients stay on one node,
// so a failover that was not intended fails the benchmark.
type largeCluster struct {
	deployment
	active, standby *repldNode
}

func (c *largeCluster) start(ctx context.Context, o options, nodes []harness.NodeSpec) error {
	automatic := harness.Settings{"failover.mode": "automatic"}
	cache := harness.Settings{"state.cache": fmt.Sprint(o.cacheMiB, "MiB")}
	if err := c.launchRepld(o, o.dir, nodes, automatic, cache); err != nil {
		return err
	}
	if err := c.findActive(ctx); err != nil {
		return err
	}
	return c.standby.waitInSync(ctx, &c.deployment)
}

// findActive waits until a node accepts a write.
func (c *largeCluster) findActive(ctx context.Context) error {
	return poll(ctx, &c.deployment, func(ctx context.Context) bool {
		for i, n := range c.nodes {
			if writable(n.Socket)(ctx) {
				c.socket, c.active, c.standby = n.Socket, n, c.nodes[(i+1)%len(c.nodes)]
				return true
			}
		}
		return false
	})
}

// loadCluster measures whether three data nodes keep their load rate as the data grows.
func (r *largeReport) loadCluster(ctx context.Context, o options) error {
	r.Systems = []string{"three data nodes"}
	var c largeCluster
	defer c.stop()
	if err := c.start(ctx, o, dataNodes(3)); err != nil {
		return err
	}
	if _, err := r.measureLoad(ctx, o, &c.deployment); err != nil {
		return err
	}
	return r.addPeakMemory(&c.deployment)
}

// operateCluster loads a cluster, and measures rates and operations.
func (r *largeReport) operateCluster(ctx context.Context, o options) (err error) {
	r.Systems = []string{"three data nodes"}
	if o.pair {
		r.Systems = []string{"two data nodes and a witness"}
	}
	var c largeCluster
	defer c.stop()
	if err := c.start(ctx, o, o.userNodes()); err != nil {
		return err
	}
	if o.keys, err = r.measureLoad(ctx, o, &c.deployment); err != nil {
		return err
	}
	r.add("tables of a node, MiB", tablesMiB(c.active.Dir))
	if err := r.measureWarm(ctx, o, &c.deployment, c.active.Dir); err != nil {
		return err
	}
	if err := r.addPeakMemory(&c.deployment); err != nil {
		return err
	}
	return r.measureOperations(ctx, o, &c)
}

func (r *largeReport) measureOperations(ctx context.Context, o options, c *largeCluster) error {
	killed := c.active
	if err := r.timed("failover: kill -9 until the next write", func() error {
		killed.server.Kill()
		c.halt(killed.server)
		return c.findActive(ctx)
	}); err != nil {
		return err
	}
	c.standby = killed
	o.seconds = min(o.seconds, 1)
	reads := largeWorkload{name: "GET, zipfian, first second after the failover", zipfian: true}
	if err := r.measureRate(ctx, o, &c.deployment, reads); err != nil {
		return err
	}
	rejoin := func() error { return c.launchStandby(ctx) }
	if err := r.timed("restart of the killed node", rejoin); err != nil {
		return err
	}
	c.halt(c.standby.server)
	if err := errors.Join(os.RemoveAll(c.standby.Dir), c.standby.addArchive(filepath.Join(o.dir, "archive"))); err != nil {
		return err
	}
	if err := r.timed("seeding an empty node", rejoin); err != nil {
		return err
	}
	if err := r.timed("backup", func() error { return c.standby.replctl(ctx, "backup", "create") }); err != nil {
		return err
	}
	return r.timed("verify", func() error { return c.active.replctl(ctx, "verify") })
}

// launchStandby starts the standby and waits until it has applied all that the active has.
func (c *largeCluster) launchStandby(ctx context.Context) error {
	target, err := c.active.Status(ctx)
	if err = errors.Join(err, c.launch(c.standby.server)); err != nil {
		return err
	}
	c.timeout = time.Hour
	return c.standby.wait(ctx, &c.deployment, func(s admin.NodeStatus) bool {
		return s.Link == "stream" && s.Voter && s.Applied.LSN >= target.Applied.LSN
	})
}

// addArchive configures an archive. With one from the start, the load would also measure archiving.
func (n *repldNode) addArchive(dir string) error {
	archive := harness.Settings{"archive.url": "file://" + dir, "archive.role": "any"}
	return errors.Join(os.MkdirAll(dir, 0o755), n.Configure(archive))
}

func (n *repldNode) replctl(ctx context.Context, args ...string) error {
	_, err := n.Replctl(ctx, args...)
	return err
}
