package kv

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"repld/internal/kv/layout"
)

// The write buffer returns the latest value of a row while its stage fills or drains. Rows that
// were never added, or are already drained, are unknown.
func TestWriteBuffer(t *testing.T) {
	type value struct {
		text    string
		present bool
	}
	rng := rand.New(rand.NewPCG(5, 6))
	g := newWriteBuffer(8 << 10)
	fills, drains := map[string]value{}, map[string]value{}
	turns := 0
	for range 50_000 {
		var p layout.Payload
		p.Reset(nil)
		next := map[string]value{}
		for range 1 + rng.IntN(5) {
			key := fmt.Appendf(nil, "%d", rng.IntN(300))
			if v := fmt.Sprint(rng.Uint64()); rng.IntN(4) == 0 {
				p.DeleteRow(keyRow(key))
				next[string(key)] = value{}
			} else {
				p.SetMeta(TypeString, keyRow(key), []byte(v), 0)
				next[string(key)] = value{v, true}
			}
		}
		ops := p.Buf
		if g.full(ops, p.N) {
			if len(drains) > 0 {
				g.finishDrain(g.mu.drains.buf)
			}
			if st := g.rotate(); int(st.after.n) > g.maxOps || len(st.buf) > g.maxBytes+layout.BatchHeader {
				t.Fatalf("a stage of %d operations, %d bytes", st.after.n, len(st.buf))
			}
			fills, drains = map[string]value{}, fills
			turns++
		}
		g.add(ops, &applyBatch{n: p.N})
		for k, v := range next {
			fills[k] = v
		}
		for range 3 {
			key := fmt.Sprint(rng.IntN(300))
			want, known := fills[key]
			if !known {
				want, known = drains[key]
			}
			got, present, ok := g.get(keyRow([]byte(key)), nil)
			if ok != known || present != want.present {
				t.Fatalf("%s: known %t, present %t, want %t, %+v", key, ok, present, known, want)
			}
			if present {
				if e, err := layout.DecodeMeta(got); err != nil || string(e.Value) != want.text {
					t.Fatalf("%s: %q, %v, want %q", key, e.Value, err, want.text)
				}
			}
		}
	}
	if turns < 100 {
		t.Errorf("turned over %d times: the test is of no use", turns)
	}
	if g.finishDrain(g.mu.drains.buf); !g.nonEmpty.Load() {
		t.Error("what fills counts as nothing")
	}
	g.rotate()
	if g.finishDrain(g.mu.drains.buf); g.nonEmpty.Load() {
		t.Error("nothing counts as something")
	}
}

// Range scans and snapshots see buffered writes, and a flush makes those writes survive a restart.
func TestDrainBuffer(t *testing.T) {
	s := openTest(t, Options{})
	c := &frameBuilder{t: t}
	write(t, s, c, setKeys(10, 10))
	if !s.buffer.nonEmpty.Load() {
		t.Fatal("nothing is staged")
	}
	v := s.View(t0)
	it, err := v.Iter(RangeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for it.Next() {
		n++
	}
	if err := it.Close(); err != nil || n != 10 {
		t.Errorf("%d keys by a range, %v", n, err)
	}
	if err := v.Close(); err != nil {
		t.Error(err)
	}
	write(t, s, c, setKeys(10, 10))
	sn, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if at := sn.Position(); at != s.Applied() {
		t.Errorf("snapshot at %s, applied %s", at, s.Applied())
	}
	if err := sn.Close(); err != nil {
		t.Error(err)
	}
	write(t, s, c, setKeys(20, 10))
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if at, err := s.DurablyApplied(); err != nil || at != s.Applied() {
		t.Errorf("durable %s, applied %s, %v", at, s.Applied(), err)
	}
}

func TestWriteBufferOverwritesResults(t *testing.T) {
	g, id := newWriteBuffer(8<<10), []byte("id")
	for _, step := range []struct {
		reply string
		ops   uint32
	}{{"a", 1}, {"b", 1}, {"longer", 2}, {"latest", 2}} {
		var p layout.Payload
		want := Result{ExpireAt: 1, Reply: []byte(step.reply)}
		p.SetResult(id, want)
		g.add(p.Buf, &applyBatch{n: p.N})
		got, _, _ := g.get(layout.ResultRow(id), nil)
		if n := g.mu.fills.after.n; n != step.ops || string(got) != string(layout.AppendResult(nil, want)) {
			t.Errorf("%+v: %d operations, and the value %q", step, n, got)
		}
	}
}
