package node

import (
	"fmt"
	"testing"

	"repld/internal/kv"
	"repld/internal/testutil/bubble"
)

func (m *member) backlog(work kv.Work) (b kv.Backlog) {
	m.group.Seq.Inspect(func(q *kv.Sequencer) { b = q.Backlog(work) })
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
	if records := a.group.Log.End().LSN - before; records < 3 || records > 10 {
		t.Errorf("%d records", records)
	}
}
