package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/conn"
	"repld/wal"
)

// hotBackend evaluates over a state in memory and keeps nothing, so that only the session's own
// work is measured.
type hotBackend struct {
	*fakeBackend
	view hotView
	seq  hotSequence
}

type hotView struct {
	kv.Libraries // not used
	value        []byte
}

func (v *hotView) SelectDB(int) int { return 0 }
func (v *hotView) Get([]byte) (kv.Entry, bool, error) {
	return kv.Entry{Type: kv.TypeString, Value: v.value}, true, nil
}
func (v *hotView) Lookup(key []byte) (kv.Entry, bool, error) { return v.Get(key) }
func (v *hotView) Row(kv.ID, []byte) ([]byte, bool, error)   { panic("not used") }
func (v *hotView) Script([20]byte) ([]byte, bool, error)     { panic("not used") }
func (v *hotView) ScanRows(kv.ID, []byte, []byte, bool) *kv.RowIterator {
	panic("not used")
}
func (v *hotView) Exists([]byte) (bool, error)               { return true, nil }
func (v *hotView) Iter(kv.RangeOptions) (kv.Iterator, error) { panic("not used") }
func (v *hotView) Len() (int64, error)                       { return 1, nil }
func (v *hotView) Now() time.Time                            { return time.Time{} }
func (v *hotView) Pin() error                                { return nil }
func (v *hotView) Pinned() bool                              { return true }
func (v *hotView) BeginReads()                               {}
func (v *hotView) ReadsAreConsistent() bool                  { return true }
func (v *hotView) LinearizeExpiry()                          {}
func (v *hotView) ScriptsVersion() kv.ScriptsVersion         { return kv.ScriptsVersion{} }
func (v *hotView) UseScript([20]byte)                        {}
func (v *hotView) ExpiryCutoff([]byte) int64                 { return 0 }
func (v *hotView) Close() error                              { return nil }
func (b *hotBackend) View(time.Time) (backend.View, error)   { return &b.view, nil }
func (q *hotSequence) Wait(int, [][]byte, *backend.Waiter)   {}
func (q *hotSequence) Watch(int, [][]byte, *backend.Watcher) {}
func (q *hotSequence) Epoch() wal.Epoch                      { return 7 }
func (q *hotSequence) Record(now time.Time, fn func(t *kv.Txn) error) error {
	txn := q.f.mu.seq.Begin(now)
	defer txn.Abort()
	return fn(txn)
}

type hotSequence struct{ f *fakeBackend }

func (b *hotBackend) Submit(_ context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	done(1, fn(&b.seq))
}

// allocsPerBatch returns the number of allocations for one batch, from parsing to encoded replies.
func allocsPerBatch(tb testing.TB, request string) float64 {
	fake := newFake(tb)
	backend := &hotBackend{fakeBackend: fake, view: hotView{value: make([]byte, 100)}, seq: hotSequence{fake}}
	s, err := New(Options{Backend: backend})
	if err != nil {
		tb.Fatal(err)
	}
	session := newSession(s, 1, "here", "there", false)
	in := []byte(request)
	ctx := context.Background()
	return testing.AllocsPerRun(200, func() {
		session.Input().Feed(in)
		for session.Step(ctx) != conn.NeedInput {
		}
		session.ClearOutput()
	})
}

// BenchmarkSession measures the cost of a command from parsing to the encoded reply, without socket
// and log.
func BenchmarkSession(b *testing.B) {
	value := string(make([]byte, 100))
	for _, c := range []struct{ name, request string }{
		{"GET", encode("GET", "key:000001")}, {"SET", encode("SET", "key:000001", value)},
	} {
		for _, pipeline := range []int{1, 16} {
			b.Run(fmt.Sprintf("%s/pipeline=%d", c.name, pipeline), func(b *testing.B) {
				fake := newFake(b)
				s, err := New(Options{Backend: &hotBackend{fakeBackend: fake, view: hotView{value: []byte(value)}, seq: hotSequence{fake}}})
				if err != nil {
					b.Fatal(err)
				}
				session := newSession(s, 1, "here", "there", false)
				in := []byte(strings.Repeat(c.request, pipeline))
				b.ReportAllocs()
				for i := 0; i < b.N; i += pipeline {
					session.Input().Feed(in)
					for session.Step(context.Background()) != conn.NeedInput {
					}
					session.ClearOutput()
				}
			})
		}
	}
}

func TestHotPathAllocations(t *testing.T) {
	value := string(make([]byte, 100))
	if n := allocsPerBatch(t, encode("GET", "key:000001")); n > 0 {
		t.Errorf("GET: %v allocations, want none", n)
	}
	one := allocsPerBatch(t, encode("SET", "key:000001", value))
	if one > 2 {
		t.Errorf("SET: %v allocations, want at most 2", one)
	}
	many := ""
	for range 16 {
		many += encode("SET", "key:000001", value)
	}
	if n := allocsPerBatch(t, many); n > 16*one {
		t.Errorf("16 SETs: %v allocations, want no more than 16 single ones (%v)", n, 16*one)
	}
	t.Logf("SET: %v allocations, those of the state included", one)
}

func (*hotView) BeginNonblocking()        {}
func (*hotView) EndNonblocking() *kv.Miss { return nil }
func (*hotView) ReadTables() bool         { return false }

func (*hotView) LimitReads(func(int) error) {}
func (*hotView) BorrowCache(n int) int      { return n }

func (*hotView) WatchEffort(kv.LongHandler) {}
func (*hotView) Effort() kv.Effort          { return 0 }
