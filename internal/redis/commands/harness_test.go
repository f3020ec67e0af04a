package commands

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/redis/resp"
	"repld/wal"
)

// harness executes commands on an in-memory state, with a clock that the test controls.
type harness struct {
	testing.TB
	table *Table
	call  Call
	now   time.Time
	store *kv.Store
	seq   *kv.Sequencer
	end   wal.Position
}

// NewHarness is exported to test the commands of packages that import this one.
var NewHarness = newHarness

func (d *harness) Do(args ...string) string   { return d.do(args...) }
func (d *harness) Reply() []byte              { return d.call.W.Bytes() }
func (d *harness) Advance(span time.Duration) { d.now = d.now.Add(span) }

func newHarness(t testing.TB, more ...*Command) *harness {
	t.Helper()
	store, err := kv.Open(kv.Options{FS: vfs.NewMem(), Dir: "state"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	d := &harness{TB: t, table: NewTable(Hashes(), Keys(), Expiry(), SortCommands(), Lists(), more), now: time.UnixMilli(1_800_000_000_000), store: store, seq: store.NewSequencer()}
	d.call = Call{W: resp.NewWriter(1 << 20), Shared: &Shared{Table: d.table, MaxString: 1 << 20}}
	return d
}

// do executes a command and returns its RESP reply, with line endings replaced by spaces.
func (d *harness) do(args ...string) string {
	d.Helper()
	c := &d.call
	c.W.Reset(1 << 10)
	c.Args = nil
	for _, a := range args {
		c.Args = append(c.Args, []byte(a))
	}
	c.Cmd, _ = d.table.Lookup(c.Args)
	if !c.Cmd.ArityOK(len(c.Args)) {
		_ = c.FailArity()
	} else {
		d.write(func(x *kv.Txn) error { c.View, c.Txn = x, x; return c.Cmd.Do(c) })
	}
	return strings.TrimSpace(strings.ReplaceAll(string(c.W.Bytes()), "\r\n", " "))
}

// write evaluates fn as one record, and applies it.
func (d *harness) write(fn func(x *kv.Txn) error) {
	d.Helper()
	d.call.Now, d.call.NowMs = d.now, d.now.UnixMilli()
	x := d.seq.Begin(d.now)
	defer x.Abort()
	if err := fn(x); err != nil && !errors.Is(err, ErrReplied) {
		d.Fatal(err)
	}
	effects := x.Effects()
	if effects == nil {
		return
	}
	f, err := wal.EncodeFrame(d.end, wal.FrameOptions{Epoch: 1, Time: d.now}, []wal.Record{{LSN: d.end.LSN + 1, Kind: x.Kind(), Payload: slices.Clone(effects)}})
	if err == nil {
		x.Commit(d.end.LSN + 1)
		err = d.store.Apply([]*wal.Frame{f})
	}
	if err != nil {
		d.Fatal(err)
	}
	d.end = f.End()
	d.seq.Applied(d.end.LSN)
}
