package group

import (
	"context"
	"sync/atomic"

	"repld/internal/kv"
	"repld/internal/redis/replica"
	"repld/internal/redis/server"
	"repld/internal/redis/transfer"
	"repld/wal"
)

// audience is the server that the clients have, if there is one yet. It hears what becomes of their keys.
type audience struct{ atomic.Pointer[server.Server] }

// applied is told of frames that have become visible.
func (a *audience) applied(frames []*wal.Frame) {
	if s := a.Load(); s != nil {
		s.Applied(frames)
	}
}

// expire removes a key whose time is over, if it is.
func (a *audience) expire(t *kv.Txn, row []byte) (bool, error) {
	gone, err := t.DeleteExpired(row)
	if s := a.Load(); gone && s != nil {
		s.Expired(t, row)
	}
	return gone, err
}

// loader writes what comes from elsewhere with the commands that the clients have.
func (a *audience) loader() *transfer.Loader {
	if s := a.Load(); s != nil {
		return s.Loader()
	}
	return nil
}

// fieldsExpired is told that fields of a hash were removed because their time was over.
func (a *audience) fieldsExpired(t *kv.Txn, hash kv.DueHash) {
	if s := a.Load(); s != nil {
		s.FieldsExpired(t, hash)
	}
}

// replaced is told that the state is another one.
func (a *audience) replaced() {
	if s := a.Load(); s != nil {
		s.Replaced()
	}
}

// opened is told that clients may write here from now on.
func (a *audience) opened() {
	if s := a.Load(); s != nil {
		s.Opened()
	}
}

// resigned is told that this node is not the active any more.
func (a *audience) resigned() {
	if s := a.Load(); s != nil {
		s.Resigned()
	}
}

// drain is intake.Options.Drain.
func (a *audience) drain(ctx context.Context, id string) error {
	if s := a.Load(); s != nil {
		return s.Replicas().Drain(ctx, id)
	}
	return replica.ErrNoLink
}
