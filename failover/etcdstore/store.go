package etcdstore

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"repld/failover"
	"repld/internal/base/strictjson"
)

// Store is a failover.Store backed by etcd.
type Store struct {
	o      Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	conn   lazyClient
}

var _ failover.Store = (*Store)(nil)

// storedValue is the value of the key.
type storedValue struct {
	Version int             `json:"version"`
	Nonce   string          `json:"nonce"` // identifies the CompareAndSet that wrote it
	Record  failover.Record `json:"record"`
}

const (
	formatVersion = 1
	maxValue      = 256 << 10 // bytes
)

// Open returns a store without contacting etcd, so that a node can start while etcd is down.
func Open(o Options) (*Store, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Store{o: o, conn: newLazyClient()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Shared implements failover.Store.
func (s *Store) Shared() bool { return true }

// withTimeout returns a context that ends after the timeout or when the store is closed.
func (s *Store) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.o.Timeout, fmt.Errorf("etcd does not answer within %s", s.o.Timeout))
	stop := context.AfterFunc(s.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}

// wrapError adds context to err. It returns failover.ErrClosed or the context's cause if either
// ended the call.
func (s *Store) wrapError(ctx context.Context, what string, err error) error {
	switch {
	case s.ctx.Err() != nil:
		return fmt.Errorf("token store: %w", failover.ErrClosed)
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", what, context.Cause(ctx))
	}
	return fmt.Errorf("%s: %w", what, err)
}

// Load implements failover.Store.
func (s *Store) Load(ctx context.Context) (failover.Record, error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	v, _, _, err := s.get(ctx)
	return v.Record, err
}

// get returns the key's value, the etcd revision that wrote it (0 if the key is missing), and the
// revision of the response.
func (s *Store) get(ctx context.Context) (v storedValue, mod, rev int64, err error) {
	client, err := s.client(ctx)
	if err != nil {
		return v, 0, 0, s.wrapError(ctx, "read token", err)
	}
	resp, err := client.Get(ctx, s.o.Key)
	if err != nil {
		return v, 0, 0, s.wrapError(ctx, "read token", err)
	}
	if len(resp.Kvs) == 0 {
		return v, 0, resp.Header.Revision, nil
	}
	v, err = decode(resp.Kvs[0].Value)
	if err != nil {
		return v, 0, 0, fmt.Errorf("etcd key %s: %w", s.o.Key, err)
	}
	return v, resp.Kvs[0].ModRevision, resp.Header.Revision, nil
}

// CompareAndSet implements failover.Store.
func (s *Store) CompareAndSet(ctx context.Context, rev uint64, next failover.Record) (failover.Record, error) {
	outer := ctx
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	cur, mod, _, err := s.get(ctx)
	if err != nil {
		return failover.Record{}, err
	}
	next, err = failover.Advance(cur.Record, rev, next)
	if err != nil {
		return cur.Record, err
	}
	v := storedValue{Version: formatVersion, Nonce: rand.Text(), Record: next}
	doc, err := json.Marshal(v)
	if err != nil || len(doc) > maxValue {
		return failover.Record{}, fmt.Errorf("token: %w: record of %d bytes: %w", failover.ErrInvalid, len(doc), err)
	}
	client, err := s.client(ctx)
	if err != nil {
		return failover.Record{}, s.wrapError(ctx, "write token", err)
	}
	resp, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(s.o.Key), "=", mod)).Then(clientv3.OpPut(s.o.Key, string(doc))).Commit()
	if err == nil && resp.Succeeded {
		return next, nil
	}
	return s.resolveOutcome(outer, v, errors.Join(err, concurrentUpdateIfNil(err)))
}

// errConcurrentUpdate means that the key changed between the read and the transaction.
var errConcurrentUpdate = errors.New("the token changed meanwhile")

func concurrentUpdateIfNil(err error) error {
	if err == nil {
		return errConcurrentUpdate
	}
	return nil
}

// resolveOutcome determines whether v was written after its transaction did not report success.
// Once the token has moved past the revision that v was based on, v can no longer be written.
func (s *Store) resolveOutcome(ctx context.Context, v storedValue, why error) (failover.Record, error) {
	ctx, cancel := s.withTimeout(ctx)
	defer cancel()
	now, _, _, err := s.get(ctx)
	switch {
	case err != nil:
		return failover.Record{}, fmt.Errorf("token revision %d: outcome unknown: %w", v.Record.Rev, errors.Join(why, err))
	case now.Nonce == v.Nonce:
		return now.Record, nil
	case now.Record.Rev >= v.Record.Rev:
		return now.Record, fmt.Errorf("token revision %d: %w: revision %d, epoch %d is held by %s", v.Record.Rev, failover.ErrConflict, now.Record.Rev, now.Record.Epoch, now.Record.Holder)
	}
	return failover.Record{}, fmt.Errorf("token revision %d: outcome unknown: %w", v.Record.Rev, why)
}

// watchRetryDelay is the delay before a failed watch is restarted.
const watchRetryDelay = 200 * time.Millisecond

// Watch implements failover.Store. It keeps waiting while etcd is unreachable.
func (s *Store) Watch(ctx context.Context, after uint64) (failover.Record, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	for {
		v, _, rev, err := s.get(ctx)
		if err == nil && v.Record.Rev > after {
			return v.Record, nil
		}
		if err == nil {
			s.waitForChange(ctx, rev)
			continue
		}
		if ctx.Err() != nil {
			return failover.Record{}, err
		}
		s.o.Logger.Debug("token cannot be watched", "error", err)
		again := time.NewTimer(watchRetryDelay)
		select {
		case <-again.C:
		case <-ctx.Done():
		}
		again.Stop()
	}
}

// waitForChange waits until the key may have changed after etcd's revision rev.
func (s *Store) waitForChange(ctx context.Context, rev int64) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel() // ends the watch
	if client, err := s.client(ctx); err == nil {
		<-client.Watch(ctx, s.o.Key, clientv3.WithRev(rev+1))
	}
}

// decode parses a stored value. It rejects unknown fields, because they may carry guarantees that
// this version would not honor.
func decode(b []byte) (v storedValue, err error) {
	if err := strictjson.Decode(b, &v); err != nil {
		if json.Unmarshal(b, &struct {
			Version *int `json:"version"`
		}{&v.Version}) == nil && v.Version > formatVersion {
			return v, fmt.Errorf("%w: %d", failover.ErrVersion, v.Version)
		}
		return v, fmt.Errorf("%w: %w", failover.ErrCorrupt, err)
	}
	if v.Version != formatVersion {
		return v, fmt.Errorf("%w: %d", failover.ErrVersion, v.Version)
	}
	if v.Record.Rev == 0 || v.Record.Epoch == 0 || v.Record.Holder == "" {
		return v, fmt.Errorf("%w: revision %d, epoch %d held by %q", failover.ErrCorrupt, v.Record.Rev, v.Record.Epoch, v.Record.Holder)
	}
	return v, nil
}

// Close cancels all running calls and closes the client.
func (s *Store) Close() error {
	if s.ctx.Err() != nil {
		return nil
	}
	s.cancel()
	if err := s.conn.close(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("close etcd client: %w", err)
	}
	return nil
}
