package kv

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/crashmem"
	"repld/test/support/marked"
	"repld/test/support/testenv"
)

func erase(t *testing.T, s *Store) error {
	return s.Erase(t.Context(), EraseOptions{
		Room: 8 << 10, Patience: time.Second, RenewReaders: func(context.Context) error { return nil },
	})
}

// Keys and values are deleted between random flushes, compactions and snapshots. An erasure leaves
// none of them after a power failure, and changes no row.
func TestEraseLeavesNothingDeleted(t *testing.T) {
	for seed := range uint64(testenv.Size(12, 200)) {
		synctest.Test(t, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
			fs, c, random := crashmem.New(), &frameBuilder{t: t}, rand.New(rand.NewPCG(seed, 0))
			s := openTest(t, Options{FS: fs, Dir: "state", MemTableBytes: 64 << 10})
			each := func(change func(x *Txn, key []byte) error) {
				for part := range 4 {
					write(t, s, c, func(x *Txn) (err error) {
						for i := range 1 + 30*(seed%3) {
							err = errors.Join(err, change(x, fmt.Append(nil, part, i)))
						}
						return err
					})
					if random.IntN(2) == 0 {
						must(s.CompactAll(t.Context(), 1<<20, nil))
					}
				}
			}
			write(t, s, c, setKeys(1+1000*int(seed%2), 10))
			each(func(x *Txn, key []byte) error {
				return errors.Join(x.Set(key, []byte(marked.Marker), 0), x.Set(append(key, marked.Marker...), nil, 0))
			})
			reader, err := s.Snapshot()
			must(err)
			each(func(x *Txn, key []byte) error {
				_, err := x.Delete(append(key, marked.Marker...))
				return errors.Join(err, x.Set(key, nil, 0))
			})
			if seed%4 == 3 {
				write(t, s, c, (*Txn).Clear)
			}
			if err := erase(t, s); !errors.Is(err, ErrOldReader) {
				t.Errorf("beside a snapshot: %v", err)
			}
			must(errors.Join(s.CompactAll(t.Context(), 1<<20, nil), reader.Close()))
			inspect := func() (Digest, []string) {
				disk := fs.CrashClone(vfs.CrashCloneCfg{})
				files, err := marked.Files(disk, "state")
				must(err)
				d, _, err := DigestDir(t.Context(), disk, "state", 0)
				must(err)
				return d, files
			}
			want, before := inspect()
			must(erase(t, s))
			if got, after := inspect(); got != want || before == nil || after != nil {
				t.Errorf("seed %d: %v became %v; the marker was in %v, and is in %v", seed, want, got, before, after)
			}
		})
	}
}

func TestEraseWaitsForTheFilesOfAnIterator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c := openTest(t, Options{}), &frameBuilder{t: t}
		write(t, s, c, setKeys(10, 10))
		flushErr := s.Flush()
		it, err := engineOf(s).db.NewIter(nil)
		if err := errors.Join(flushErr, err); err != nil {
			t.Fatal(err)
		}
		write(t, s, c, (*Txn).Clear)
		if err := erase(t, s); !errors.Is(err, ErrOldReader) {
			t.Errorf("beside an iterator: %v", err)
		}
		if err := errors.Join(it.Close(), erase(t, s)); err != nil {
			t.Error(err)
		}
	})
}
