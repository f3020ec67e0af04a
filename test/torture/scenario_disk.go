package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/support/loopdisk"
	"repld/test/support/proc"
	"repld/test/support/strace"
)

func straceScenario() scenario {
	return scenario{
		name: "strace", share: 3, faultIDs: []string{"D4", "D5", "D17"}, skipReason: func(Options) string { return strace.SkipReason() },
		about: "use strace to make the active's system calls fail (EIO on sync, ENOSPC on write) or hang",
		run:   runStrace,
	}
}

// diskStall is the nodes' limits.stall: short, so that a sync that hangs ends soon.
const diskStall = 2500 * time.Millisecond

var shortStall = harness.Settings{"limits.stall": diskStall}

// runStrace covers D4 (after EIO from fsync, the node acks nothing, does not retry and exits), D5
// (ENOSPC on the log) and D17 (a hung sync).
func runStrace(_ context.Context, p *scenarioRun) error {
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, settings: shortStall}); err != nil {
		return err
	}
	p.startMainLoad(true)
	// The log uses AIO (package aiofs), or pwrite and fdatasync where AIO is unavailable. Sockets
	// also use AIO, but fall back if it fails. strace counts calls per thread. Failing every
	// seventh call is sure to hit the log, and lets a forbidden retry succeed, which the checks
	// would detect.
	kinds := []struct {
		name   string
		inject []string
	}{
		{"sync fails (D4)", []string{"io_submit:error=EIO:when=3+7", "fdatasync:error=EIO:when=3"}},
		{"no space for the log (D5)", []string{"io_submit:error=ENOSPC:when=5+", "pwrite64:error=ENOSPC:when=5+"}},
		{"sync hangs (D17)", []string{"io_getevents:retval=0:when=3+", "fdatasync:delay_enter=60000000:when=3+"}},
	}
	for i := 0; p.nextRound() || i < len(kinds) && p.ctx.Err() == nil; i++ {
		k := kinds[i%len(kinds)]
		p.log.Info("injecting system call fault", "fault", k.name)
		if err := p.awaitAcks(30); err != nil {
			return err
		}
		p.row.Faults++
		if err := p.failSyscalls(k.inject); err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		p.row.Rounds = max(p.row.Rounds, i+1)
	}
	return p.finalCheck()
}

// failSyscalls makes the active's system calls fail, promotes another node once acks have stopped,
// and recovers the old active.
func (p *scenarioRun) failSyscalls(inject []string) error {
	old, next := p.active, p.randomOther(p.active)
	s, err := strace.Attach(old.Process().PID(), filepath.Join(p.dir, "strace.log"), inject...)
	if err != nil {
		return err
	}
	defer s.Kill()
	if err := p.awaitNoAcks(); err != nil {
		return err
	}
	if err := p.promote(next); err != nil {
		return err
	}
	p.load.move(next)
	if err := p.awaitAcks(30); err != nil {
		return err
	}
	return p.recoverNode(old, s)
}

// awaitNoAcks waits until the active has acked no write for a while, which shows that the fault has
// taken effect. Reads may continue.
func (p *scenarioRun) awaitNoAcks() error {
	last, since := p.load.highestAcked(p.active.Name), time.Now()
	return p.until(60*time.Second, "the active stops acknowledging writes", func() error {
		if now := p.load.highestAcked(p.active.Name); now != last {
			last, since = now, time.Now()
		}
		if time.Since(since) < 300*time.Millisecond {
			return errors.New("writes are still being acknowledged")
		}
		return nil
	})
}

// recoverNode waits until a node with a failing disk has exited or is a healthy standby again. A
// node that exited must have reported why, and is restarted once the fault is removed.
func (p *scenarioRun) recoverNode(old *node, tampering *proc.Process) error {
	_ = p.until(30*time.Second, old.Name+" leaves", func() error {
		if old.Alive() && !strings.HasPrefix(proc.LastLine(old.Log), "repld: ") {
			return errors.New("it runs")
		}
		return nil
	})
	if tampering != nil {
		tampering.Kill() // a thread held by strace would block the exit
	}
	_ = old.Process().Wait(5 * time.Second)
	if old.Alive() {
		return p.awaitCaughtUp() // it survived, and must step down and follow
	}
	if old.Process().Killed() || old.Process().State().ExitCode() != 1 {
		return fmt.Errorf("node %s ended with %v, expected exit code 1 and an error message: %s", old.Name, old.Process().State(), proc.LastLine(old.Log))
	}
	if err := p.up(old); err != nil {
		return err
	}
	return p.awaitCaughtUp()
}

func fullScenario() scenario {
	return scenario{
		name: "full-disk", share: 2, faultIDs: []string{"D3", "D5", "D6", "D18"}, skipReason: needsDisk,
		about: "fill the active's disk (tmpfs), causing short writes; force its file system (ext4) read-only",
		run:   runFull,
	}
}

// tmpfsBytes is the size of the small disk. Without the filler file it fits twice the reserve,
// because a node saves discarded records only if the size of its reserve stays free.
const tmpfsBytes = 192 << 20

// runFull covers D3 (a short write on a full disk), D5 and D6 (no space for the log and state) and
// D18 (a file system forced read-only).
func runFull(_ context.Context, p *scenarioRun) error {
	small := filepath.Join(p.dir, "small")
	if err := os.MkdirAll(small, 0o755); err != nil {
		return err
	}
	if err := runTool("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%d", tmpfsBytes), "tmpfs", small); err != nil {
		return err
	}
	p.addCleanup(func() error { return (&loopdisk.Disk{Mount: small}).Detach() })
	d, err := loopdisk.New(p.dir, "b", diskBytes)
	if err != nil {
		return err
	}
	p.addCleanup(d.Remove)
	err = p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, settings: shortStall,
		data: map[string]string{"a": filepath.Join(small, "data"), "b": filepath.Join(d.Mount, "data")}})
	if err != nil {
		return err
	}
	p.startMainLoad(true)
	for i := 0; p.nextRound() || i < 2 && p.ctx.Err() == nil; i++ {
		p.row.Faults++
		if i%2 == 0 {
			err = p.fillDisk(p.fleet.nodes["a"], small)
		} else {
			err = p.abortFileSystem(p.fleet.nodes["b"], d)
		}
		if err != nil {
			return err
		}
		p.row.Rounds = max(p.row.Rounds, i+1)
	}
	return p.finalCheck()
}

// makeActive makes n the active.
func (p *scenarioRun) makeActive(n *node) error {
	if p.active == n {
		return p.awaitAcks(30)
	}
	if err := p.promote(n); err != nil {
		return err
	}
	p.load.move(n)
	if err := p.awaitCaughtUp(); err != nil {
		return err
	}
	return p.awaitAcks(30)
}

// fillDisk makes n the active and fills its disk until acks stop. It then fails over and frees the
// space.
func (p *scenarioRun) fillDisk(n *node, dir string) error {
	if err := p.makeActive(n); err != nil {
		return err
	}
	filler := filepath.Join(dir, "filler")
	f, err := os.Create(filler)
	if err != nil {
		return err
	}
	block := make([]byte, 1<<16)
	for err == nil {
		_, err = f.Write(block)
	}
	full := errors.Is(err, syscall.ENOSPC)
	if closeErr := f.Close(); closeErr != nil || !full {
		err = errors.Join(err, closeErr)
		return fmt.Errorf("could not fill the disk: %w", err)
	}
	// The node still has preallocated segments and memory. Add load to exhaust them.
	stop := p.writeLargeValues(n)
	err = p.awaitFullDiskStall(n)
	stop()
	if err != nil {
		return err
	}
	next := p.randomOther(n)
	if err := p.promote(next); err != nil {
		return err
	}
	p.load.move(next)
	if err := p.awaitAcks(30); err != nil {
		return err
	}
	if err := os.Remove(filler); err != nil {
		return err
	}
	if n.Alive() {
		if err := p.awaitCaughtUp(); err == nil {
			return nil
		}
	}
	return p.recoverNode(n, nil)
}

// writeLargeValues writes large values to n until it is stopped.
func (p *scenarioRun) writeLargeValues(n *node) (stop func()) {
	ctx, cancel := context.WithCancel(p.ctx)
	var wg sync.WaitGroup
	conn := n.redis
	// Bytes that do not compress.
	value := make([]byte, 128<<10)
	for i := range value {
		value[i] = byte(p.rnd.Uint32())
	}
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			value[i%len(value)]++
			if conn.Set(ctx, fmt.Sprintf("fill:%d", i%64), value, 0).Err() != nil {
				p.pause(20 * time.Millisecond)
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// awaitFullDiskStall waits until n has stopped acking or has exited.
func (p *scenarioRun) awaitFullDiskStall(n *node) error {
	if err := p.awaitNoAcks(); err != nil {
		s, statusErr := n.Status(p.ctx)
		return fmt.Errorf("%s still acknowledges writes although its disk is full: %w (%v, %v)", n.Name, err, s.Alarms, statusErr)
	}
	return nil
}

// abortFileSystem makes the file system of the active read-only.
func (p *scenarioRun) abortFileSystem(n *node, d *loopdisk.Disk) error {
	if err := p.makeActive(n); err != nil {
		return err
	}
	if err := d.Abort(); err != nil {
		return err
	}
	if err := p.awaitNoAcks(); err != nil {
		return err
	}
	next := p.randomOther(n)
	if err := p.promote(next); err != nil {
		return err
	}
	p.load.move(next)
	if err := p.awaitAcks(30); err != nil {
		return err
	}
	if err := n.Process().Wait(60 * time.Second); err != nil {
		return fmt.Errorf("%s did not exit after its disk became read-only (D18): %w", n.Name, err)
	}
	if n.Process().State().ExitCode() != 1 {
		return fmt.Errorf("node %s ended with %v on a read-only disk (D18): %s", n.Name, n.Process().State(), proc.LastLine(n.Log))
	}
	if err := d.Detach(); err != nil {
		return err
	}
	if err := d.Attach(); err != nil {
		return err
	}
	if err := p.up(n); err != nil {
		return err
	}
	return p.awaitCaughtUp()
}
