package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// partBytes is the size of one upload request. A part is buffered in memory, so that a throttled
// request can be retried and its checksum is known in advance, as buckets with Object Lock require.
const partBytes = 8 << 20

// service makes the requests of one kind of object store. Its methods are those of [Store], but
// return the errors of the client library, which repeats a failed request for some seconds.
type service interface {
	put(ctx context.Context, key string, r io.Reader, size int64) error
	// get opens a version of an object, by default the current one, at an offset.
	get(ctx context.Context, key, version string, offset int64) (objectResponse, error)
	stat(ctx context.Context, key string) (ObjectInfo, error)
	// list may ignore after.
	list(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error
	renew(ctx context.Context, key string) error
	copy(ctx context.Context, from, to string) error
	delete(ctx context.Context, key string) error
	removePartialUploads(ctx context.Context, prefix string, before time.Time) error

	// translate turns an error of the other methods into one of those that [Store] names.
	translate(err error) error
	// url names an object in messages.
	url(key string) string
}

// remoteStore is a [Store] on a [service]. It ends calls that stall, resumes downloads and
// listings, and lets reads wait for the end of an outage.
type remoteStore struct {
	service   service
	transport *stallTransport // carries the service's requests
	outage    outageWaiter
}

// newRemoteStore returns a store that still lacks its service.
func newRemoteStore(at endpoint) (*remoteStore, error) {
	base, err := minio.DefaultTransport(!at.insecure)
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	base.ResponseHeaderTimeout = 0
	return &remoteStore{transport: &stallTransport{next: base, timeout: stallTimeout}}, nil
}

// call runs fn as one call: see [beginCall].
func (s *remoteStore) call(ctx context.Context, key string, fn func(context.Context) error) error {
	ctx, end := beginCall(ctx)
	defer end()
	return s.wrapError(ctx, key, fn(ctx))
}

func (s *remoteStore) wrapError(call context.Context, key string, err error) error {
	if err == nil {
		return nil
	}
	if context.Cause(call) == ErrStalled {
		err = fmt.Errorf("%w: no progress for %s", ErrStalled, s.transport.timeout)
	}
	return fmt.Errorf("%s: %w", s.service.url(key), s.service.translate(err))
}

// Put implements Store.
func (s *remoteStore) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	return s.call(ctx, key, func(ctx context.Context) error { return s.service.put(ctx, key, r, size) })
}

// Stat implements Store.
func (s *remoteStore) Stat(ctx context.Context, key string) (i ObjectInfo, err error) {
	stat := func(ctx context.Context) (err error) {
		i, err = s.service.stat(ctx, key)
		return err
	}
	err = s.outage.retry(ctx, func() error { return s.call(ctx, key, stat) })
	return i, err
}

// List implements Store. If a response is cut, it continues after the last key.
func (s *remoteStore) List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	var failing time.Time
	for resumes := 0; ; resumes++ {
		var stopped error
		start := after
		visit := func(i ObjectInfo) error {
			if i.Key <= start {
				return nil
			}
			after = i.Key
			resumes = 0
			failing = time.Time{}
			stopped = fn(i)
			return stopped
		}
		err := s.call(ctx, prefix, func(ctx context.Context) error {
			return s.service.list(ctx, prefix, start, visit)
		})
		atOnce := isCut(err) && resumes < maxResumes
		if stopped != nil || (!atOnce && !s.outage.wait(ctx, &failing, err)) {
			return cmp.Or(stopped, err)
		}
	}
}

// Renew implements Store.
func (s *remoteStore) Renew(ctx context.Context, key string) error {
	return s.call(ctx, key, func(ctx context.Context) error { return s.service.renew(ctx, key) })
}

// Copy implements copier.
func (s *remoteStore) Copy(ctx context.Context, from, to string) error {
	return s.call(ctx, to, func(ctx context.Context) error { return s.service.copy(ctx, from, to) })
}

// Delete implements Store. Azure and Google report a missing object, while Amazon does not.
func (s *remoteStore) Delete(ctx context.Context, key string) error {
	err := s.call(ctx, key, func(ctx context.Context) error { return s.service.delete(ctx, key) })
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// RemovePartialUploads implements Store.
func (s *remoteStore) RemovePartialUploads(ctx context.Context, prefix string, before time.Time) error {
	return s.call(ctx, prefix, func(ctx context.Context) error {
		return s.service.removePartialUploads(ctx, prefix, before)
	})
}

// endpoint is where a service listens.
type endpoint struct {
	address  string // without a scheme; empty for the service's default
	insecure bool   // http instead of https
}

// parseEndpoint reads the parameters endpoint and insecure of a URL. It also allows the others.
func parseEndpoint(query url.Values, others ...string) (at endpoint, err error) {
	at.address = query.Get("endpoint")
	if strings.Contains(at.address, "://") || strings.ContainsAny(at.address, "@?#") {
		return at, errors.New("archive url: endpoint: want host:port, and insecure=true for http")
	}
	if text := query.Get("insecure"); text != "" {
		if at.insecure, err = strconv.ParseBool(text); err != nil {
			return at, fmt.Errorf("archive url: insecure=%q: want true or false", text)
		}
	}
	for name := range query {
		if name != "endpoint" && name != "insecure" && !slices.Contains(others, name) {
			return at, fmt.Errorf("archive url: unknown parameter %q", name)
		}
	}
	return at, nil
}

// keyPrefix turns the path of a URL into a prefix of keys, which is empty or ends in a slash.
func keyPrefix(path string) string {
	return strings.TrimPrefix(strings.Trim(path, "/")+"/", "/")
}
