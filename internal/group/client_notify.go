package group

import (
	"context"
	"sync/atomic"

	"repld/internal/kv"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/rdbconv"
	"repld/internal/redis/server"
	"repld/wal"
)

// clientNotifier reports applied changes to the Redis server. It does nothing until SetServer has
// been called.
type clientNotifier struct{ atomic.Pointer[server.Server] }

// applied reports frames that have become visible to clients.
func (a *clientNotifier) applied(frames []*wal.Frame) {
	if s := a.Load(); s != nil {
		s.Applied(frames)
	}
}

// expire deletes a key if it has expired, and notifies the server.
func (a *clientNotifier) expire(t *kv.Txn, row []byte) (bool, error) {
	gone, err := t.DeleteExpired(row)
	if s := a.Load(); gone && s != nil {
		s.Expired(t, row)
	}
	return gone, err
}

// loader returns a loader that writes imported data through the server's commands, or nil if there
// is no server yet.
func (a *clientNotifier) loader() *rdbconv.Loader {
	if s := a.Load(); s != nil {
		return s.Loader()
	}
	return nil
}

// fieldsExpired reports that expired fields of a hash were removed.
func (a *clientNotifier) fieldsExpired(t *kv.Txn, hash kv.ExpiringHash) {
	if s := a.Load(); s != nil {
		s.FieldsExpired(t, hash)
	}
}

// stateReplaced reports that the whole state was replaced.
func (a *clientNotifier) stateReplaced() {
	if s := a.Load(); s != nil {
		s.Replaced()
	}
}

// opened reports that this node now accepts writes.
func (a *clientNotifier) opened() {
	if s := a.Load(); s != nil {
		s.Opened()
	}
}

// steppedDown reports that this node is no longer the active.
func (a *clientNotifier) steppedDown() {
	if s := a.Load(); s != nil {
		s.Resigned()
	}
}

// drain implements migrate.Options.Drain.
func (a *clientNotifier) drain(ctx context.Context, id string) error {
	if s := a.Load(); s != nil {
		return s.Replicas().Drain(ctx, id)
	}
	return psyncserver.ErrNoLink
}
