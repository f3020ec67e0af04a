//go:build ignore

// Wrote the frames, when it was run in a checkout of commit 0925cbc1. An evaluator of that commit
// writes the lowest state version that it can.

package main

import (
	"bytes"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/wal"
)

var now = time.UnixMilli(1_800_000_000_000)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// write stores the records that fill passes to record.
func write(name string, fill func(record func(func(*kv.Txn) error))) {
	s, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state"})
	must(err)
	q := s.NewEvaluator()
	var records []wal.Record
	fill(func(fn func(*kv.Txn) error) {
		t := q.Begin(now)
		must(fn(t))
		effects := t.Effects()
		records = append(records, wal.Record{Kind: t.RecordKind(), Payload: effects})
		t.Commit(wal.LSN(len(records)))
	})
	o := wal.FrameOptions{Epoch: 1, Codec: wal.CodecZstd, Time: now}
	f, err := wal.EncodeFrame(wal.Position{}, o, records)
	must(err)
	must(os.WriteFile(name+".frame", f.Bytes, 0o644))
}

type editable interface {
	Open(kv.RowReader, []byte, kv.Entry, bool) error
	Save() error
}

// edit returns a record that opens the key as c, and calls change n times.
func edit(c editable, n int, change func(i int) error) func(*kv.Txn) error {
	return func(t *kv.Txn) error {
		e, ok, err := t.Get([]byte("key"))
		e.Value = bytes.Clone(e.Value)
		must(errors.Join(err, c.Open(t, []byte("key"), e, ok)))
		for i := range n {
			must(change(i))
		}
		return c.Save()
	}
}

func main() {
	key, text := []byte("k"), bytes.Repeat([]byte("abcdefg"), 10_000)
	set := func(t *kv.Txn) error { return t.Set(key, text, now.UnixMilli()+1000) }
	write("inline-string", func(record func(func(*kv.Txn) error)) { record(set) })
	write("long-string", func(record func(func(*kv.Txn) error)) {
		record(func(t *kv.Txn) error { return t.Set(key, make([]byte, 512<<10+1), 0) })
	})
	write("uploaded-string", func(record func(func(*kv.Txn) error)) {
		u := kv.NewUpload(key, text)
		for u.Remaining() > 0 {
			record(func(t *kv.Txn) error { return t.UploadNextPart(u) })
		}
		record(func(t *kv.Txn) error {
			t.AttachUpload(u)
			return set(t)
		})
	})
	write("zset", func(record func(func(*kv.Txn) error)) {
		var z collection.ZSet
		record(edit(&z, 2000, func(i int) error {
			e := collection.ScoredMember{Member: fmt.Append(nil, i), Score: float64(i * 7919 % 2000)}
			return z.Set(e, 0, false)
		}))
	})
	write("list", func(record func(func(*kv.Txn) error)) {
		var l collection.List
		position := func(index int) (at collection.ListPos) {
			must(l.Each(index, false, func(p collection.ListPos, _ []byte) bool {
				at = p.Clone()
				return false
			}))
			return at
		}
		// In each ten, the element 5 is inserted later, and one before 0 is removed again.
		record(edit(&l, 1500, func(i int) error {
			switch i % 10 {
			case 0:
				must(l.Push([]byte("removed"), false))
			case 5:
				return nil
			}
			return l.Push(fmt.Append(nil, i), false)
		}))
		record(edit(&l, 150, func(i int) error {
			must(l.Remove([]collection.ListPos{position(10 * i)}))
			return l.Insert(position(10*i+5), fmt.Append(nil, 10*i+5), true)
		}))
	})
	write("replies", func(record func(func(*kv.Txn) error)) {
		record(func(t *kv.Txn) error { return t.RaiseFormatTo(5) })
		for i, size := range []int{0, 4, kv.MaxReplyBytes + 1} {
			id := kv.ReplyID{Link: [16]byte([]byte("0123456789abcdef")), Request: uint64(i + 1), Index: 26}
			reply := bytes.Repeat([]byte("r"), size)
			record(func(t *kv.Txn) error { return t.SaveReply(id, reply, 7, time.Minute) })
		}
	})
}
