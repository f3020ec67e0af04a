package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster/harness"
)

const (
	recoveryValueBytes = 1000
	recoveryTimeout    = 12 * time.Hour // of any wait
)

// recoveryBench times the jobs that involve all data.
type recoveryBench struct {
	deployment
	o         options
	gb        float64
	dataNodes int
	memory    string

	operator        harness.User
	active, standby *harness.Node // as of the last call of awaitHealthy
	tablesGB        float64
	copyTime        time.Duration
	results         table
}

// recoveryMain runs bench recovery.
func recoveryMain(ctx context.Context, args []string) (err error) {
	b := &recoveryBench{results: table{head: []string{"Job", "Seconds", "For each GB", "Over the copy"}}}
	flags := flag.NewFlagSet("bench recovery", flag.ExitOnError)
	bin := flags.String("bin", "bin", "directory with repld and replctl")
	dir := flags.String("dir", ".bench", "where to create the working directory, which stays only after a failure")
	flags.Float64Var(&b.gb, "gb", 1, "size of the values in GB")
	flags.IntVar(&b.dataNodes, "nodes", 3, "data nodes: 3, or 2 with a witness and sync.policy shrink")
	flags.StringVar(&b.memory, "memory", "1GiB", "limits.memory of each data node")
	if err := flags.Parse(args); err != nil {
		return err
	}
	b.o = options{keys: int(b.gb * 1e9 / recoveryValueBytes), value: recoveryValueBytes, pair: b.dataNodes == 2}
	if b.o.keys < 1000 || b.dataNodes < 2 || b.dataNodes > 3 {
		return errors.New("-gb must be at least 0.001, and -nodes 2 or 3")
	}
	if err := b.createWorkDir(*bin, *dir); err != nil {
		return err
	}
	err = b.run(ctx)
	facts := machineFacts(b.o)
	facts.Versions = nil // no other server takes part
	fmt.Printf("\n%g GB in %d keys and %.2f GB of tables; %d data nodes with %s each; %s\n\n",
		b.gb, b.o.keys, b.tablesGB, b.dataNodes, b.memory, facts)
	b.results.print(os.Stdout, true)
	if err != nil {
		return fmt.Errorf("%w; the logs and the data are in %s", err, b.o.dir)
	}
	return os.RemoveAll(b.o.dir)
}

func (b *recoveryBench) createWorkDir(bin, parent string) (err error) {
	if b.o.bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	if parent, err = filepath.Abs(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	b.o.dir, err = os.MkdirTemp(parent, "recovery-")
	return err
}

func (b *recoveryBench) run(ctx context.Context) error {
	defer b.stop()
	if err := b.start(ctx); err != nil {
		return err
	}
	for _, job := range []func(context.Context) error{
		b.loadData, b.copyTables, b.backUp, b.seed, b.verify, b.export, b.undoFlush, b.recoverSite,
		b.restoreKeys, b.importDump,
	} {
		if err := b.awaitHealthy(ctx); err != nil {
			return err
		}
		if err := job(ctx); err != nil {
			return errors.Join(err, b.exitErrors())
		}
	}
	return nil
}

func (b *recoveryBench) start(ctx context.Context) (err error) {
	b.cluster, err = harness.Start(ctx, b.o.userCluster(b.o.dir, harness.Init{
		Archive: true, Settings: func(n *harness.Node) harness.Settings {
			if n.Witness {
				return nil
			}
			// A scheduled backup or verification would do the work of a timed one, or delay it.
			// With less log than data, a standby is seeded from a snapshot, as it is at real sizes.
			retain := min(1<<30, b.o.keys*recoveryValueBytes/4)
			return harness.Settings{
				"limits.memory": b.memory, "archive.backup_every": nil, "archive.retain": nil, "verify.every": "0s",
				"wal.retain": fmt.Sprint(max(retain>>20, 4), "MiB"), "wal.segment_size": fmt.Sprint(max(retain>>24, 1), "MiB"),
			}
		},
	}))
	if err != nil {
		return err
	}
	b.timeout = recoveryTimeout
	b.connector = func(ctx context.Context) (net.Conn, error) { return logIn(ctx, b.active.OverSocket(b.operator)) }
	b.trackProcesses()
	b.operator, err = b.cluster.Operator()
	return err
}

// trackProcesses makes the deployment watch the nodes that are running now.
func (b *recoveryBench) trackProcesses() {
	b.all = nil
	for _, n := range b.cluster.Running() {
		server := newProcess("repld "+n.Name, nil)
		server.Process = n.Process()
		b.all = append(b.all, server)
	}
}

func (b *recoveryBench) members() []*harness.Node { return b.cluster.Nodes[:b.dataNodes] }

// await is like [deployment.until], but polls too rarely to slow down the nodes.
func (b *recoveryBench) await(ctx context.Context, ok func() error) error {
	return harness.UntilSlowly(ctx, recoveryTimeout, func() error { return errors.Join(b.exitErrors(), ok()) })
}

// awaitHealthy waits until there is an active, and all standbys have caught up with it.
func (b *recoveryBench) awaitHealthy(ctx context.Context) error {
	return b.await(ctx, func() error {
		active, target, err := harness.FindActive(ctx, 0, b.members())
		if err != nil {
			return err
		}
		b.active = active
		for _, n := range b.members() {
			if n == active {
				continue
			}
			b.standby = n
			status, err := n.Status(ctx)
			if err = errors.Join(err, harness.CheckCaughtUp(status, target)); err != nil {
				return err
			}
		}
		return nil
	})
}

// settle keeps earlier work, and the page cache, out of the next measurement.
func (b *recoveryBench) settle(ctx context.Context) {
	b.awaitIdle(ctx, time.Second, recoveryTimeout)
	syscall.Sync()
	_ = filepath.WalkDir(b.o.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil // the nodes delete files meanwhile
		}
		if f, err := os.Open(path); err == nil {
			dropFromPageCache(f)
			_ = f.Close()
		}
		return nil
	})
}

// timed records how long job takes.
func (b *recoveryBench) timed(name string, job func() error) error {
	began := time.Now()
	if err := job(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	b.record(name, time.Since(began))
	return nil
}

// record adds a row. The first one is the plain copy.
func (b *recoveryBench) record(name string, took time.Duration) {
	if b.copyTime == 0 {
		b.copyTime = took
	}
	seconds := took.Seconds()
	fmt.Fprintf(os.Stderr, "%s: %.2f s\n", name, seconds)
	b.results.add(name, rounded(seconds), rounded(seconds/b.gb), rounded(seconds/b.copyTime.Seconds()))
}

// timeCommand records how long replctl takes on the active.
func (b *recoveryBench) timeCommand(ctx context.Context, name string, args ...string) error {
	return b.timed(name, func() error { return b.replctl(ctx, b.active, args...) })
}

func (b *recoveryBench) replctl(ctx context.Context, n *harness.Node, args ...string) error {
	_, err := b.cluster.Replctl(ctx, append([]string{"--config", n.ConfigFile}, args...)...)
	return err
}

// client returns a client of a node's socket.
func (b *recoveryBench) client(n *harness.Node) *redis.Client {
	o := n.OverSocket(b.operator).Options()
	o.ReadTimeout = time.Minute
	return redis.NewClient(o)
}
