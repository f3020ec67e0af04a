// Command demo demonstrates failover with real processes. It starts three nodes on the loopback
// interface and writes to them, kills one active, freezes the next, and verifies that no
// acknowledged write was lost. `make demo` runs it.
//
// It keeps its files in the directory .demo, which it removes before and after the run, and signals
// only its own child processes. The last line of output is:
//
//	demo: acked=N lost=0 fenced=ok verify=ok promote_ms=…
//
// With -timetravel (`make demo-timetravel`) it demonstrates point-in-time recovery instead: an
// accidental DEL under load is undone by promoting the delayed standby to the point just before it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// limit bounds the whole run (R12).
const limit = 3 * time.Minute

func main() {
	bin := flag.String("bin", "bin", "directory with repld and replctl")
	dir := flag.String("dir", ".demo", "working directory; removed before and after the run")
	travel := flag.Bool("timetravel", false, "demonstrate point-in-time recovery from an accidental DEL instead")
	keep := flag.Bool("keep", false, "keep the working directory, with its logs and data")
	flag.Parse()
	// Pdeathsig (see process.go) kills a child when the thread that started it exits, so start all
	// children on the main thread.
	runtime.LockOSThread()
	redis.SetLogger(nopLogger{})
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithTimeout(ctx, limit)
	line, err := run(ctx, *bin, *dir, *keep, *travel)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintf(os.Stderr, "demo: FAILED: %v\n", err)
		os.Exit(1)
	}
	fmt.Println(line)
}

// run executes all steps and cleans up. It returns the summary line.
func run(ctx context.Context, bin, dir string, keep, travel bool) (line string, err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", fmt.Errorf("remove %s of an earlier run: %w", dir, err)
	}
	delay := applyDelay
	if travel {
		delay = travelDelay
	}
	c, err := newCluster(bin, dir, delay)
	if err != nil {
		return "", err
	}
	d := &demo{cluster: c, start: time.Now()}
	defer func() {
		d.writers.stop()
		if d.pinned != nil {
			d.pinned.stop()
		}
		err = errors.Join(err, c.Close())
		if err != nil {
			c.showLogs()
		}
		if !keep {
			if e := os.RemoveAll(dir); e != nil && err == nil {
				err = e
			}
		}
	}()
	if travel {
		return d.timeTravel(ctx)
	}
	for _, act := range []func(context.Context) error{d.begin, d.write, d.killActive, d.restartA, d.freezeActive, d.resumeB, d.checkNoLoss, d.verifyCopies} {
		if err := act(ctx); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("demo: acked=%d lost=%d fenced=ok verify=ok promote_ms=%d", d.acked, d.lost, d.promote.Milliseconds()), nil
}
