package group

import (
	"context"
	"fmt"

	"repld/internal/group/writes"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Some components call back into the group through an interface of their own. Each type here puts
// one of those together from the parts that have its methods.
type (
	verifyHost struct {
		*nodeRole
		*stateReplacer
		internalWrites
	}
	salvageHost struct {
		*nodeRole
		internalWrites
	}
	archivingHost struct {
		*nodeRole
		*stateReplacer
		*standby
	}
	drillHost struct {
		*nodeRole
		*surveyor
	}
)

// internalWrites submits the writes of components, such as a salvage, like those of a client.
type internalWrites struct{ seq *writes.Sequencer }

// Submit behaves as in [backend.Backend].
func (w internalWrites) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	w.seq.SubmitForClient(ctx, fn, done)
}

// Unwatch behaves as in [backend.Backend].
func (w internalWrites) Unwatch(watcher *backend.Watcher) { w.seq.Unwatch(watcher) }

// AppendDigestMark appends a digest mark on the active, and returns its LSN once it is applied
// here.
func (w internalWrites) AppendDigestMark(ctx context.Context, id string) (at wal.LSN, err error) {
	done := make(chan error, 1)
	w.seq.AppendDigestMark(ctx, id, func(lsn wal.LSN, err error) {
		at = lsn
		done <- err
	})
	select {
	case err := <-done:
		return at, err
	case <-ctx.Done():
		return 0, fmt.Errorf("digest mark is not committed: %w", context.Cause(ctx))
	}
}
