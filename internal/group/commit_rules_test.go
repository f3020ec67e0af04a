package group

import (
	"context"
	"errors"
	"testing"

	"repld/failover"
	"repld/replicate"
	"repld/wal"
)

// These tests check single steps of a group that is open but not running, so only the test changes
// it.

var ours = wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1}

// startCommitRule installs a commit rule for an epoch that began at LSN 1, with the log durable up
// to the given LSN.
func startCommitRule(t *testing.T, g *builder, durable wal.LSN) {
	t.Helper()
	check(t, g.Fence.Grant(1, "a", ours))
	rule := replicate.NewCommitRule("a", ours, 0, 1)
	rule.Durable(durable)
	if !g.Commit.InstallRule(rule, 1, func() bool { return true }) {
		t.Fatal("not started")
	}
}

// R11: an ack from a standby that is not a data voter commits nothing, whatever its position.
func TestOnlyVotersCommit(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 1, nil)
	startCommitRule(t, g, 10)
	g.writer.onStandbyAck("b", replicate.Ack{Durable: 10, Sync: 1})
	if at := g.Commit.LSN(); at != 0 {
		t.Fatalf("a standby that does not count committed up to %d", at)
	}
	g.writer.onStandbyAck("c", replicate.Ack{Durable: 7, Sync: 1, Counts: true})
	if at := g.Commit.LSN(); at != 7 {
		t.Fatalf("committed %d, want 7", at)
	}
}

// R11: after a standby has lost its disk, its earlier acks commit nothing.
func TestLostDiskIsForgotten(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 1, nil)
	startCommitRule(t, g, 5)
	// This ack is ahead of our own sync.
	g.writer.onStandbyAck("b", replicate.Ack{Durable: 10, Sync: 1, Counts: true})
	g.writer.onAckRetracted("b", replicate.AckRetraction{Had: 10, Has: 0, Reason: "test"})
	g.writer.onDurable(wal.Position{LSN: 10})
	if at := g.Commit.LSN(); at != 5 {
		t.Fatalf("committed %d, 5 before b lost its disk", at)
	}
}

// R3: the older epoch stops committing as soon as a newer one is persisted, before any other node
// is notified.
func TestNothingCommitsUnderANewerEpoch(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 1, nil)
	startCommitRule(t, g, 10)
	g.epochs.onEpochAdvanced(2, "b")
	g.writer.onStandbyAck("c", replicate.Ack{Durable: 10, Sync: 1, Counts: true})
	g.writer.onDurable(wal.Position{LSN: 11})
	if at := g.Commit.LSN(); at != 0 {
		t.Fatalf("committed up to %d of epoch 1 after epoch 2 was known", at)
	}
}

// R7: a committed LSN learned before the log is truncated does not apply to the records that
// replace the tail.
func TestRewind(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 1, nil)
	g.Commit.AdvanceFromActive(10)
	if _, err := g.Store.Rewind(wal.Position{LSN: 4}); err != nil {
		t.Fatal(err)
	}
	if at := g.Commit.LSN(); at != 4 {
		t.Fatalf("committed %d after a rewind to 4", at)
	}
	g.Commit.AdvanceFromActive(6)
	if _, err := g.Store.Rewind(wal.Position{LSN: 8}); err != nil {
		t.Fatal(err)
	}
	if at := g.Commit.LSN(); at != 6 {
		t.Fatalf("a rewind to 8 committed %d, want 6 as before", at)
	}
}

// R5: an epoch opens only when its first record is committed. Local durability is not enough.
func TestEpochOpensWithItsFirstRecord(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 1, nil)
	check(t, g.Fence.Grant(1, "a", ours))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	started := make(chan error, 1)
	go func() {
		_, err := g.writer.start(ctx, wal.EpochStart{Epoch: 1, Holder: "a", Sync: ours})
		started <- err
	}()
	eventually(t, func() error {
		if g.Log.Durable().LSN == 0 {
			return errors.New("the epoch-start record is not durable")
		}
		return nil
	})
	select {
	case err := <-started:
		t.Fatalf("the epoch began (%v), no node has acked", err)
	default:
	}
	cancel()
	if err := <-started; err == nil {
		t.Fatal("the epoch began and no node has acked")
	}
}

// A node that accepts a higher epoch between its own grant and its epoch start commits nothing more
// and does not mark its log as complete (R3, R7, R11).
func TestStartOfAnOldEpoch(t *testing.T) {
	t.Parallel()
	set := func(version uint64, k int) wal.SyncSet {
		return wal.SyncSet{Version: version, Members: []string{"b", "c"}, K: k}
	}
	prepare := func(t *testing.T, k int) (*builder, func(ctx context.Context) error) {
		g := openStoppedGroup(t, k, nil)
		check(t, g.Fence.Grant(5, "a", set(1, k)))
		return g, func(ctx context.Context) error {
			_, err := g.writer.start(ctx, wal.EpochStart{Epoch: 5, Holder: "a", Sync: set(1, k)})
			return err
		}
	}
	t.Run("before", func(t *testing.T) {
		g, begin := prepare(t, 0)
		if err := g.Fence.Grant(6, "b", set(2, 0)); err != nil {
			t.Fatal(err)
		}
		if err := begin(t.Context()); !errors.Is(err, failover.ErrFenced) {
			t.Fatalf("start of epoch 5 under a promise to obey 6: %v", err)
		}
		if g.Commit.LSN() != 0 || g.Fence.Voter() || g.writer.serving.epoch() != 0 {
			t.Fatalf("committed %d, voter %t, serving epoch %d", g.Commit.LSN(), g.Fence.Voter(), g.writer.serving.epoch())
		}
	})
	t.Run("while its first record waits for acks", func(t *testing.T) {
		g, begin := prepare(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		started := make(chan error, 1)
		go func() { started <- begin(ctx) }()
		eventually(t, func() error {
			if g.Log.Durable().LSN != 1 {
				return errors.New("the epoch-start record is not durable")
			}
			return nil
		})
		if err := g.Fence.Grant(6, "b", set(2, 1)); err != nil {
			t.Fatal(err)
		}
		g.writer.onStandbyAck("c", replicate.Ack{Durable: 1, Sync: 1, Counts: true})
		if g.Commit.LSN() != 0 || g.writer.serving.epoch() != 0 {
			t.Fatalf("an ack after the promise committed up to %d; serving epoch %d", g.Commit.LSN(), g.writer.serving.epoch())
		}
		cancel()
		if err := <-started; err == nil {
			t.Fatal("epoch 5 was started after 6 was promised")
		}
	})
}
