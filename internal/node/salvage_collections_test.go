package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/collection"
	"repld/internal/group"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// hset sets fields, each with its own name as the value.
func (m *testNode) hset(key string, fields ...string) {
	m.t.Helper()
	until(m.t, func() error {
		return m.write(func(t *kv.Txn) error {
			e, ok, err := t.Get([]byte(key))
			if err != nil {
				return err
			}
			var h collection.Hash
			if err := h.Open(t, []byte(key), e, ok); err != nil {
				return err
			}
			for _, f := range fields {
				if _, err := h.Set([]byte(f), []byte(f)); err != nil {
					return err
				}
			}
			return h.Save()
		})
	})
}

// xadd adds entries to a stream, with a consumer group that has read them all and confirmed none.
func (m *testNode) xadd(key string, from, n int) {
	m.t.Helper()
	until(m.t, func() error {
		return m.write(func(t *kv.Txn) error {
			e, ok, err := t.Get([]byte(key))
			if err != nil {
				return err
			}
			var s collection.Stream
			if err := s.Open(t, []byte(key), e, ok); err != nil {
				return err
			}
			if !ok {
				if err := s.Create(); err != nil {
					return err
				}
			}
			g, err := s.Group([]byte("workers"))
			if g == nil && err == nil {
				g, err = s.NewGroup([]byte("workers"))
			}
			if err != nil {
				return err
			}
			worker, err := g.Consumer([]byte("ann"))
			if worker == nil && err == nil {
				worker, err = g.NewConsumer([]byte("ann"), 1)
			}
			if err != nil {
				return err
			}
			for i := range n {
				id := collection.StreamID{Ms: uint64(from + i)}
				if err := s.Add(id, [][]byte{[]byte("n"), []byte(key)}); err != nil {
					return err
				}
				if err := g.AssignPending(worker, collection.PendingEntry{ID: id, Deliveries: 1}); err != nil {
					return err
				}
			}
			if err := g.Save(); err != nil {
				return err
			}
			return s.Save()
		})
	})
}

// setLargeValue stores a string that is split into chunks.
func (m *testNode) setLargeValue(key, value string) {
	m.t.Helper()
	u := kv.NewUpload([]byte(key), []byte(value))
	defer u.End()
	for u.Remaining() > 0 {
		until(m.t, func() error { return m.write(func(t *kv.Txn) error { return t.UploadNextPart(u) }) })
	}
	until(m.t, func() error {
		return m.write(func(t *kv.Txn) error { t.AttachUpload(u); return t.Set([]byte(key), u.Value(), 0) })
	})
}

// fields reads a hash from the applied state of a node.
func (m *testNode) fields(key string) (n int, has func(field string) bool) {
	m.t.Helper()
	v, err := group.NewBackend(m.group).View(time.Now())
	if err != nil {
		m.t.Fatal(err)
	}
	defer v.Close()
	e, ok, err := v.Get([]byte(key))
	if err != nil {
		m.t.Fatal(err)
	}
	var h collection.Hash
	if err := h.Open(v, []byte(key), e, ok); err != nil {
		m.t.Fatal(err)
	}
	all := map[string]bool{}
	if err := h.Each(func(f, v []byte) bool { all[string(f)] = string(f) == string(v); return true }); err != nil {
		m.t.Fatal(err)
	}
	return len(all), func(f string) bool { return all[f] }
}

func fieldNames(prefix string, n int) (fields []string) {
	for i := range n {
		fields = append(fields, fmt.Sprint(prefix, i))
	}
	return fields
}

// Salvage restores collection changes that a point-in-time promotion rolled back, both added
// elements and new collections. A key that has changed since is a conflict (R9).
func TestSalvageCollections(t *testing.T) { bubble.Test(t, testSalvageCollections) }
func testSalvageCollections(t *testing.T) {
	c := startThreeNodes(t, laggedC)
	a := c.nodes["a"]
	a.hset("large", fieldNames("f", 300)...) // large enough for separate rows
	a.hset("small", "one")
	a.mustPut(t, "user:1", "old")
	a.xadd("events", 1, 50)
	a.xadd("gone", 1, 2000)
	a.del(t, "user:1") // the mistake
	a.xadd("events", 100, 5)
	a.del(t, "gone") // deletes its rows and those of its consumer group
	a.hset("large", "late")
	a.hset("new", fieldNames("n", 200)...)
	a.hset("small", "two")
	a.hset("touched", fieldNames("t", 200)...)
	film := strings.Repeat("film ", kv.PartBytes/3)
	a.setLargeValue("film", film)
	c.waitSettled("a")

	n := c.nodes["c"]
	if _, err := n.promote(admin.PromoteRequest{Before: "DEL user:*", AcceptCut: true}); err != nil {
		t.Fatal(err)
	}
	if count, has := n.fields("large"); count != 300 || has("late") {
		t.Fatalf("large has %d fields after the cut", count)
	}
	n.hset("mine", fieldNames("m", 200)...) // reuses an id from the quarantined suffix
	n.hset("touched", "since")
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	if err != nil || len(saved) != 1 {
		t.Fatalf("set aside: %+v, %v", saved, err)
	}
	req := admin.SalvageRequest{Name: saved[0].Name, Except: "DEL user:*", Apply: true}
	if r := n.salvage(t, req); r.Apply != 5 || r.Conflicts != 2 {
		t.Fatalf("salvage %+v", r)
	}
	for key, want := range map[string]int{"large": 301, "new": 200, "small": 2, "mine": 200, "touched": 1} {
		if count, _ := n.fields(key); count != want {
			t.Errorf("%s has %d fields after the salvage, want %d", key, count, want)
		}
	}
	if got := n.get("film"); got != film {
		t.Errorf("film has %d bytes after the salvage, want %d", len(got), len(film))
	}
	if r := n.salvage(t, req); r.Apply != 0 || r.Same != 5 || r.Conflicts != 2 {
		t.Errorf("salvaged again: %+v", r)
	}
	c.waitSettled("c")
	until(t, func() error { // every node holds the same rows
		v, err := n.compareDigests(t.Context())
		if err == nil && !v.OK {
			err = fmt.Errorf("copies differ: %+v", v)
		}
		return err
	})
}
