package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// partBytes is the size of one upload request. A part is buffered in memory, so that a throttled
// request can be retried and its checksum is known in advance, as buckets with Object Lock require.
const partBytes = 8 << 20

// s3Store keeps objects in a bucket.
type s3Store struct {
	client    *minio.Client
	transport *stallTransport
	creds     *credentialChain
	bucket    string
	prefix    string    // empty, or ending in a slash
	asOf      time.Time // if set, listings show the bucket as it was then
	outage    outageWaiter
}

func newS3(u *url.URL, l *credentialChain) (*s3Store, error) {
	q := u.Query()
	endpoint := q.Get("endpoint")
	if endpoint == "" {
		endpoint = "s3.amazonaws.com"
	}
	if strings.Contains(endpoint, "://") {
		return nil, fmt.Errorf("archive url: endpoint=%s: want host:port, and insecure=true for http", endpoint)
	}
	insecure := false
	if text := q.Get("insecure"); text != "" {
		var err error
		if insecure, err = strconv.ParseBool(text); err != nil {
			return nil, fmt.Errorf("archive url: insecure=%q: want true or false", text)
		}
	}
	asOf, err := parseAsOf(q)
	if err != nil {
		return nil, err
	}
	for name := range q {
		if name != "endpoint" && name != "region" && name != "insecure" && name != "as_of" {
			return nil, fmt.Errorf("archive url: unknown parameter %q", name)
		}
	}
	if u.Host == "" {
		return nil, errors.New("archive url: no bucket: want s3://bucket/prefix")
	}
	base, err := minio.DefaultTransport(!insecure)
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	base.ResponseHeaderTimeout = 0
	transport := &stallTransport{next: base, timeout: stallTimeout}
	c, err := minio.New(endpoint, &minio.Options{
		Creds: credentials.New(l), Secure: !insecure, Region: q.Get("region"), Transport: transport,
	})
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	prefix := strings.Trim(u.Path, "/")
	if prefix != "" {
		prefix += "/"
	}
	return &s3Store{
		client: c, transport: transport, creds: l, bucket: u.Host, prefix: prefix, asOf: asOf,
	}, nil
}

func (s *s3Store) wrapError(ctx context.Context, key string, err error) error {
	if err == nil {
		return nil
	}
	switch r := minio.ToErrorResponse(err); {
	case context.Cause(ctx) == ErrStalled:
		err = fmt.Errorf("%w: no progress for %s", ErrStalled, s.transport.timeout)
	case r.Code == minio.NoSuchKey || r.StatusCode == http.StatusNotFound && r.Code != minio.NoSuchBucket:
		err = ErrNotFound
	case r.Code == "InvalidObjectState":
		err = ErrCold
	case r.StatusCode == http.StatusForbidden || r.StatusCode == http.StatusUnauthorized:
		if why := s.creds.notFoundErr(); why != nil {
			err = fmt.Errorf("%w %w", err, why)
		}
		err = refusedError{err}
	case r.StatusCode == http.StatusConflict, r.StatusCode == http.StatusPreconditionFailed,
		r.StatusCode == http.StatusMethodNotAllowed, r.Code == "InvalidRequest":
		err = refusedError{err} // stores have no common answer for a locked object
	}
	return fmt.Errorf("s3://%s/%s%s: %w", s.bucket, s.prefix, key, err)
}

// Put implements Store.
func (s *s3Store) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	ctx, end := beginCall(ctx)
	defer end()
	// Not every server accepts chunked signing for parts. Send them unchunked and sign their MD5
	// instead.
	o := minio.PutObjectOptions{PartSize: partBytes, ContentType: "application/octet-stream", SendContentMd5: true, DisableContentSha256: size > partBytes}
	if size == 0 {
		o.DisableContentSha256 = true // chunked signing would omit Content-Length
	}
	if size > partBytes && s3utils.IsGoogleEndpoint(*s.client.EndpointURL()) {
		o.SendContentMd5 = false // no multipart there, so the whole object would be buffered
	}
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+key, r, size, o)
	return s.wrapError(ctx, key, err)
}

// Renew implements Store by copying the object onto itself.
func (s *s3Store) Renew(ctx context.Context, key string) error {
	ctx, end := beginCall(ctx)
	defer end()
	at := s.prefix + key
	_, err := s.client.CopyObject(ctx, minio.CopyDestOptions{Bucket: s.bucket, Object: at, ReplaceMetadata: true}, minio.CopySrcOptions{Bucket: s.bucket, Object: at})
	return s.wrapError(ctx, key, err)
}

// Stat implements Store.
func (s *s3Store) Stat(ctx context.Context, key string) (i ObjectInfo, err error) {
	err = s.outage.retry(ctx, func() (err error) {
		i, err = s.stat(ctx, key)
		return err
	})
	return i, err
}

func (s *s3Store) stat(ctx context.Context, key string) (ObjectInfo, error) {
	ctx, end := beginCall(ctx)
	defer end()
	o, err := s.client.StatObject(ctx, s.bucket, s.prefix+key, minio.StatObjectOptions{})
	if err != nil {
		return ObjectInfo{}, s.wrapError(ctx, key, err)
	}
	return describeObject(key, o), nil
}

// describeObject converts the result of a listing or of a HEAD request.
func describeObject(key string, o minio.ObjectInfo) ObjectInfo {
	class := cmp.Or(o.StorageClass, o.Headers.Get("X-Amz-Storage-Class"))
	archiveTier := o.Headers.Get("X-Amz-Archive-Status") // of Intelligent-Tiering
	return ObjectInfo{
		Key:       key,
		Size:      o.Size,
		Modified:  o.LastModified,
		Expires:   o.Expiration,
		Cold:      class == "GLACIER" || class == "DEEP_ARCHIVE" || archiveTier != "",
		Retrieved: o.Restore != nil && !o.Restore.OngoingRestore,
		version:   o.VersionID,
	}
}

// List implements Store. If a response is cut, it continues after the last key.
func (s *s3Store) List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	var failing time.Time
	for resumes := 0; ; resumes++ {
		var stopped error
		err := s.list(ctx, prefix, after, func(i ObjectInfo) error {
			after = i.Key
			resumes = 0
			failing = time.Time{}
			stopped = fn(i)
			return stopped
		})
		atOnce := isCut(err) && resumes < maxResumes
		if stopped != nil || (!atOnce && !s.outage.wait(ctx, &failing, err)) {
			return err
		}
	}
}

func (s *s3Store) list(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	ctx, end := beginCall(ctx)
	defer end()
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	options.WithVersions = !s.asOf.IsZero()
	if after != "" && !options.WithVersions {
		options.StartAfter = s.prefix + after
	}
	objects := s.client.ListObjectsIter(ctx, s.bucket, options)
	if options.WithVersions {
		objects = currentAt(s.asOf, objects)
	}
	for o := range objects {
		if o.Err != nil {
			return s.wrapError(ctx, prefix, o.Err)
		}
		key := strings.TrimPrefix(o.Key, s.prefix)
		if key <= after {
			continue // not every server supports StartAfter
		}
		if err := fn(describeObject(key, o)); err != nil {
			return err
		}
	}
	return s.wrapError(ctx, prefix, ctx.Err())
}

// Delete implements Store.
func (s *s3Store) Delete(ctx context.Context, key string) error {
	ctx, end := beginCall(ctx)
	defer end()
	return s.wrapError(ctx, key, s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
}

// RemovePartialUploads implements Store. The parts of incomplete uploads use space but do not
// appear in object listings.
func (s *s3Store) RemovePartialUploads(ctx context.Context, prefix string, before time.Time) error {
	ctx, end := beginCall(ctx)
	defer end()
	for u := range s.client.ListIncompleteUploads(ctx, s.bucket, s.prefix+prefix, true) {
		if u.Err != nil {
			return s.wrapError(ctx, prefix, u.Err)
		}
		if !u.Initiated.Before(before) {
			continue
		}
		if err := s.client.RemoveIncompleteUpload(ctx, s.bucket, u.Key); err != nil {
			return s.wrapError(ctx, prefix, err)
		}
	}
	return s.wrapError(ctx, prefix, ctx.Err())
}
