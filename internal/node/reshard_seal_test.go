package node

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
	"repld/wal"
)

func (c *cluster) releaseReshard(allowDataLoss bool) error {
	_, err := protocol.Local.Run(c.t.Context(), c.active().api(), protocol.LocalRequest{Release: true, AllowDataLoss: allowDataLoss}, nil)
	return err
}

func (c *cluster) awaitReshardAlarm(want string) {
	c.t.Helper()
	until(c.t, func() error {
		if got := c.active().alarm("reshard"); !strings.Contains(got, want) || want == "" && got != "" {
			return fmt.Errorf("the alarm is %q, want %q", got, want)
		}
		return nil
	})
}

func requireRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want a refusal with %q", err, want)
	}
}

// R28: a source that hears no decision stays sealed, also over a failover, until an operator allows
// data loss. No later message closes it again.
func TestSealNeedsProof(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSealNeedsProof)
}
func testSealNeedsProof(t *testing.T) {
	stall := stallAt(t, "coordinator/decide/before")
	p := startReshard(t, 0, 0, stall.tune)
	old := p.old[0]
	p.at(old).expect("SET k 1", "+OK")
	p.copy()
	p.cutOverUntil(stall)
	p.separateClusters()
	stall.end()
	old.awaitReshardAlarm("has heard no decision")

	first := old.active()
	restart := p.crash(first.o.Name, func() {})
	old.waitElected(first.epoch())
	for _, command := range []string{"SET k 2", "GET k"} {
		p.at(old).expect(command, "-TRYAGAIN this group is sealed")
	}
	if err := old.active().set("k", "3"); err == nil {
		t.Error("a sealed group has written an internal record")
	}
	requireRefusal(t, old.releaseReshard(false), "is sealed, and new may have accepted writes")
	requireNoError(t, old.releaseReshard(true))
	restart()
	p.new[0].awaitReshardAlarm("refuses the reshard")
	p.at(old).expect("INCR k", ":2")
	old.awaitReshardAlarm("")
}

// R28: each kind of promotion that can lose a seal leaves the source in doubt, until the
// coordinator confirms that it may serve.
func TestLossyPromotionHoldsSource(t *testing.T) {
	testenv.Long(t)
	for name, promote := range map[string]func(p *reshardPair, c *cluster) (restart func()){
		"max_loss": func(p *reshardPair, c *cluster) func() {
			first := c.active()
			restart := p.crash(first.o.Name, func() {})
			c.waitElected(first.epoch())
			return restart
		},
		"allow-data-loss": func(p *reshardPair, c *cluster) func() {
			first := c.active().o.Name
			restart := p.crash(first, func() {})
			until(p.t, func() error {
				_, err := c.nodes[c.others(first)[0]].promote(admin.PromoteRequest{AllowDataLoss: true})
				return err
			})
			return restart
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			p := startReshard(t, 0, 0, func(_ string, o *Options) {
				if o.Sync.K = 0; name == "max_loss" {
					o.Failover.MaxLossRecords = 1000
				}
			})
			old := p.old[0]
			p.copy()
			p.settle()
			p.separateClusters()
			restart := promote(p, old)
			p.at(old).expect("SET k 1", "-TRYAGAIN this group may have lost the seal")
			old.awaitReshardAlarm("may have lost the seal")
			requireRefusal(t, old.releaseReshard(false), "is in doubt")
			restart()
			old.awaitReshardAlarm("")
			p.at(old).expect("SET k 1", "+OK")
			p.cutOver()
			p.at(p.new[0]).expect("GET k", "1")
		})
	}
}

// lagged is the node that withLaggedSource makes a lagged standby.
const lagged = "old1c"

func withLaggedSource(name string, o *Options) {
	if name == lagged {
		o.Mode, o.ApplyDelay = settings.ModeLagged, time.Hour
	}
}

// rollBack promotes a lagged standby to an LSN. A restart leaves it only what is on its disk.
func (c *cluster) rollBack(lagged string, to wal.LSN) {
	c.t.Helper()
	c.stop(lagged)
	c.start(lagged)
	c.waitSettled(c.active().o.Name)
	// Otherwise the former active could be elected while the lagged standby replays its log.
	_, err := admin.PauseFailover.Run(c.t.Context(), c.active().api(), admin.PauseFailoverRequest{Reason: "rollback"}, nil)
	requireNoError(c.t, err)
	until(c.t, func() error {
		time.Sleep(100 * time.Millisecond)
		_, err := c.nodes[lagged].promote(admin.PromoteRequest{ToLSN: to, AcceptCut: true})
		return err
	})
}

// R28: a sealed source that has heard no decision is rolled back to before the reshard began.
func TestRollbackOfSealedSource(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRollbackOfSealedSource)
}
func testRollbackOfSealedSource(t *testing.T) {
	stall := stallAt(t, "coordinator/decide/before")
	p := startReshard(t, 0, 0, stall.tune, withLaggedSource)
	old := p.old[0]
	p.at(old).expect("SET k 1", "+OK")
	before := old.active().logEnd().LSN
	p.copy()
	p.cutOverUntil(stall)
	p.separateClusters()
	stall.end()
	old.rollBack(lagged, before)
	p.dial(lagged).expect("SET k 2", "-TRYAGAIN this group may have lost the seal")
	p.lan.heal()
	old.awaitReshardAlarm("")
	p.dial(lagged).expect("SET k 2", "-ERR this cluster has moved")
}

// A source that is rolled back into an aborted reshard serves again, also if another has begun.
func TestRollbackIntoAbortedReshard(t *testing.T) {
	testenv.Long(t)
	for name, again := range map[string]bool{"aborted": false, "started again": true} {
		bubble.Run(t, name, func(t *testing.T) {
			p := startReshard(t, 0, 0, withLaggedSource)
			old := p.old[0]
			p.copy()
			attached := old.active().logEnd().LSN
			if p.mustControl(protocol.ControlRequest{Do: protocol.DoAbort}); again {
				p.copy()
			}
			old.rollBack(lagged, attached)
			until(t, func() error {
				if reply := p.dial(lagged).do("SET k 1"); reply != "+OK" {
					return errors.New(reply)
				}
				return nil
			})
			p.copy()
			p.cutOver()
			p.at(p.new[0]).expect("GET k", "1")
		})
	}
}

// R28: after the cut-over, the old cluster is rolled back to before the reshard began. A node that
// has heard of the move stays closed. Another is closed again, and both clusters report that.
func TestRollbackOfMovedSource(t *testing.T) {
	testenv.Long(t)
	for name, heard := range map[string]bool{"with file": true, "without": false} {
		bubble.Run(t, name, func(t *testing.T) {
			p := startReshard(t, 0, 0, withLaggedSource)
			old := p.old[0]
			p.at(old).expect("SET k 1", "+OK")
			before := old.active().logEnd().LSN
			if !heard {
				p.separate([]string{lagged}, p.new[0].names)
			}
			p.copy()
			p.cutOver()
			time.Sleep(2 * time.Second) // moved is repeated meanwhile
			p.separateClusters()
			old.rollBack(lagged, before)
			if !heard {
				p.dial(lagged).expect("SET k 2", "+OK")
				p.lan.heal()
				old.awaitReshardAlarm("may have accepted writes that new lacks")
				p.new[0].awaitReshardAlarm("may have accepted writes that new lacks")
			}
			p.dial(lagged).expect("SET k 3", "-ERR this cluster has moved")
			if time.Sleep(time.Second); heard {
				old.awaitReshardAlarm("")
			}

			requireRefusal(t, old.releaseReshard(false), "is moved")
			requireNoError(t, old.releaseReshard(true))
			p.dial(lagged).expect("SET k 4", "+OK")
			p.lan.heal()
			p.new[0].awaitReshardAlarm("may accept writes as well")
			_, err := p.control(protocol.ControlRequest{Do: protocol.DoRetire, Force: true})
			requireRefusal(t, err, "stop one of them")
		})
	}
}

// A cluster that has moved on is rolled back to before it retired its own source. It must not close
// whichever cluster has that name and those addresses now.
func TestRollbackOfRetirement(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRollbackOfRetirement)
}
func testRollbackOfRetirement(t *testing.T) {
	const lagged = "new1c"
	var moves atomic.Int64
	p := startReshard(t, 0, 0, func(name string, o *Options) {
		if name == lagged {
			o.Mode, o.ApplyDelay = settings.ModeLagged, time.Hour
			o.ReshardStep = func(step string) {
				if step == "coordinator/send-moved/before" {
					moves.Add(1)
				}
			}
		}
	})
	p.copy()
	p.cutOver()
	opened := p.new[0].active().logEnd().LSN
	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire})
	next := p.next(0)
	next.copy()
	next.cutOver()
	time.Sleep(2 * time.Second) // moved is repeated meanwhile
	p.new[0].rollBack(lagged, opened)
	p.dial(lagged).expect("SET k 1", "-ERR this cluster has moved to the cluster next")
	if time.Sleep(2 * time.Second); moves.Load() != 0 {
		t.Error("the former coordinator closes its source again")
	}
}

// R28, R32: a seal stops writes and reads when it is appended, and not only when it is committed.
func TestUncommittedSealCloses(t *testing.T) { bubble.Test(t, testUncommittedSealCloses) }
func testUncommittedSealCloses(t *testing.T) {
	seal := stallAt(t, "source/seal/before")
	p := startReshard(t, 0, 0, seal.tune)
	p.copy()
	result := p.cutOverUntil(seal)
	active := p.old[0].active()
	before := active.logEnd()
	resume := p.lan.stall()
	seal.end()
	until(t, func() error {
		if active.logEnd() == before {
			return errors.New("the seal is not in the log")
		}
		return nil
	})
	if active.applied().LSN > before.LSN {
		t.Error("the seal was committed without a standby")
	}
	if frozen, gate := active.group.Seq.Frozen(), active.reshard.Gate(); !frozen || gate == nil {
		t.Errorf("the group is open after its seal: frozen %t, gate %v", frozen, gate)
	}
	resume()
	requireNoError(t, <-result)
}
