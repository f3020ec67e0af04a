package node

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
	"repld/test/support/bubble"
	"repld/wal"
)

// A WATCH ends with the epoch. This node has not watched the other active's writes, so EXEC must
// fail once it is active again (R13).
func TestWatchEndsWithEpoch(t *testing.T) { bubble.Test(t, testWatchEndsWithEpoch) }
func testWatchEndsWithEpoch(t *testing.T) {
	c := startThreeNodes(t, nil)
	w := &backend.Watcher{}
	watched := make(chan error, 1)
	c.nodes["a"].group.Seq.Submit(t.Context(), func(s backend.Sequence) error {
		s.Watch(0, [][]byte{[]byte("lock")}, w) // which does not exist
		return nil
	}, func(_ wal.LSN, err error) { watched <- err })
	if err := mustReceive(t, watched, "the watch"); err != nil {
		t.Fatal(err)
	}
	c.nodes["a"].mustSet("another key")
	if w.Dirty() {
		t.Fatal("dirty without a reason")
	}
	c.promote("b")
	c.nodes["b"].mustSet("lock")
	c.waitSettled("b")
	c.promote("a")
	if !w.Dirty() {
		t.Fatal("the key came into being on b, and EXEC would go through on a")
	}
}

// While no standby acks, at most QueueBytes enter the log. Further writes are rejected and have no
// effect (R12, R13).
func TestUncommittedIsBounded(t *testing.T) { bubble.Test(t, testUncommittedIsBounded) }
func testUncommittedIsBounded(t *testing.T) {
	const limit, size = 256 << 10, 48 << 10
	c := newCluster(t, 1, func(_ string, o *Options) {
		o.Limits.QueueBytes, o.Limits.CommitTimeout, o.WAL.Codec = limit, 150*time.Millisecond, "none"
	}, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.stop("b")
	a := c.nodes["a"]
	before := a.logEnd().LSN
	value := strings.Repeat("v", size)
	var mu sync.Mutex
	var refused, unknown []string
	var all sync.WaitGroup
	for i := range 24 {
		all.Go(func() {
			key := fmt.Sprint("key ", i)
			err := a.set(key, value)
			var e *resp.Error
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, backend.ErrUnknown):
				unknown = append(unknown, key)
			case errors.As(err, &e) && e.Code == "NOREPLICAS":
				refused = append(refused, key)
			default:
				t.Errorf("a write that no node acks: %v", err)
			}
		})
	}
	all.Wait()
	until(t, func() error { // the writer may be behind
		if n := int(a.logEnd().LSN - before); n != len(unknown) {
			return fmt.Errorf("%d records are in the log, %d writes are unknown", n, len(unknown))
		}
		return nil
	})
	if n := len(unknown); n*size > limit+size || n*size < limit-size {
		t.Fatalf("%d records of %d bytes are in the log, limit %d; %d writes are refused", n, size, limit, len(refused))
	}
	c.start("b")
	c.waitSettled("a")
	a.mustSet("after") // the queue has capacity again
	for _, k := range unknown {
		if a.get(k) != value {
			t.Errorf("%s is in the log and not in the state", k)
		}
	}
	for _, k := range refused {
		if a.get(k) != "" {
			t.Errorf("%s was refused as not written, and is there", k)
		}
	}
}

// Only the active deletes expired keys. It does so with records that the standby applies.
func TestExpiry(t *testing.T) { bubble.Test(t, testExpiry) }
func testExpiry(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b")
	c.start()
	c.promote("a")
	a := c.nodes["a"]
	a.mustSet("stays")
	at := time.Now().Add(50 * time.Millisecond)
	for i := range 20 {
		key := fmt.Appendf(nil, "goes %d", i)
		if err := a.write(func(t *kv.Txn) error { return t.Set(key, key, at.UnixMilli()) }); err != nil {
			t.Fatal(err)
		}
	}
	keys := func(n string) int64 { return c.nodes[n].nodeStatus().Keys }
	until(t, func() error {
		if keys("a") != 1 || keys("b") != 1 {
			return fmt.Errorf("a has %d keys, b %d", keys("a"), keys("b"))
		}
		return nil
	})
	c.waitSettled("a")
	frames, err := c.nodes["b"].group.History.DescribeFrames(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	deleted := map[string]bool{}
	for _, f := range frames {
		for _, r := range f.Records {
			for _, e := range r.Effects {
				if strings.HasPrefix(e, `del "`) {
					deleted[e] = true
				}
			}
		}
	}
	if len(deleted) != 20 {
		t.Fatalf("the standby's log deletes %d keys, want 20: %v", len(deleted), deleted)
	}
	if v, err := a.compareDigests(t.Context()); err != nil || !v.OK {
		t.Fatalf("%+v, %v", v, err)
	}
}
