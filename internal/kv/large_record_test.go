package kv

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"
	"testing"

	"repld/internal/kv/layout"
	"repld/wal"
)

// orderedNames gives the keys of a database and the rows of a collection one interface.
type orderedNames struct {
	set    func(x *Txn, name, value []byte) error
	delete func(x *Txn, name []byte) error
	// scan calls fn from a name on, or before it in reverse, until fn returns false.
	scan func(x *Txn, at []byte, reverse bool, fn func(name, value []byte) bool) error
}

var orderedKinds = map[string]orderedNames{
	"keys": {
		set:    func(x *Txn, name, value []byte) error { return x.Set(name, value, 0) },
		delete: func(x *Txn, name []byte) error { _, err := x.Delete(name); return err },
		scan: func(x *Txn, at []byte, reverse bool, fn func(_, _ []byte) bool) error {
			o := RangeOptions{Lower: at}
			if reverse {
				o = RangeOptions{Upper: at, Reverse: true}
			}
			it, err := x.Iter(o)
			if err != nil {
				return err
			}
			for it.Next() && fn(it.Key(), it.Entry().Value) {
			}
			return it.Close()
		},
	},
	"rows": {
		set:    func(x *Txn, name, value []byte) error { return x.SetRow([]byte("k"), 1, name, value) },
		delete: func(x *Txn, name []byte) error { return x.DeleteRow([]byte("k"), 1, name) },
		scan: func(x *Txn, at []byte, reverse bool, fn func(_, _ []byte) bool) error {
			from, to := at, []byte{0xff}
			if reverse {
				from, to = nil, at
			}
			it := x.ScanRows(1, from, to, reverse)
			for it.Next() && fn(it.Name(), it.Value()) {
			}
			return it.Close()
		},
	},
}

// R27: a script that keeps deleting the element after a stuck one passes each deletion a few times.
func TestScansSkipTheDeletionsOfTheirRecord(t *testing.T) {
	const n = 2000
	for kind, names := range orderedKinds {
		for _, reverse := range []bool{false, true} {
			f := newUploadFixture(t)
			f.record(func(x *Txn) (err error) {
				for i := range n {
					err = names.set(x, memberName(i), nil)
				}
				return err
			})
			f.apply()
			start := map[bool][]byte{false: nil, true: {0xff}}[reverse]
			f.record(func(x *Txn) (err error) {
				cost := x.Measure(func() {
					for range n - 1 {
						var seen [][]byte
						err = names.scan(x, start, reverse, func(name, _ []byte) bool {
							seen = append(seen, bytes.Clone(name))
							return len(seen) < 2
						})
						err = cmp.Or(err, names.delete(x, seen[1]))
					}
				})
				if cost.Rows > 20*n {
					t.Errorf("%s, reverse %t: %d deletions read %d rows", kind, reverse, n, cost.Rows)
				}
				return err
			})
		}
	}
}

func allocatedBy(fn func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// R29: memoryPerByte relies on one copy for evaluating a record, and one for applying it.
func TestLargeRecordIsCopiedOnceInEachStep(t *testing.T) {
	const rows, size = 4000, 4000
	f := newUploadFixture(t)
	x, value := f.q.Begin(t0), make([]byte, size)
	evaluated := allocatedBy(func() {
		for i := range rows {
			_ = x.SetRow([]byte("k"), 1, fmt.Append([]byte{layout.NameElement}, i), value) // sticky
		}
		x.EffectParts()
	})
	records := []wal.Record{{LSN: 1, Kind: x.RecordKind(), Payload: x.Effects()}}
	frame, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Codec: wal.CodecS2}, records)
	if err != nil {
		t.Fatal(err)
	}
	applied := allocatedBy(func() { err = f.s.Apply([]*wal.Frame{frame}) })
	if err != nil || max(evaluated, applied) >= 2*rows*size {
		t.Errorf("%d bytes take %d to evaluate and %d to apply: %v", rows*size, evaluated, applied, err)
	}
}
