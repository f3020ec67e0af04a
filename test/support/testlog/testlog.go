// Package testlog writes frames with chosen records and times, without a node.
package testlog

import (
	"bytes"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/wal"
)

// Edit is the content of one record.
type Edit func(*kv.Txn) error

// Set sets a key to its name.
func Set(key string) Edit {
	return func(x *kv.Txn) error { return x.Set([]byte(key), []byte(key), 0) }
}

// Del deletes a key, and calls marks such as [kv.Txn.MarkExpiry].
func Del(key string, marks ...func(*kv.Txn)) Edit {
	return func(x *kv.Txn) error {
		_, err := x.Delete([]byte(key))
		for _, mark := range marks {
			mark(x)
		}
		return err
	}
}

// Log is a log of epoch 1.
type Log struct {
	Frames []*wal.Frame

	t     *testing.T
	state *kv.Store // has each record as a frame of its own
}

// New returns a log whose only record raises the state version.
func New(t *testing.T, written time.Time) *Log {
	l := &Log{t: t}
	var err error
	l.state, err = kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	l.must(err)
	t.Cleanup(func() { l.must(l.state.Close()) })
	l.Add(written, (*kv.Txn).RaiseFormat)
	return l
}

func (l *Log) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// End returns the end of the last frame.
func (l *Log) End() (end wal.Position) {
	if n := len(l.Frames); n > 0 {
		end = l.Frames[n-1].End()
	}
	return end
}

// Add appends a frame.
func (l *Log) Add(written time.Time, edits ...Edit) {
	l.t.Helper()
	o := wal.FrameOptions{Epoch: 1, Time: written}
	var records []wal.Record
	for i, edit := range edits {
		x := l.state.NewEvaluator().Begin(written)
		l.must(edit(x))
		records = append(records, wal.Record{Kind: x.RecordKind(), Payload: bytes.Clone(x.Effects())})
		x.Abort()
		single, err := wal.EncodeFrame(l.state.Applied(), o, records[i:])
		l.must(err)
		l.must(l.state.Apply([]*wal.Frame{single}))
	}
	f, err := wal.EncodeFrame(l.End(), o, records)
	l.must(err)
	l.Frames = append(l.Frames, f)
}

// Archive stores each of frames as a chunk in the archive of the cluster shop in dir.
func (l *Log) Archive(dir string, frames ...*wal.Frame) *archive.Archive {
	l.t.Helper()
	ar, err := archive.Open(l.t.Context(), archive.Options{URL: "file://" + dir, Cluster: "shop", Create: true})
	l.must(err)
	for _, f := range frames {
		_, err := ar.PutFrames(l.t.Context(), []*wal.Frame{f})
		l.must(err)
	}
	return ar
}
