package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// pastBucket reads a versioned bucket as it was at the time in [s3Service.asOf]. Object Lock
// protects versions, but does not keep a deletion or an upload from hiding them.
type pastBucket struct{ *remoteStore }

// Stat implements Store.
func (s pastBucket) Stat(ctx context.Context, key string) (found ObjectInfo, err error) {
	err = s.List(ctx, key, "", func(i ObjectInfo) error {
		found = i
		return ErrStop
	})
	if err != nil && !errors.Is(err, ErrStop) {
		return ObjectInfo{}, err
	}
	if found.Key != key {
		return ObjectInfo{}, s.wrapError(ctx, key, ErrNotFound)
	}
	return found, nil
}

// Get implements Store.
func (s pastBucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	i, err := s.Stat(ctx, key)
	if err != nil {
		return nil, err
	}
	return s.download(ctx, key, i.version)
}

// currentAt reduces a listing of versions to the objects that existed at a time. Of versions with
// the same date, a bucket lists the newest first.
func currentAt(at time.Time, versions iter.Seq[minio.ObjectInfo]) iter.Seq[minio.ObjectInfo] {
	return func(yield func(minio.ObjectInfo) bool) {
		var current minio.ObjectInfo
		flush := func() bool { return current.Key == "" || current.IsDeleteMarker || yield(current) }
		for v := range versions {
			switch {
			case v.Err != nil:
				yield(v)
				return
			case v.LastModified.After(at):
			case v.Key != current.Key:
				if !flush() {
					return
				}
				current = v
			case v.LastModified.After(current.LastModified):
				current = v
			}
		}
		flush()
	}
}

// parseAsOf returns the parameter as_of of a URL, or zero.
func parseAsOf(query url.Values) (time.Time, error) {
	if !query.Has("as_of") {
		return time.Time{}, nil
	}
	text := strings.ReplaceAll(query.Get("as_of"), " ", "+") // of a time zone
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, fmt.Errorf("archive url: as_of=%q: want a time like 2026-11-24T14:00:00Z", text)
	}
	return at, nil
}
