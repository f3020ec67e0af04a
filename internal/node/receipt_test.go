package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"repld/internal/group"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
	"repld/wal"
)

// setWithReceipt writes a key and returns its receipt.
func (m *testNode) setWithReceipt(t *testing.T, key string) wal.Position {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	type outcome struct {
		lsn wal.LSN
		err error
	}
	done := make(chan outcome, 1)
	m.group.Seq.Submit(ctx, func(s backend.Sequence) error {
		return s.Record(time.Now(), func(x *kv.Txn) error { return x.Set([]byte(key), []byte(key), 0) })
	}, func(lsn wal.LSN, err error) { done <- outcome{lsn, err} })
	o := mustReceive(t, done, "the write's answer")
	if o.err != nil {
		t.Fatal(o.err)
	}
	p, err := group.NewBackend(m.group).Receipt(o.lsn)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// A receipt is in the history on every node that has the record, unknown where the log is too
// short, and absent from a diverged history. Here a promotion with data loss discards a record that
// only the old active had (R5, R9).
func TestReceiptOfHistories(t *testing.T) { bubble.Test(t, testReceiptOfHistories) }
func testReceiptOfHistories(t *testing.T) {
	c := newCluster(t, 0, nil, "a", "b", "c")
	c.start()
	c.promote("a")
	a, b := c.nodes["a"], c.nodes["b"]
	a.mustSet("before")
	kept := a.setWithReceipt(t, "kept")
	c.waitSettled("a")
	for _, n := range c.names {
		if v, why := c.nodes[n].inHistory(kept); v != backend.VerdictIn {
			t.Fatalf("%s: %s, %s", n, v, why)
		}
	}
	until(t, func() error { // b and c may not be connected yet
		r, err := admin.CheckReceipt.Run(t.Context(), b.api(), admin.ReceiptRequest{Receipt: kept.String()}, ignore)
		if err != nil || len(r.Nodes) != 3 {
			t.Fatalf("%+v, %v", r, err)
		}
		for _, n := range r.Nodes {
			if n.Verdict != string(backend.VerdictIn) {
				return fmt.Errorf("%+v", n)
			}
		}
		return nil
	})
	forged := kept
	forged.Hash++
	if v, why := b.inHistory(forged); v != backend.VerdictNotIn {
		t.Errorf("another hash: %s, %s", v, why)
	}
	if v, why := b.inHistory(wal.Position{Epoch: kept.Epoch, LSN: kept.LSN + 1000, Hash: 1}); v != backend.VerdictUnknown {
		t.Errorf("not come so far: %s, %s", v, why)
	}
	if _, err := admin.CheckReceipt.Run(t.Context(), b.api(), admin.ReceiptRequest{Receipt: "nonsense"}, ignore); err == nil {
		t.Error("nonsense was taken for a receipt")
	}

	// Only a has the next record, because k = 0 and a is isolated.
	c.network.partition()
	lost := a.setWithReceipt(t, "lost")
	c.stop("a")
	c.network.heal()
	until(t, func() error {
		_, err := b.promote(admin.PromoteRequest{AllowDataLoss: true})
		return err
	})
	b.mustSet("after", "and more")
	if v, why := b.inHistory(lost); v != backend.VerdictNotIn {
		t.Errorf("a record that was given up: %s, %s", v, why)
	}
	if v, why := b.inHistory(kept); v != backend.VerdictIn {
		t.Errorf("after the promotion: %s, %s", v, why)
	}
}
