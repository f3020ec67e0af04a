package torture

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"repld/internal/base/failpoint"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
)

func operatorScenario() scenario {
	return scenario{
		name: "operator", share: 3, faultIDs: []string{"H2", "H3", "H10", "D23", "P7", "P8"},
		about: "start nodes on an outdated, empty, wrong or locked data directory; exhaust file descriptors; panic in a command",
		run:   runOperator,
	}
}

// runOperator covers H2, H3, H10, D23, P7 and P8.
func runOperator(_ context.Context, p *scenarioRun) error {
	p.env = map[string][]string{}
	if p.o.Failpoints != "" {
		p.bin = p.o.Failpoints
	}
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1}); err != nil {
		return err
	}
	p.startMainLoad(true)
	kinds := []struct {
		name string
		do   func() error
	}{{"restored from an old copy (H2)", p.restoreOldCopy}, {"wiped (D23)", p.wipe}, {"two daemons (H10)", p.startSecondDaemon}, {"wrong directory (H3)", p.wrongDir}, {"out of file descriptors (P7)", p.exhaustDescriptors}, {"a panic in a command (P8)", p.panicInCommand}}
	for i := 0; p.nextRound() || i < len(kinds) && p.ctx.Err() == nil; i++ {
		k := kinds[i%len(kinds)]
		p.log.Info("injecting operational fault", "fault", k.name)
		if err := p.awaitAcks(30); err != nil {
			return err
		}
		p.row.Faults++
		if err := k.do(); err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		if err := p.awaitCaughtUp(); err != nil {
			return fmt.Errorf("after %s: %w", k.name, err)
		}
		p.row.Rounds = max(p.row.Rounds, i+1)
	}
	return p.finalCheck()
}

// stopNode stops a node cleanly.
func (p *scenarioRun) stopNode(n *node) error {
	if err := n.Process().Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return n.Process().Wait(60 * time.Second)
}

// restoreOldCopy restores an older copy of a node's directory, after the node has acked more
// writes. If the active then dies, the next epoch must not continue from that copy.
func (p *scenarioRun) restoreOldCopy() error {
	n := p.randomOther(p.active)
	if err := p.stopNode(n); err != nil {
		return err
	}
	saved := filepath.Join(p.dir, "old-copy")
	if err := copyDir(n.Dir, saved); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(saved) }()
	if err := p.up(n); err != nil {
		return err
	}
	if err := p.awaitCaughtUp(); err != nil {
		return err
	}
	if err := p.awaitAcks(200); err != nil {
		return err
	}
	p.kill(n)
	if err := os.RemoveAll(n.Dir); err != nil {
		return err
	}
	if err := copyDir(saved, n.Dir); err != nil {
		return err
	}
	if err := p.up(n); err != nil {
		return err
	}
	if p.rnd.IntN(2) == 0 {
		return nil // it is brought up to date by the active
	}
	// Kill the active before it notices. Peers know that the node had more, so the copy does not
	// count, and the promotion may need the last holder. Restart that one as a standby.
	old, third := p.active, p.third(n)
	p.kill(old)
	if err := p.up(old); err != nil {
		return err
	}
	if err := p.promote(third); err != nil {
		return err
	}
	p.load.move(third)
	return nil
}

// third is the node that is neither the active nor n.
func (p *scenarioRun) third(n *node) *node {
	for _, x := range p.fleet.others(p.active.Name) {
		if x != n {
			return x
		}
	}
	return nil
}

// wipe empties the directory of a standby, or of an active that died.
func (p *scenarioRun) wipe() error {
	n := p.randomOther(p.active)
	if p.rnd.IntN(2) == 0 {
		n = p.active
	}
	p.kill(n)
	if err := os.RemoveAll(n.Dir); err != nil {
		return err
	}
	if n == p.active {
		next := p.randomOther(n)
		if err := p.promote(next); err != nil {
			return err
		}
		p.load.move(next)
	}
	return p.up(n)
}

// expectStartFailure starts another process and checks that it exits with an error containing want.
func (p *scenarioRun) expectStartFailure(config, want string) error {
	log := filepath.Join(p.dir, "refused.log")
	before := sizeOf(log)
	x, err := proc.Start(exec.Command(p.bin, "--config", config), log)
	if err != nil {
		return err
	}
	if err := x.Wait(30 * time.Second); err != nil {
		x.Kill()
		return err
	}
	said := tailFrom(log, before)
	if code := x.State().ExitCode(); code == 0 || !strings.Contains(said, want) {
		return fmt.Errorf("exit code %d, expected a failure with the message %q; output: %s", code, want, said)
	}
	return nil
}

// startSecondDaemon starts a second daemon on the directory of a running one, with sockets of its
// own.
func (p *scenarioRun) startSecondDaemon() error {
	n := p.fleet.nodes[p.fleet.order[p.rnd.IntN(3)]]
	config, err := p.otherConfig(n, n.Dir)
	if err != nil {
		return err
	}
	if err := p.expectStartFailure(config, "in use"); err != nil {
		return err
	}
	return p.awaitAcks(30)
}

// wrongDir starts a node on the directory of another, stopped node.
func (p *scenarioRun) wrongDir() error {
	n := p.randomOther(p.active)
	other := p.third(n)
	if err := p.stopNode(n); err != nil {
		return err
	}
	if err := p.stopNode(other); err != nil {
		return err
	}
	config, err := p.otherConfig(other, n.Dir)
	if err != nil {
		return err
	}
	if err := p.expectStartFailure(config, "belongs to node"); err != nil {
		return err
	}
	return errors.Join(p.up(n), p.up(other))
}

// otherConfig writes a copy of a node's configuration with another directory and other sockets.
func (p *scenarioRun) otherConfig(n *node, data string) (string, error) {
	text, err := os.ReadFile(n.ConfigFile)
	if err != nil {
		return "", err
	}
	other := harness.Node{Name: n.Name, ConfigFile: filepath.Join(p.dir, "other.yml")}
	if err := os.WriteFile(other.ConfigFile, text, 0o600); err != nil {
		return "", err
	}
	return other.ConfigFile, other.Configure(harness.Settings{
		"data": data, "client.socket": n.Socket + "-other", "admin.socket": n.AdminSocket() + "-other",
	})
}

// exhaustDescriptors lowers the active's descriptor limit and uses up the rest with idle
// connections. Existing clients and replication must keep working, and new clients must be able to
// connect once the idle ones close.
func (p *scenarioRun) exhaustDescriptors() error {
	n := p.active
	have, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.Process().PID()))
	if err != nil {
		return err
	}
	most := len(have) + 24
	if why := missingTool("prlimit"); why != "" {
		p.note("skipped the file descriptor test (P7): %s", why)
		return nil
	}
	set := func(soft int) error {
		return runTool("prlimit", "--pid", fmt.Sprint(n.Process().PID()), fmt.Sprintf("--nofile=%d:", soft))
	}
	before, err := softLimit(n.Process().PID())
	if err != nil {
		return err
	}
	if err := set(most); err != nil {
		return err
	}
	var conns []net.Conn
	for range 40 {
		c, err := net.DialTimeout("unix", n.Socket, time.Second)
		if err != nil {
			break
		}
		conns = append(conns, c)
	}
	err = p.awaitAcks(60)
	for _, c := range conns {
		_ = c.Close()
	}
	if err == nil {
		err = p.awaitWritable(n)
	}
	return errors.Join(err, set(before))
}

// panicInCommand makes a command panic on the active. Only that connection may close; the node must
// stay active and keep acking.
func (p *scenarioRun) panicInCommand() error {
	if p.o.Failpoints == "" {
		p.note("skipped the command panic test (P8): requires a repld built with -tags failpoints")
		return nil
	}
	n := p.randomOther(p.active)
	if err := p.stopNode(n); err != nil {
		return err
	}
	before := sizeOf(n.Log)
	p.env[n.Name] = []string{fmt.Sprintf("REPLD_FAILPOINTS=%s=panic:%d", failpoint.Command, 1+p.rnd.IntN(40))}
	err := p.up(n)
	p.env[n.Name] = nil
	if err != nil {
		return err
	}
	if err := p.makeActive(n); err != nil {
		return err
	}
	if err := p.awaitAcks(100); err != nil { // far more commands than the failpoint needs
		return err
	}
	if said := tailFrom(n.Log, before); !n.Alive() || !strings.Contains(said, "failpoint "+failpoint.Command+":") {
		return fmt.Errorf("the injected panic killed the process or was not triggered: %v: %s", n.Process().State(), proc.LastLine(n.Log))
	}
	return p.awaitWritable(n)
}

// softLimit is how many descriptors a process may have.
func softLimit(pid int) (int, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.SplitSeq(string(b), "\n") {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok && len(strings.Fields(rest)) > 0 {
			return strconv.Atoi(strings.Fields(rest)[0])
		}
	}
	return 0, errors.New("cannot find the open file limit in /proc")
}

// copyDir copies a directory of files.
func copyDir(from, to string) error {
	return filepath.WalkDir(from, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		switch {
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, rel), 0o700)
		case !d.Type().IsRegular():
			return nil // sockets
		}
		return copyFile(path, filepath.Join(to, rel))
	})
}
