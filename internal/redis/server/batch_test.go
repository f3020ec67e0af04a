//go:build integration

package server

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// recordCounter tracks the maximum number of records per submission.
type recordCounter struct {
	*fakeBackend
	most atomic.Uint64
}

func (b *recordCounter) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	b.fakeBackend.Submit(ctx, func(seq backend.Sequence) error {
		err := fn(seq)
		b.most.Store(max(b.most.Load(), uint64(len(b.mu.records))))
		return err
	}, done)
}

// A small pipeline can produce large records. It is then split into several submissions, because
// the Backend checks capacity only between them. The replies are unaffected.
func TestBatchEndsWithLargeRecords(t *testing.T) {
	direct, remote := &recordCounter{fakeBackend: newFake(t)}, &recordCounter{fakeBackend: newFake(t)}
	_, directPath := startServer(t, Options{Backend: direct})
	f, _, remotePath := standby(t, 30*time.Second)
	f.set(false, activeNodeOf(t, Options{Backend: remote}))
	value := strings.Repeat("v", 1<<20)
	var lines, want, unknown []string
	for range 20 {
		lines = append(lines, "BITOP NOT k k", "STRLEN k")
		want = append(want, ":1048576", ":1048576")
		unknown = append(unknown, "-"+unknownWrite, "-"+unknownRead)
	}
	lines, want = append(lines, "MULTI", "APPEND k y", "EXEC", "KEYS *"), append(want, "+OK", "+QUEUED", "[:1048577]", `["k"]`)
	for path, b := range map[string]*recordCounter{directPath: direct, remotePath: remote} {
		p := dial(t, path)
		p.args("SET", "k", value)
		if got := p.pipeline(lines...); !slices.Equal(got, want) {
			t.Errorf("got %s", strings.Join(got, " "))
		}
		if n := b.most.Load(); n < 2 || n > 6 {
			t.Errorf("%d records of 1 MiB in one submission", n)
		}
	}
	direct.set(func(f *fakeBackend) { f.knobs.result = backend.ErrUnknown })
	unknown = unknown[:len(unknown)-1] // the last read would be a batch of its own, and be answered
	if got := dial(t, directPath).pipeline(lines[:len(unknown)]...); !slices.Equal(got, unknown) {
		t.Errorf("unknown: got %s", strings.Join(got, " "))
	}
}
