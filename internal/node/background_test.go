package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/test/support/bubble"
)

func (m *testNode) backlog(work kv.Work) (b kv.Backlog) {
	m.group.Seq.Inspect(func(q *kv.Evaluator) { b = q.Backlog(work) })
	return b
}

// R27: garbage is swept in records of many collections.
func TestGarbageIsSweptInBatches(t *testing.T) { bubble.Test(t, testGarbageIsSweptInBatches) }
func testGarbageIsSweptInBatches(t *testing.T) {
	const hashes = 2000
	a := startThreeNodes(t, nil).nodes["a"]
	client := a.inlineClient()
	client.require("$-1", `EVAL "for i = 1, %d do redis.call('HSET', i, 'f', string.rep('v', 2000), 'g', 1) end" 0`, hashes)
	before := a.group.Log.End().LSN
	client.require("$-1", `EVAL "for i = 1, %d do redis.call('DEL', i) end" 0`, hashes)
	until(t, func() error {
		if b := a.backlog(kv.WorkGarbage); b.Pending {
			return fmt.Errorf("backlog %+v", b)
		}
		return nil
	})
	if records := a.group.Log.End().LSN - before; records < 3 || records > 20 {
		t.Errorf("%d records", records)
	}
}

// While a job has asked for a delay, each write of a client waits for it, and reads do not.
func TestClientDelay(t *testing.T) { bubble.Test(t, testClientDelay) }
func testClientDelay(t *testing.T) {
	const delay = 50 * time.Millisecond
	a := startThreeNodes(t, nil).nodes["a"]
	client := a.inlineClient()
	for command, delayed := range map[string]bool{"SET k v": true, "EXISTS k": false} {
		// The scheduler resets the delay at its next tick, and the clock is simulated.
		until(t, func() error {
			a.group.Seq.DelayClients(delay)
			began := time.Now()
			client.do("%s", command)
			if took := time.Since(began); took >= delay != delayed {
				return fmt.Errorf("%s took %v", command, took)
			}
			return nil
		})
	}
}

// An item that cannot be removed is set aside, and the items around it are removed.
func TestRemovalSkipsFailingItem(t *testing.T) { bubble.Test(t, testRemovalSkipsFailingItem) }
func testRemovalSkipsFailingItem(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	client := a.inlineClient()
	for _, key := range []string{"a", "broken", "c"} {
		client.require("+OK", "SET %s v EXAT 9000000000", key)
	}
	removal := writes.Removal[[]byte]{Work: kv.WorkKeys, Find: (*kv.Evaluator).ExpiredKeyRows}
	removal.Remove = func(x *kv.Txn, row []byte, _ int) (int, error) {
		if _, key := x.KeyOf(row); string(key) == "broken" {
			return 0, kv.ErrCorrupt
		}
		_, err := x.DeleteExpired(row)
		return 1, err
	}
	later := time.Unix(9000000001, 0)
	if _, err := removal.Run(t.Context(), a.group.Seq, later, 10); !errors.As(err, new(*writes.SkippedError)) {
		t.Fatal(err)
	}
	if removed, err := removal.Run(t.Context(), a.group.Seq, later, 10); removed.Total != 2 || err != nil {
		t.Fatal(removed, err)
	}
	client.require("broken", "RANDOMKEY")
}
