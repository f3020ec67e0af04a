package emptyranges

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

const keys = 40

// store is a model of Pebble. Commits take several steps, and scans report late.
type store struct {
	*Cache
	live    [keys]bool
	pending func() // makes the commit in progress visible
}

type scan struct {
	View
	live [keys]bool
}

func key(i int) []byte { return []byte{byte(i)} }

// No view ever hides a live row, however commits and scans are interleaved.
func TestViewsHideNoRow(t *testing.T) {
	hidden := 0
	for seed := range uint64(300) {
		r, s := rand.New(rand.NewPCG(seed, 1)), store{Cache: New()}
		var scans []scan
		for range 400 {
			switch n := r.IntN(10); {
			case n < 3 && s.pending == nil:
				set, deleted := r.IntN(keys), r.Perm(keys)[:8]
				s.BeginCommit(slices.Values([][]byte{key(set)}))
				s.pending = func() {
					for _, i := range deleted {
						s.live[i] = false
					}
					s.live[set], s.pending = true, func() { s.pending = nil; s.EndCommit() }
				}
			case n < 5 && s.pending != nil:
				s.pending()
			case n < 8:
				scans = append(scans, scan{s.View(), s.live})
			case len(scans) > 0:
				at := r.IntN(len(scans))
				from := r.IntN(keys)
				to := from
				for to < keys && !scans[at].live[to] {
					to++
				}
				s.Observe(Range{key(from), key(to)}, scans[at].View)
				scans = slices.Delete(scans, at, at+1)
			}
			for i, live := range s.live {
				if !s.View().contains(key(i)) {
					continue
				}
				if hidden++; live {
					t.Fatalf("seed %d: key %d is live, and in an empty range", seed, i)
				}
			}
		}
	}
	if hidden == 0 {
		t.Error("no range was ever confirmed")
	}
}

// A range is confirmed although a commit overlaps every scan.
func TestConfirmedUnderWrites(t *testing.T) {
	c, r := New(), Range{key(1), key(30)}
	for range 2 {
		v := c.View()
		c.BeginCommit(slices.Values([][]byte{key(20)}))
		c.EndCommit()
		c.Observe(r, v)
	}
	first, _ := c.View().First(Range{key(0), key(keys)}, false)
	last, _ := c.View().First(Range{key(0), key(25)}, true)
	if !bytes.Equal(first.From, r.From) || !bytes.Equal(first.To, key(20)) || !bytes.Equal(last.From, []byte{20, 0}) || !bytes.Equal(last.To, r.To) {
		t.Errorf("confirmed %v and %v", first, last)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	c, long := New(), make([]byte, 10_000)
	for i := range 250 {
		c.Observe(Range{append(key(i), long...), append(key(i), 1)}, c.View())
		if v := c.View(); v.bytes > maxBytes {
			t.Fatalf("%d bytes", v.bytes)
		}
	}
}
