package collection

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/test/support/testenv"
)

// streamModel is what a stream with one consumer group should hold.
type streamModel struct {
	entries map[StreamID]string
	pending map[StreamID]string // consumer name by entry
	last    StreamID
}

func ordered(m map[StreamID]string) []StreamID {
	return slices.SortedFunc(maps.Keys(m), StreamID.Compare)
}

func (m *streamModel) check(s *state, x *Stream, g *Group) {
	s.Helper()
	var ids []StreamID
	if err := x.Range(StreamID{}, LastStreamID, s.IntN(2) == 0, func(id StreamID, entry []byte) bool {
		ids = append(ids, id)
		DecodeEntry(entry, func(int) {}, func(t []byte) {
			if string(t) != m.entries[id] {
				s.Errorf("%v holds %.20q, want %.20q", id, t, m.entries[id])
			}
		})
		return true
	}); err != nil {
		s.Fatal(err)
	}
	slices.SortFunc(ids, StreamID.Compare)
	want := ordered(m.entries)
	if !slices.Equal(ids, want) || x.Len() != len(want) || len(want) > 0 && x.First != want[0] || x.Last != m.last {
		s.Fatalf("%d entries from %v, up to %v: %v, want %v up to %v", x.Len(), x.First, x.Last, ids, want, m.last)
	}
	pending := map[StreamID]string{}
	counts := map[string]int{}
	if err := g.EachPending(nil, StreamID{}, LastStreamID, func(p PendingEntry) bool {
		c, err := g.ConsumerByNumber(p.Consumer)
		if err != nil {
			s.Fatal(err)
		}
		pending[p.ID] = string(c.Name)
		counts[string(c.Name)]++
		return true
	}); err != nil {
		s.Fatal(err)
	}
	if !maps.Equal(pending, m.pending) || g.Pending != len(pending) {
		s.Fatalf("pending %d: %v, want %v", g.Pending, pending, m.pending)
	}
	if err := g.Consumers(func(c *Consumer) error {
		own := 0
		err := g.EachPending(c, StreamID{}, LastStreamID, func(PendingEntry) bool { own++; return true })
		if n := counts[string(c.Name)]; c.Pending != n || own != n {
			s.Errorf("%s has %d entries, and %d rows, want %d", c.Name, c.Pending, own, n)
		}
		return err
	}); err != nil {
		s.Fatal(err)
	}
}

// step makes one random change to the stream or its group.
func (m *streamModel) step(s *state, x *Stream, g *Group) error {
	ids := ordered(m.entries)
	given := ordered(m.pending)
	switch s.IntN(8) {
	case 0, 1, 2, 3:
		id, _ := m.last.Next()
		if s.IntN(3) == 0 {
			id = StreamID{m.last.Ms + 1 + s.Uint64N(3), s.Uint64N(4)}
		}
		m.last, m.entries[id] = id, string(s.word(400))
		if err := x.Add(id, [][]byte{[]byte(m.entries[id])}); err != nil {
			return err
		}
		name := fmt.Sprint("c", s.IntN(3))
		m.pending[id] = name
		return deliverTo(g, name, id)
	case 4:
		if len(ids) > 0 {
			id := ids[s.IntN(len(ids))]
			delete(m.entries, id)
			if ok, err := x.Delete(id); err != nil || !ok {
				return fmt.Errorf("deleting %v: %v %w", id, ok, err)
			}
		}
	case 5:
		keep := s.IntN(12)
		for _, id := range ids[:max(len(ids)-keep, 0)] {
			delete(m.entries, id)
		}
		_, err := x.TrimWhile(func(StreamID) bool { return x.Len() > keep }, func(StreamID) (bool, error) { return true, nil })
		return err
	case 6:
		for range min(len(given), 3) {
			id := given[s.IntN(len(given))]
			_, want := m.pending[id]
			delete(m.pending, id)
			if ok, err := g.Ack(id); err != nil || ok != want {
				return fmt.Errorf("confirming %v: %v %w", id, ok, err)
			}
		}
	case 7:
		name := fmt.Sprint("c", s.IntN(3))
		if s.IntN(3) > 0 && len(given) > 0 {
			id := given[s.IntN(len(given))]
			m.pending[id] = name
			return deliverTo(g, name, id)
		}
		maps.DeleteFunc(m.pending, func(_ StreamID, owner string) bool { return owner == name })
		if c, err := g.Consumer([]byte(name)); c != nil || err != nil {
			return g.RemoveConsumer(c)
		}
	}
	return nil
}

func deliverTo(g *Group, name string, id StreamID) error {
	c, err := g.Consumer([]byte(name))
	if c == nil && err == nil {
		c, err = g.NewConsumer([]byte(name), 1)
	}
	if err != nil {
		return err
	}
	return g.AssignPending(c, PendingEntry{ID: id, DeliveredAt: 5, Deliveries: 1})
}

// TestStream randomly changes a stream and its consumer group, and compares both with a model
// within a record, after it, and in a copy.
func TestStream(t *testing.T) {
	forEachSeed(t, testenv.Size[uint64](3, 12), func(s *state, _ int) {
		m := &streamModel{entries: map[StreamID]string{}, pending: map[StreamID]string{}}
		open := func(v kv.View, key []byte) (*Stream, *Group) {
			x := &Stream{}
			e, ok, err := v.Get(key)
			if err == nil {
				err = x.Open(v, key, kv.Entry{Type: e.Type, Value: slices.Clone(e.Value), Rows: e.Rows}, ok)
			}
			if err != nil {
				s.Fatal(err)
			}
			g, err := x.Group([]byte("g"))
			if err != nil {
				s.Fatal(err)
			}
			return x, g
		}
		s.write(func(t *kv.Txn) error {
			x, _ := open(t, key)
			if err := x.Create(); err != nil {
				return err
			}
			g, err := x.NewGroup([]byte("g"))
			if err != nil {
				return err
			}
			if err := g.Save(); err != nil {
				return err
			}
			return x.Save()
		})
		for range 150 {
			s.write(func(t *kv.Txn) error {
				x, g := open(t, key)
				for range 1 + s.IntN(4) {
					if err := m.step(s, x, g); err != nil {
						return err
					}
				}
				if err := g.Save(); err != nil {
					return err
				}
				err := x.Save()
				m.check(s, x, g)
				return err
			})
		}
		copied := []byte("copy")
		s.write(func(t *kv.Txn) error {
			e, _ := entry(s.T, t)
			id, err := t.NewID()
			if err != nil {
				return err
			}
			if err := CopyRows(t, t, copied, e.Rows, id, copied); err != nil {
				return err
			}
			if err := CopyGroups(t, t, copied, e.Rows, id); err != nil {
				return err
			}
			if err := t.PutCollection(copied, kv.TypeStream, layout.WithID(e.Value, id), 0); err != nil {
				return err
			}
			_, err = t.Delete(key)
			return err
		})
		s.apply()
		v := s.store.View(t0)
		x, g := open(v, copied)
		m.check(s, x, g)
		v.Close()
	})
}
