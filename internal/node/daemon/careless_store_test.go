//go:build integration

package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"repld/internal/archive"
)

// storeFault is how a store treats the requests of nodes.
type storeFault string

const (
	storeWorks   storeFault = ""
	storeRefuses storeFault = "refuses"
	storeStalls  storeFault = "stalls"
)

// simStore is an object store in memory.
type simStore struct {
	mu      sync.Mutex
	objects map[string]simObject
	fault   storeFault
}

type simObject struct {
	content  []byte // never modified
	modified time.Time
}

func (o simObject) info(key string) archive.ObjectInfo {
	return archive.ObjectInfo{Key: key, Size: int64(len(o.content)), Modified: o.modified}
}

func (s *simStore) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *simStore) setFault(f storeFault) { s.locked(func() { s.fault = f }) }

// flip inverts the last byte of an object, and reports whether it has one.
func (s *simStore) flip(key string) (flipped bool) {
	s.locked(func() {
		o := s.objects[key]
		if flipped = len(o.content) > 0; flipped {
			o.content = bytes.Clone(o.content)
			o.content[len(o.content)-1] ^= 0xff
			s.objects[key] = o
		}
	})
	return flipped
}

// keys returns the keys with a prefix, in order.
func (s *simStore) keys(prefix string) (keys []string) {
	s.locked(func() { keys = slices.Sorted(maps.Keys(s.objects)) })
	return slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

// simStoreClient implements [archive.Store].
type simStoreClient struct {
	store *simStore
	admit func(context.Context) error // decides the fate of each request
}

// direct returns the operator's client, which has no faults.
func (s *simStore) direct() archive.Store {
	return simStoreClient{s, func(ctx context.Context) error { return ctx.Err() }}
}

// storeOf returns the client of a process. No request of a killed process arrives.
func (c *simCluster) storeOf(p *simProcess) archive.Store {
	return simStoreClient{c.store, func(ctx context.Context) error {
		for delay := time.Millisecond; ; delay = 500 * time.Millisecond {
			select {
			case <-time.After(delay):
			case <-ctx.Done():
				return ctx.Err()
			}
			var fault storeFault
			c.store.locked(func() { fault = c.store.fault })
			dead := p.peers.Closed()
			if dead || fault == storeRefuses {
				return errors.New("the store is unreachable")
			} else if fault == storeWorks {
				return nil
			}
		}
	}}
}

// do runs one request.
func (c simStoreClient) do(ctx context.Context, request func(objects map[string]simObject)) error {
	err := c.admit(ctx)
	if err == nil {
		c.store.locked(func() { request(c.store.objects) })
	}
	return err
}

func (c simStoreClient) find(ctx context.Context, key string) (o simObject, err error) {
	found := false
	if err = c.do(ctx, func(all map[string]simObject) { o, found = all[key] }); err == nil && !found {
		err = fmt.Errorf("%w: %s", archive.ErrNotFound, key)
	}
	return o, err
}

func (c simStoreClient) Put(ctx context.Context, key string, r io.Reader, _ int64) error {
	content, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return c.do(ctx, func(all map[string]simObject) { all[key] = simObject{content, time.Now()} })
}

func (c simStoreClient) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	o, err := c.find(ctx, key)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(o.content)), nil
}

func (c simStoreClient) Stat(ctx context.Context, key string) (archive.ObjectInfo, error) {
	o, err := c.find(ctx, key)
	return o.info(key), err
}

func (c simStoreClient) List(ctx context.Context, prefix, after string, fn func(archive.ObjectInfo) error) error {
	var listed []archive.ObjectInfo
	err := c.do(ctx, func(all map[string]simObject) {
		for key, o := range all {
			if strings.HasPrefix(key, prefix) && key > after {
				listed = append(listed, o.info(key))
			}
		}
	})
	slices.SortFunc(listed, func(x, y archive.ObjectInfo) int { return strings.Compare(x.Key, y.Key) })
	for i := 0; i < len(listed) && err == nil; i++ {
		err = fn(listed[i])
	}
	return err
}

func (c simStoreClient) Renew(ctx context.Context, key string) error {
	o, err := c.find(ctx, key)
	if err != nil {
		return err
	}
	return c.Put(ctx, key, bytes.NewReader(o.content), 0)
}

func (c simStoreClient) Delete(ctx context.Context, key string) error {
	return c.do(ctx, func(all map[string]simObject) { delete(all, key) })
}

// RemovePartialUploads finds none, because Put is one step.
func (c simStoreClient) RemovePartialUploads(ctx context.Context, _ string, _ time.Time) error {
	return c.admit(ctx)
}
