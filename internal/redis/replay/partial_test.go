package replay

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/wal"
)

// step changes the key k. A number is its new expiry time.
func step(x *kv.Txn, word string) error {
	key := []byte("k")
	switch word {
	case "format":
		return x.RaiseFormat()
	case "set":
		return x.Set(key, make([]byte, 20_000), 5)
	case "hset":
		var h collection.Hash
		e, ok, err := x.Lookup(key)
		if err = errors.Join(err, h.Open(x, key, e, ok)); err != nil {
			return err
		}
		_, err = h.Set(formatInt(h.Len()), make([]byte, 20_000))
		return errors.Join(err, h.Save())
	}
	at, err := strconv.ParseInt(word, 10, 64)
	if err == nil {
		_, err = x.SetExpire(key, at)
	}
	return err
}

// recordsOf takes the steps at time 1, and returns the records of those after the bar.
func recordsOf(t *testing.T, steps string) (records []wal.Record) {
	store, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 4 << 20, MemTableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	q := store.NewEvaluator()
	var lsn wal.LSN
	for word := range strings.FieldsSeq("format " + steps) {
		if word == "|" {
			records = nil
			continue
		}
		x := q.Begin(time.UnixMilli(1))
		if err := step(x, word); err != nil {
			t.Fatal(err)
		}
		lsn++
		payload := bytes.Clone(x.Effects())
		records = append(records, wal.Record{LSN: lsn, Kind: x.RecordKind(), Payload: payload})
		x.Commit(lsn)
	}
	return records
}

func TestValuesThatTheCommandsLackAreNamed(t *testing.T) {
	for steps, want := range map[string]Coverage{
		"set 10 | 90":            OnlyRenewal,
		"set 10 | 0":             OnlyRenewal,
		"hset hset 10 | hset 90": OnlyChanges,
		"hset hset 10 | 90":      OnlyChanges,
		"hset hset | hset":       OnlyChanges,
		"set | 10 90":            0,
		"set 10 | 90 set":        0,
		"set 10 | 90 set 20 90":  0,
		"| hset 10 hset 90":      0,
	} {
		records := recordsOf(t, steps)
		var out bytes.Buffer
		report, err := Write(&out, nil, func(each func(wal.Record) error) (err error) {
			for _, r := range records {
				err = errors.Join(err, each(r))
			}
			return err
		})
		if err != nil || report.Partial["k"] != want || len(report.Omitted) > 0 || out.Len() == 0 {
			t.Errorf("%s: %d bytes, %+v, %v", steps, out.Len(), report, err)
		}
	}
}
