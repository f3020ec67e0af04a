package collection

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/test/golden/oldrows"
	"repld/test/support/testenv"
	"repld/wal"
)

// state is an in-memory store with its sequencer.
type state struct {
	*testing.T
	*rand.Rand
	fs    vfs.FS
	store *kv.Store
	seq   *kv.Evaluator
	end   wal.Position
	recs  []wal.Record
	now   time.Time
}

var t0 = time.UnixMilli(1_800_000_000_000)

func newState(t *testing.T, seed uint64) *state { return newStateWith(t, seed, kv.Options{}) }

func newStateWith(t *testing.T, seed uint64, o kv.Options) *state {
	s := &state{T: t, Rand: rand.New(rand.NewPCG(seed, 3)), fs: vfs.NewMem(), now: t0}
	o.FS, o.Dir, o.CacheBytes, o.MemTableBytes = s.fs, "state", 4<<20, 1<<20
	var err error
	if s.store, err = kv.Open(o); err != nil {
		t.Fatal(err)
	}
	s.seq = s.store.NewEvaluator()
	return s
}

// newOldState returns a state that has a frame of package oldrows.
func newOldState(t *testing.T, seed uint64, name string) *state {
	s, f := newState(t, seed), oldrows.Frame(t, name)
	if err := s.store.Apply([]*wal.Frame{f}); err != nil {
		t.Fatal(err)
	}
	s.seq, s.end = s.store.NewEvaluator(), f.End()
	return s
}

// write evaluates fn as one record. Some records stay in flight for a while.
func (s *state) write(fn func(x *kv.Txn) error) {
	s.Helper()
	x := s.seq.Begin(s.now)
	if err := fn(x); err != nil {
		s.Fatal(err)
	}
	if effects := x.Effects(); effects != nil {
		lsn := s.end.LSN + wal.LSN(len(s.recs)) + 1
		s.recs = append(s.recs, wal.Record{LSN: lsn, Kind: x.RecordKind(), Payload: bytes.Clone(effects)})
		x.Commit(lsn)
	}
	x.Abort()
	if s.IntN(8) == 0 {
		s.apply()
	}
}

func (s *state) apply() {
	if len(s.recs) == 0 {
		return
	}
	f, err := wal.EncodeFrame(s.end, wal.FrameOptions{Epoch: 1, Time: t0}, s.recs)
	if err == nil {
		err = s.store.Apply([]*wal.Frame{f})
	}
	if err != nil {
		s.Fatal(err)
	}
	s.end, s.recs = f.End(), nil
	s.seq.MarkApplied(s.end.LSN)
}

// finish checks that no orphaned rows remain.
func (s *state) finish() {
	s.Helper()
	for range 4 {
		s.apply()
		ids, err := s.seq.GarbageIDs(t0, 100)
		if err != nil {
			s.Fatal(err)
		}
		s.write(func(x *kv.Txn) error {
			for _, id := range ids {
				if _, err := x.SweepGarbage(id); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if rep, err := s.verify(); err != nil {
		s.Fatalf("verify: %+v %v", rep, err)
	}
}

// verify closes the state, and checks its files.
func (s *state) verify() (kv.VerifyReport, error) {
	s.Helper()
	s.apply()
	if err := s.store.Flush(); err != nil {
		s.Fatal(err)
	}
	if err := s.store.Close(); err != nil {
		s.Fatal(err)
	}
	return kv.VerifyDir(context.Background(), s.fs, "state", nil)
}

// word returns a random string. Most are short, but some are long enough to unpack a collection.
func (s *state) word(n int) []byte {
	w := fmt.Sprint("w", s.IntN(n))
	if s.IntN(40) == 0 {
		w += strings.Repeat("x", s.IntN(2000))
	}
	return []byte(w)
}

// forEachSeed runs fn for several seeds. The number of distinct words determines how large the
// collections grow.
func forEachSeed(t *testing.T, seeds uint64, fn func(s *state, words int)) {
	for seed := range seeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			s := newState(t, seed)
			fn(s, []int{6, 30, 400}[seed%3])
			s.finish()
		})
	}
}

var key = []byte("key")

// entry returns the entry of the test key, from the applied state or within a record.
func entry(t *testing.T, v kv.View) (kv.Entry, bool) {
	t.Helper()
	e, ok, err := v.Get(key)
	if err != nil {
		t.Fatal(err)
	}
	e.Value = bytes.Clone(e.Value)
	return e, ok
}

func must[T any](t *testing.T) func(v T, err error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func TestHash(t *testing.T) {
	forEachSeed(t, testenv.Size[uint64](3, 12), func(s *state, words int) {
		model := map[string]string{}
		check := func(v kv.View, what string) {
			s.Helper()
			var h Hash
			e, ok := entry(s.T, v)
			if err := h.Open(v, key, e, ok); err != nil {
				s.Fatal(err)
			}
			got := map[string]string{}
			if err := h.Each(func(f, v []byte) bool { got[string(f)] = string(v); return true }); err != nil {
				s.Fatal(err)
			}
			scanned := map[string]string{}
			for cursor := uint64(0); ; {
				next, err := h.Scan(cursor, 10, func(f, v []byte) { scanned[string(f)] = string(v) })
				if err != nil {
					s.Fatal(err)
				}
				if cursor = next; next == 0 {
					break
				}
			}
			if !maps.Equal(got, model) || !maps.Equal(scanned, model) || h.Len() != len(model) {
				s.Fatalf("%s: %d fields, %d scanned, Len %d, want %d", what, len(got), len(scanned), h.Len(), len(model))
			}
		}
		var h Hash
		for i := range 1500 {
			s.write(func(x *kv.Txn) error {
				e, ok := entry(s.T, x)
				if err := h.Open(x, key, e, ok); err != nil {
					return err
				}
				for range 1 + s.IntN(4) {
					f := s.word(words)
					want, there := model[string(f)]
					switch n := s.IntN(10); {
					case n < 4 && i/200%2 == 0 || n < 2:
						v := s.word(1000)
						if added := must[bool](s.T)(h.Set(f, v)); added == there {
							s.Fatalf("set %q: added %v", f, added)
						}
						model[string(f)] = string(v)
					case n < 8:
						if removed := must[bool](s.T)(h.Delete(f)); removed != there {
							s.Fatalf("delete %q: %v", f, removed)
						}
						delete(model, string(f))
					default:
						v, ok, err := h.Get(f)
						if err != nil || ok != there || string(v) != want {
							s.Fatalf("get %q: %q %v %v, want %q", f, v, ok, err, want)
						}
					}
				}
				if err := h.Save(); err != nil {
					return err
				}
				if i%10 == 0 {
					check(x, "txn")
				}
				return nil
			})
			if len(s.recs) == 0 {
				v := s.store.View(t0)
				check(v, "view")
				_ = v.Close()
			}
		}
	})
}

func TestSet(t *testing.T) {
	forEachSeed(t, testenv.Size[uint64](3, 12), func(s *state, words int) {
		model := map[string]bool{}
		var set Set
		for i := range 1500 {
			s.write(func(x *kv.Txn) error {
				e, ok := entry(s.T, x)
				if err := set.Open(x, key, e, ok); err != nil {
					return err
				}
				for range 1 + s.IntN(4) {
					m := s.word(words)
					switch n := s.IntN(10); {
					case n < 5 && i/200%2 == 0 || n < 3:
						if added := must[bool](s.T)(set.Add(m)); added == model[string(m)] {
							s.Fatalf("add %q: %v", m, added)
						}
						model[string(m)] = true
					case n == 9 && len(model) > 0:
						m = must[[]byte](s.T)(set.Random(s.Rand))
						fallthrough
					default:
						if removed := must[bool](s.T)(set.Remove(m)); removed != model[string(m)] {
							s.Fatalf("remove %q: %v", m, removed)
						}
						delete(model, string(m))
					}
				}
				got := map[string]bool{}
				if err := set.Each(func(m []byte) bool { got[string(m)] = true; return true }); err != nil {
					return err
				}
				if !maps.Equal(got, model) || set.Len() != len(model) {
					s.Fatalf("%d members, Len %d, want %d", len(got), set.Len(), len(model))
				}
				return set.Save()
			})
		}
	})
}

func TestList(t *testing.T) {
	forEachSeed(t, testenv.Size[uint64](3, 12), func(s *state, words int) {
		var model []string
		var l List
		for i := range 1500 {
			s.write(func(x *kv.Txn) error {
				e, ok := entry(s.T, x)
				if err := l.Open(x, key, e, ok); err != nil {
					return err
				}
				for range 1 + s.IntN(4) {
					w := s.word(1000)
					left, grow := s.IntN(2) == 0, i/200%2 == 0
					switch n := s.IntN(20); {
					case len(model) == 0 || n < 12 && grow || n < 6:
						if err := l.Push(w, left); err != nil {
							return err
						}
						if left {
							model = slices.Insert(model, 0, string(w))
						} else {
							model = append(model, string(w))
						}
					case n < 15:
						got, want := must[[]byte](s.T)(l.Pop(left, nil)), model[len(model)-1]
						if left {
							want = model[0]
							model = model[1:]
						} else {
							model = model[:len(model)-1]
						}
						if string(got) != want {
							s.Fatalf("pop: %.20q, want %.20q", got, want)
						}
					case n == 15:
						from := s.IntN(len(model))
						to := min(from+words, len(model)-1)
						if err := l.Trim(from, to); err != nil {
							return err
						}
						model = slices.Clone(model[from : to+1])
					default:
						at := s.IntN(len(model))
						if n == 16 {
							at = min(at, 3) // insert repeatedly at the same point
						}
						var place ListPos
						if err := l.Each(at, left, func(p ListPos, e []byte) bool {
							place = p.Clone()
							if string(e) != model[at] {
								s.Fatalf("element %d: %.20q, want %.20q", at, e, model[at])
							}
							return false
						}); err != nil {
							return err
						}
						switch n {
						case 17:
							if err := l.Remove([]ListPos{place}); err != nil {
								return err
							}
							model = slices.Delete(model, at, at+1)
						case 18:
							if err := l.Replace(place, w); err != nil {
								return err
							}
							model[at] = string(w)
						default:
							if err := l.Insert(place, w, left); err != nil {
								return err
							}
							if !left {
								at++
							}
							model = slices.Insert(model, at, string(w))
						}
					}
				}
				var got []string
				if err := l.Each(0, false, func(_ ListPos, e []byte) bool { got = append(got, string(e)); return true }); err != nil {
					return err
				}
				if !slices.Equal(got, model) || l.Len() != len(model) {
					s.Fatalf("step %d: %d elements, Len %d, want %d", i, len(got), l.Len(), len(model))
				}
				if len(model) > 0 {
					at := s.IntN(len(model))
					if e := must[[]byte](s.T)(l.Index(at, nil)); string(e) != model[at] {
						s.Fatalf("index %d: %.20q", at, e)
					}
				}
				return l.Save()
			})
		}
	})
}

// There is always a name between two others, and it never ends in a zero byte.
func TestNameBetween(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	place := func(pos byte) []byte { return []byte{layout.NameElement, 0x80, 0, 0, 0, 0, 0, 0, pos} }
	for range 200 {
		low, high := place(1), place(2)
		for range 300 {
			m := rowNameBetween(low, high)
			if bytes.Compare(low, m) >= 0 || bytes.Compare(m, high) >= 0 || m[len(m)-1] == 0 {
				t.Fatalf("between %x and %x: %x", low, high, m)
			}
			if rng.IntN(2) == 0 {
				low = m
			} else {
				high = m
			}
		}
	}
}

func TestZSet(t *testing.T) {
	forEachSeed(t, testenv.Size[uint64](3, 12), func(s *state, words int) {
		model := map[string]float64{}
		var z ZSet
		sorted := func() []string {
			members := slices.Collect(maps.Keys(model))
			slices.SortFunc(members, func(a, b string) int { return cmp.Or(cmp.Compare(model[a], model[b]), strings.Compare(a, b)) })
			return members
		}
		for i := range 1500 {
			s.write(func(x *kv.Txn) error {
				e, ok := entry(s.T, x)
				if err := z.Open(x, key, e, ok); err != nil {
					return err
				}
				for range 1 + s.IntN(4) {
					m := s.word(words)
					want, there := model[string(m)]
					score, ok, err := z.Score(m)
					if err != nil || ok != there || score != want {
						s.Fatalf("score of %q: %v %v %v, want %v", m, score, ok, err, want)
					}
					switch n := s.IntN(10); {
					case n < 6 && i/200%2 == 0 || n < 3:
						score := float64(s.IntN(20) - 10)
						if s.IntN(4) == 0 {
							score = s.NormFloat64() * 1e6
						}
						if err := z.Set(ScoredMember{m, score}, want, there); err != nil {
							return err
						}
						model[string(m)] = score
					case n < 8 && there:
						if err := z.Remove(ScoredMember{m, want}); err != nil {
							return err
						}
						delete(model, string(m))
					case len(model) > 0:
						low := s.IntN(2) == 0
						var cut []ScoredMember
						if err := z.EachFromRank(0, !low, func(e ScoredMember) bool {
							cut = append(cut, ScoredMember{bytes.Clone(e.Member), e.Score})
							return len(cut) < 3
						}); err != nil {
							return err
						}
						if !low {
							slices.Reverse(cut)
						}
						if err := z.RemoveConsecutive(cut, low, !low); err != nil {
							return err
						}
						for _, e := range cut {
							delete(model, string(e.Member))
						}
					}
				}
				want := sorted()
				var got []string
				if err := z.All(func(e ScoredMember) bool {
					if e.Score != model[string(e.Member)] {
						s.Fatalf("%q has %v, want %v", e.Member, e.Score, model[string(e.Member)])
					}
					got = append(got, string(e.Member))
					return true
				}); err != nil {
					return err
				}
				if !slices.Equal(got, want) || z.Len() != len(want) {
					s.Fatalf("step %d: %d members, Len %d, want %d", i, len(got), z.Len(), len(want))
				}
				if len(want) > 0 {
					at := s.IntN(len(want))
					if rank := must[int](s.T)(z.Rank(ScoredMember{[]byte(want[at]), model[want[at]]}, false)); rank != at {
						s.Fatalf("rank %d, want %d", rank, at)
					}
				}
				return z.Save()
			})
		}
	})
}
