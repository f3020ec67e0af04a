//go:build e2e

package torture

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/torture/workload"
)

// TestDiskLoss checks R41 on the cluster that replctl init writes.
// Faults: D28 (SIGKILL and removal of the data directory, beside SIGTERM, SIGKILL or SIGSTOP)
func TestDiskLoss(t *testing.T) { runShort(t, "disk-loss", true) }

// The scenario can fail: a pair with a witness and --allow-one-copy acknowledges writes with one
// copy. Its standby does not take over, so the test forces that, as an operator would have to.
func TestDiskLossFindsLostWritesOfPair(t *testing.T) {
	t.Parallel()
	p := &scenarioRun{
		o: Options{Repld: cluster.Binary(t, "repld"), Pace: time.Millisecond}, dir: keptOnFailure(t), row: &Row{},
		rnd: rand.New(rand.NewPCG(1, 0)), log: slog.New(slog.DiscardHandler), ctx: t.Context(),
	}
	defer func() { cluster.Must(t, p.close(true)) }()
	r, err := startDiskLoss(p, append(harness.Hot("a", "b"), harness.Witness("w")))
	cluster.Must(t, err)

	var faultErr error
	err = r.runRound(func(load *workload.Load) error {
		faultErr = loseDiskAndForce(r, load)
		return faultErr
	})
	cluster.Must(t, faultErr)
	if err == nil || p.row.Lost == 0 {
		t.Fatalf("the round counts %d lost writes, and returns %v", p.row.Lost, err)
	}
	t.Logf("%d anomalies of lost writes among %d acknowledged writes: %.500v", p.row.Lost, p.row.Acked, err)
}

func loseDiskAndForce(r *diskLossRun, load *workload.Load) error {
	if _, err := r.destroyDuringAbsence(load, diskLoss{absence: standbyRestart}); err != nil {
		return err
	}
	survivor := r.cluster.Running()[0]
	if err := survivor.WaitReady(r.ctx); err != nil {
		return err
	}
	err := harness.UntilSlowly(r.ctx, recoveryLimit, func() error {
		_, err := survivor.Replctl(r.ctx, "promote", survivor.Name, "--sync", "0", "--allow-data-loss", "--yes")
		return err
	})
	if err != nil {
		return fmt.Errorf("forced promotion: %w", err)
	}
	return r.awaitClients(load)
}
