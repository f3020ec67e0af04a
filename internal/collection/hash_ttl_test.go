package collection

import (
	"maps"
	"slices"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/test/support/testenv"
)

// modelField is the expected value and expiry time of a field.
type modelField struct {
	value string
	at    int64 // 0 means no TTL
}

// ttlHashModel is the model of a hash with field TTLs: a map and a clock.
type ttlHashModel struct {
	*state
	fields map[string]modelField // includes expired fields until they are removed
}

func (m *ttlHashModel) liveFields() map[string]modelField {
	now := m.now.UnixMilli()
	living := maps.Clone(m.fields)
	maps.DeleteFunc(living, func(_ string, f modelField) bool { return f.at != 0 && f.at <= now })
	return living
}

// check compares every read method of the hash with the model.
func (m *ttlHashModel) check(v kv.View) {
	m.Helper()
	var h Hash
	e, ok := entry(m.T, v)
	if err := h.Open(v, key, e, ok); err != nil {
		m.Fatal(err)
	}
	want := m.liveFields()
	got, scanned := map[string]modelField{}, map[string]modelField{}
	if err := h.EachWithExpiry(func(f, v []byte, at int64) bool { got[string(f)] = modelField{string(v), at}; return true }); err != nil {
		m.Fatal(err)
	}
	for cursor := uint64(0); ; {
		next, err := h.Scan(cursor, 10, func(f, v []byte) { scanned[string(f)] = modelField{string(v), want[string(f)].at} })
		if err != nil {
			m.Fatal(err)
		}
		if cursor = next; next == 0 {
			break
		}
	}
	living := must[int](m.T)(h.LiveLen())
	if !maps.Equal(got, want) || !maps.Equal(scanned, want) || living != len(want) || h.Len() != len(m.fields) {
		m.Fatalf("%d fields, %d scanned, %d living, Len %d; want %d of %d", len(got), len(scanned), living, h.Len(), len(want), len(m.fields))
	}
}

// step changes a field as a command would.
func (m *ttlHashModel) step(h *Hash, words int) {
	f := m.word(words)
	was, living := m.liveFields()[string(f)]
	at := int64(0)
	if m.IntN(2) == 0 {
		at = m.now.Add(time.Duration(1+m.IntN(60)) * time.Second).UnixMilli()
	}
	switch n := m.IntN(10); {
	case n < 4:
		v := m.word(1000)
		if added := must[bool](m.T)(h.SetWithExpiry(f, v, at)); added == living {
			m.Fatalf("set %.20q: added %v", f, added)
		}
		m.fields[string(f)] = modelField{string(v), at}
	case n < 6 && living:
		if err := h.SetExpire(f, at); err != nil {
			m.Fatal(err)
		}
		m.fields[string(f)] = modelField{was.value, at}
	case n < 8:
		if removed := must[bool](m.T)(h.Delete(f)); removed != living {
			m.Fatalf("delete %.20q: %v", f, removed)
		}
		delete(m.fields, string(f))
	default:
		v, at, ok, err := h.GetWithExpiry(f)
		if err != nil || ok != living || string(v) != was.value || at != was.at {
			m.Fatalf("get %.20q: %.20q until %d, %v %v; want %+v", f, v, at, ok, err, was)
		}
	}
}

// removeExpired removes expired fields, as the active does periodically.
func (m *ttlHashModel) removeExpired(h *Hash, limit int) {
	living := m.liveFields()
	due := len(m.fields) - len(living)
	if n := must[int](m.T)(h.removeExpired(new(FieldCursor), limit)); n != min(due, limit) {
		m.Fatalf("%d fields removed, %d are due", n, due)
	}
	if due > limit { // it is unspecified which of them were removed
		now := h.now
		h.now = 0
		for f := range m.fields {
			if _, ok, err := h.Get([]byte(f)); err != nil {
				m.Fatal(err)
			} else if !ok {
				delete(m.fields, f)
			}
		}
		h.now = now
		return
	}
	m.fields = living
	times := slices.ContainsFunc(slices.Collect(maps.Values(living)), func(f modelField) bool { return f.at != 0 })
	if times != (h.Flags()&layout.FlagTimes != 0) {
		m.Fatalf("fields with times: %v, flags %x", times, h.Flags())
	}
}

func TestHashFieldTTLs(t *testing.T) {
	forEachSeed(t, testenv.Size[uint64](3, 12), func(s *state, words int) {
		m := &ttlHashModel{s, map[string]modelField{}}
		var h Hash
		change := func(fn func()) {
			s.write(func(x *kv.Txn) error {
				e, ok := entry(s.T, x)
				if err := h.Open(x, key, e, ok); err != nil {
					return err
				}
				fn()
				if err := h.Save(); err != nil {
					return err
				}
				m.check(x)
				return nil
			})
		}
		for range 400 {
			s.now = s.now.Add(time.Duration(s.IntN(1000)) * time.Millisecond)
			change(func() {
				for range 1 + s.IntN(4) {
					m.step(&h, words)
				}
			})
			if s.IntN(10) == 0 {
				change(func() { m.removeExpired(&h, 1+s.IntN(20)) })
			}
			if len(s.recs) == 0 {
				v := s.store.View(s.now)
				m.check(v)
				_ = v.Close()
			}
		}
		s.now = s.now.Add(time.Hour)
		change(func() { m.removeExpired(&h, 1000) })
	})
}
