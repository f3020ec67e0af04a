package node

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"repld/internal/collection"
	"repld/internal/group"
	"repld/internal/kv"
	"repld/test/support/bubble"
)

// hsetWithExpiry sets fields that expire.
func (m *testNode) hsetWithExpiry(key string, at time.Time, fields ...string) {
	m.t.Helper()
	until(m.t, func() error {
		return m.write(func(t *kv.Txn) error {
			var h collection.Hash
			e, ok, err := t.Get([]byte(key))
			if err == nil {
				err = h.Open(t, []byte(key), e, ok)
			}
			for _, f := range fields {
				if err == nil {
					_, err = h.SetWithExpiry([]byte(f), []byte(f), at.UnixMilli())
				}
			}
			if err != nil {
				return err
			}
			return h.Save()
		})
	})
}

// fieldExpiries returns the expiry time of each field of a hash, and whether the key exists.
func (m *testNode) fieldExpiries(key string) (times map[string]int64, there bool) {
	m.t.Helper()
	v, err := group.NewBackend(m.group).View(time.Now())
	if err != nil {
		m.t.Fatal(err)
	}
	defer v.Close()
	if err := v.Pin(); err != nil { // expiry may delete fields between two reads
		m.t.Fatal(err)
	}
	var h collection.Hash
	times = map[string]int64{}
	e, there, err := v.Get([]byte(key))
	if err == nil {
		err = h.Open(v, []byte(key), e, there)
	}
	if err == nil {
		err = h.EachWithExpiry(func(f, _ []byte, at int64) bool { times[string(f)] = at; return true })
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return times, there
}

// Field TTLs survive restarts and promotions, including that of a lagged standby. The active
// deletes expired fields through the log, so all nodes have the same rows (R7).
func TestFieldsExpire(t *testing.T) { bubble.Test(t, testFieldsExpire) }
func testFieldsExpire(t *testing.T) {
	c := startThreeNodes(t, laggedC)
	a, later := c.nodes["a"], time.Now().Add(time.Hour)
	a.hset("large", fieldNames("for ever ", 100)...)
	a.hsetWithExpiry("large", later, fieldNames("later ", 300)...)
	a.hsetWithExpiry("small", later, "later")
	want := map[string]map[string]int64{}
	for _, key := range []string{"large", "small"} {
		want[key], _ = a.fieldExpiries(key)
	}
	a.hsetWithExpiry("large", time.Now().Add(10*time.Millisecond), fieldNames("soon ", 600)...)
	a.hsetWithExpiry("small", time.Now().Add(10*time.Millisecond), "soon")
	a.hsetWithExpiry("gone", time.Now().Add(10*time.Millisecond), fieldNames("soon ", 300)...)
	check := func(name string) {
		t.Helper()
		until(t, func() error {
			for key, want := range want {
				if got, _ := c.nodes[name].fieldExpiries(key); !maps.Equal(got, want) {
					return fmt.Errorf("%s: %q has %d fields with their times, want %d", name, key, len(got), len(want))
				}
			}
			if _, there := c.nodes[name].fieldExpiries("gone"); there {
				return fmt.Errorf("%s: a hash without a living field is there", name)
			}
			return nil
		})
	}
	check("a")
	check("b")

	c.stop("a")
	c.promote("b")
	check("b")
	c.start("a")
	c.waitSettled("b")
	check("a")
	if a, b := c.nodes["a"].localDigest(t), c.nodes["b"].localDigest(t); a != b {
		t.Errorf("a has %+v, b has %+v", a, b)
	}
	c.stop("b")
	c.promote("c")
	check("c")
}
