package group

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/settings"
	"repld/wal"
)

// Replay reports progress whenever it advances, which extends its timeout, and stops at the
// committed LSN (R12).
func TestReplayProgress(t *testing.T) {
	t.Parallel()
	g := openStoppedGroup(t, 1, func(o *Options) { o.Mode, o.ApplyDelay = settings.ModeLagged, time.Hour })
	for range 6 { // one frame per record
		w, err := g.Log.NewWriter(wal.WriterOptions{Epoch: 1})
		check(t, err)
		_, err = w.Append(wal.KindEpochStart, []byte("{}"))
		check(t, errors.Join(err, w.Close()))
	}
	end := g.Log.End().LSN
	g.Commit.AdvanceFromActive(end)
	said := make(chan string, 100)
	done := make(chan error, 1)
	go func() { done <- g.host.Replay(t.Context(), func(line string) { said <- line }) }()
	for at := end - 2; at <= end; at++ {
		eventually(t, func() error { // the replay lifts the delay first
			check(t, g.Store.ApplyTo(at))
			if got := g.State.Applied().LSN; got != at {
				return fmt.Errorf("applied up to %d, want %d", got, at)
			}
			return nil
		})
		if at == end {
			break
		}
		if line, want := <-said, fmt.Sprintf("lsn %d of %d", at, end); !strings.Contains(line, want) {
			t.Fatalf("said %q, want %q", line, want)
		}
	}
	check(t, <-done)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	g.Commit.AdvanceFromActive(end + 1)
	if err := g.host.Replay(ctx, func(string) {}); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("replayed to lsn %d of %d", end, end+1)) {
		t.Fatalf("a replay that was broken off: %v", err)
	}
}
