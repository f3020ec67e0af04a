package tables

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/internal/kv/nowait"
	"repld/wal"
)

// fixture is a database of tiny blocks and tables, and a Reader of it.
type fixture struct {
	*Reader
	t            *testing.T
	db           *pebble.DB
	lsn, flushed wal.LSN
	wantsRefresh atomic.Bool
	damaged      bool
}

func newFixture(t *testing.T, memory int64, filter pebble.FilterPolicy) *fixture {
	t.Cleanup(block.DeterministicReadBlockDurationForTesting()) // every read counts as slow
	files := nowait.Wrap(vfs.NewMem())
	p := &pebble.Options{
		FS:                    files,
		DisableWAL:            true,
		FormatMajorVersion:    pebble.FormatValueSeparation,
		MemTableSize:          256 << 10,
		LBaseMaxBytes:         16 << 10,
		DisableTableStats:     true, // they would read tables in the background
		L0CompactionThreshold: 12,
		L0StopWritesThreshold: 1000,
	}
	for i := range p.Levels {
		p.Levels[i] = pebble.LevelOptions{BlockSize: 256, IndexBlockSize: 128, FilterPolicy: filter}
		p.TargetFileSizes[i] = 4 << 10
	}
	p.BlockPropertyCollectors = append(p.BlockPropertyCollectors, NewCollectionsCollector)
	p.EnsureDefaults()
	f := &fixture{t: t}
	f.Reader = NewReader(Options{
		Files: files, Dir: "state", Pebble: p, MaxBytes: memory,
		WantRefresh: func() { f.wantsRefresh.Store(true) },
		OnDamage:    func(string, error) { f.damaged = true },
	})
	var err error
	f.db, err = pebble.Open("state", p)
	f.must(err)
	t.Cleanup(func() { f.must(f.db.Close()) })
	return f
}

func (f *fixture) must(err error) {
	if err != nil {
		f.t.Helper()
		f.t.Fatal(err)
	}
}

func (f *fixture) commit(write func(*pebble.Batch)) {
	b := f.db.NewBatch()
	write(b)
	f.lsn++
	defer f.BeginCommit(b.Repr()[layout.BatchHeader:], f.lsn)()
	f.must(b.Commit(pebble.NoSync))
}

func (f *fixture) flush() {
	f.must(f.db.Flush())
	f.flushed = f.lsn
}

func (f *fixture) refresh() {
	_, err := f.db.SSTables(pebble.WithProperties()) // opens them
	f.must(errors.Join(err, f.Refresh(f.t.Context(), f.db, f.flushed)))
}

// fill leaves the even rows below n in tables.
func (f *fixture) fill(n int) {
	f.commit(func(b *pebble.Batch) {
		for i := 0; i < n; i += 2 {
			f.must(b.Set(row(i), row(i), nil))
		}
	})
	f.flush()
	f.must(f.db.Compact(f.t.Context(), []byte{0}, []byte{0xff}, false))
	f.refresh()
}

// row returns names of which some are prefixes or direct successors of others.
func row(i int) []byte { return append(fmt.Appendf(nil, "k%d", i/2), make([]byte, i%2)...) }

// compare fails if the Reader contradicts Pebble.
func (f *fixture) compare(row []byte) Outcome {
	got, closer, outcome := f.Get(row)
	if outcome == Found {
		defer func() { f.must(closer.Close()) }()
	}
	want, wantCloser, err := f.db.Get(row)
	exists := !errors.Is(err, pebble.ErrNotFound)
	if exists {
		f.must(err)
		defer func() { f.must(wantCloser.Close()) }()
	}
	wrong := outcome != Unknown && (exists != (outcome == Found) || !bytes.Equal(got, want))
	if wrong || (exists && !f.MayExist(row)) {
		f.t.Fatalf("%q at %d: outcome %d with %q; Pebble has %q, %v", row, f.lsn, outcome, got, want, err)
	}
	return outcome
}

// R14: no order of writes, snapshots, flushes, compactions and refreshes gives a wrong answer.
func TestReaderAgreesWithPebble(t *testing.T) {
	const rows = 1500
	for seed, memory := range []int64{1 << 30, 5000, 0} {
		f, rng := newFixture(t, memory, FilterPolicy), rand.New(rand.NewPCG(1, uint64(seed)))
		write := func(b *pebble.Batch) {
			for range rng.IntN(40) {
				key := row(rng.IntN(rows))
				switch n := rng.IntN(100); {
				case n < 3:
					f.must(b.DeleteRange(key, append(bytes.Clone(key), '5'), nil))
				case n < 25:
					f.must(b.Delete(key, nil))
				default:
					f.must(b.Set(key, bytes.Repeat(fmt.Append(nil, rng.Int()), n%5), nil))
				}
			}
		}
		outcomes := map[Outcome]int{}
		snapshot := f.db.NewSnapshot() // keeps several versions of a row in one table
		for range 1000 {
			switch n := rng.IntN(100); {
			case n < 70:
				f.commit(write)
			case n < 78:
				f.flush()
			case n < 90:
				f.must(snapshot.Close())
				snapshot = f.db.NewSnapshot()
			default:
				f.refresh()
			}
			for range 20 {
				outcomes[f.compare(row(rng.IntN(rows)))]++
			}
		}
		f.must(snapshot.Close())
		if outcomes[Found] < 1000 || outcomes[Absent] < 300 {
			t.Errorf("with %d bytes, Pebble answered almost all reads: %v", memory, outcomes)
		}
	}
}

// A large batch can be flushed before Pebble shows it.
func TestCommitIsLeftToPebbleUntilItEnds(t *testing.T) {
	f := newFixture(t, 1<<30, FilterPolicy)
	b := f.db.NewBatch()
	f.must(b.Set(row(1), nil, nil))
	f.lsn++
	end := f.BeginCommit(b.Repr()[layout.BatchHeader:], f.lsn)
	f.must(b.Commit(pebble.NoSync))
	f.flush()
	f.refresh()
	during := f.compare(row(1))
	end()
	f.refresh()
	if after := f.compare(row(1)); during != Unknown || after != Found {
		t.Errorf("outcome %d during the commit, %d after it", during, after)
	}
}

// The last level of a state that 0.4.0 has written has no filters.
func TestMissingFilterIsBuiltOnDemand(t *testing.T) {
	const rows = 2000
	f := newFixture(t, 1<<30, pebble.NoFilterPolicy)
	f.fill(rows)
	searches := func() (n int) {
		for i := range rows {
			if f.compare(row(i)) == Absent {
				n++
			}
		}
		return n
	}
	before := searches()
	for f.wantsRefresh.Swap(false) {
		f.refresh()
	}
	if after := searches(); before < rows/3 || after > rows/20 {
		t.Errorf("%d searches for missing rows at first, %d later", before, after)
	}
}

// Whichever byte of a table is damaged, no row is absent or wrong.
func TestDamageHidesNoRow(t *testing.T) {
	const rows = 100
	f := newFixture(t, 1<<30, FilterPolicy)
	f.fill(rows)
	first := f.current.Load().spans.at(row(0))[0]
	file, err := f.o.Files.OpenReadWrite(first.path, "")
	f.must(err)
	info, err := file.Stat()
	f.must(err)
	flip := func(at int64) {
		var b [1]byte
		_, err := file.ReadAt(b[:], at)
		f.must(err)
		_, err = file.WriteAt([]byte{^b[0]}, at)
		f.must(err)
	}
	unknown := 0
	for at := int64(0); at < info.Size(); at += 3 {
		flip(at)
		f.damaged = false
		r := NewReader(f.o)
		f.must(r.Refresh(t.Context(), f.db, f.flushed))
		if uint64(at)-first.filterBlock.Offset < first.filterBlock.Length && !f.damaged {
			t.Fatalf("byte %d: the damaged filter was not reported", at)
		}
		for i := 0; i < rows; i += 10 {
			value, _, outcome := r.Get(row(i))
			if outcome == Unknown {
				unknown++
			} else if !bytes.Equal(value, row(i)) {
				t.Fatalf("byte %d, row %d: outcome %d with %q", at, i, outcome, value)
			}
		}
		flip(at)
	}
	if unknown == 0 {
		t.Error("no damage was noticed")
	}
}
