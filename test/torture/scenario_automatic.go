package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/etcd"
	"repld/test/support/proc"
	"repld/wal"
)

func automaticScenario() scenario {
	return scenario{
		name: "automatic", share: 4, kills: true, faultIDs: []string{"P1", "P3"},
		about: "kill or freeze the active with automatic failover; reads must stay linearizable",
		run:   func(_ context.Context, p *scenarioRun) error { return p.runAutomatic(nil) },
	}
}

func automaticFileScenario() scenario {
	return scenario{
		name: "automatic-file", share: 2, kills: true, faultIDs: []string{"P1", "P3"},
		about: "like automatic, with the token in a shared directory",
		run: func(_ context.Context, p *scenarioRun) error {
			dir := filepath.Join(p.dir, "token")
			if err := os.Mkdir(dir, 0o700); err != nil {
				return err
			}
			return p.runAutomatic(harness.Settings{"token.store": "file", "token.path": dir, "token.shared": true})
		},
	}
}

func automaticEtcdScenario() scenario {
	return scenario{
		name: "automatic-etcd", share: 2, kills: true, faultIDs: []string{"P1", "P3"},
		skipReason: func(Options) string { return missingTool("etcd") },
		about:      "like automatic, with the token in etcd",
		run: func(_ context.Context, p *scenarioRun) error {
			url, err := p.startEtcd()
			if err != nil {
				return err
			}
			return p.runAutomatic(harness.Settings{"token.store": "etcd", "token.etcd.endpoints": []string{url}})
		},
	}
}

// startEtcd starts a single-member etcd cluster.
func (p *scenarioRun) startEtcd() (url string, err error) {
	member, err := etcd.Single(p.dir)
	if err != nil {
		return "", err
	}
	e, err := proc.Start(exec.Command("etcd", member.Args...), filepath.Join(p.dir, "etcd.log"))
	if err != nil {
		return "", err
	}
	p.addCleanup(func() error {
		defer e.Kill()
		return e.Check()
	})
	return member.URL, nil
}

// runAutomatic covers P1 and P3 with automatic failover and the given token store. Clients follow
// the active. The checks detect reads from a deposed active, which must hold a lease for them
// (R14), and two actives that commit at the same time (R2).
func (p *scenarioRun) runAutomatic(token harness.Settings) error {
	if err := p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, automatic: true, settings: token}); err != nil {
		return err
	}
	p.startMainLoad(true)
	stop := p.trackActive()
	defer stop()
	for p.nextRound() {
		if err := p.awaitAcks(50 + p.rnd.IntN(200)); err != nil {
			return err
		}
		old, epoch, err := p.findActive(0, nil)
		if err != nil {
			return err
		}
		frozen := p.rnd.IntN(2) == 0
		if frozen {
			p.row.Faults++
			err = old.Process().Freeze()
		} else {
			p.kill(old)
		}
		if err != nil {
			return err
		}
		began := time.Now()
		_, _, err = p.findActive(epoch, old)
		p.log.Info("failover", "from", old.Name, "to", p.active.Name, "frozen", frozen, "took", time.Since(began))
		if frozen {
			err = errors.Join(err, old.Process().Resume())
		} else {
			err = errors.Join(err, p.up(old))
		}
		if err == nil {
			err = p.awaitStable()
		}
		if err != nil {
			return err
		}
	}
	stop()
	if err := p.awaitStable(); err != nil {
		return err
	}
	return p.finalCheck()
}

// findActive waits until a node other than but is active in an epoch greater than above, and stores
// it in p.active.
func (p *scenarioRun) findActive(above wal.Epoch, but *node) (found *node, epoch wal.Epoch, err error) {
	err = p.until(90*time.Second, "a node is active", func() error {
		found = nil
		said := ""
		for _, name := range p.fleet.order {
			n := p.fleet.nodes[name]
			if n == but || !n.Alive() {
				continue
			}
			ctx, cancel := context.WithTimeout(p.ctx, time.Second)
			s, err := n.Status(ctx)
			cancel()
			if err != nil {
				said += fmt.Sprintf("; %s: %v", name, err)
				continue
			}
			said += fmt.Sprintf("; %s is %s in epoch %d", name, s.Role, s.Epoch)
			if s.Role == admin.RoleActive && s.Epoch > max(above, epoch) {
				found, epoch = n, s.Epoch
			}
		}
		if found == nil {
			epoch = 0
			return fmt.Errorf("no node is active in an epoch above %d%s", above, said)
		}
		return nil
	})
	if err == nil {
		p.active = found
	}
	return found, epoch, err
}

// awaitStable waits until all nodes follow the current active, which may change again on a busy
// machine.
func (p *scenarioRun) awaitStable() error {
	for tries := 0; ; tries++ {
		if _, _, err := p.findActive(0, nil); err != nil {
			return err
		}
		if err := p.awaitCaughtUp(); err == nil || !errors.Is(err, errDeposed) || tries == 5 {
			return err
		}
	}
}

// trackActive redirects the clients to each new active until stop is called.
func (p *scenarioRun) trackActive() (stop func()) {
	ctx, cancel := context.WithCancel(p.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		at := p.load.target.Load()
		var epoch wal.Epoch
		for ctx.Err() == nil {
			for _, name := range p.fleet.order {
				n := p.fleet.nodes[name]
				short, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
				s, err := n.Status(short)
				cancel()
				if err == nil && s.Role == admin.RoleActive && s.Epoch > epoch {
					epoch = s.Epoch
					if n != at {
						at = n
						p.load.move(n)
					}
				}
			}
			select {
			case <-ctx.Done():
			case <-time.After(30 * time.Millisecond):
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
