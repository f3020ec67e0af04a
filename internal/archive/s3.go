package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// s3Service keeps objects in a bucket.
type s3Service struct {
	client *minio.Client
	creds  *credentialChain
	bucket string
	prefix string    // see [keyPrefix]
	asOf   time.Time // if set, listings show the bucket as it was then
}

func newS3(u *url.URL, creds *credentialChain) (*remoteStore, error) {
	q := u.Query()
	at, err := parseEndpoint(q, "region", "as_of")
	if err != nil {
		return nil, err
	}
	asOf, err := parseAsOf(q)
	if err != nil {
		return nil, err
	}
	if u.Host == "" {
		return nil, errors.New("archive url: no bucket: want s3://bucket/prefix")
	}
	store, err := newRemoteStore(at)
	if err != nil {
		return nil, err
	}
	client, err := minio.New(cmp.Or(at.address, "s3.amazonaws.com"), &minio.Options{
		Creds: credentials.New(creds), Secure: !at.insecure, Region: q.Get("region"), Transport: store.transport,
	})
	if err != nil {
		return nil, fmt.Errorf("archive: %w", err)
	}
	store.service = &s3Service{client: client, creds: creds, bucket: u.Host, prefix: keyPrefix(u.Path), asOf: asOf}
	return store, nil
}

func (s *s3Service) url(key string) string { return "s3://" + s.bucket + "/" + s.prefix + key }

func (s *s3Service) translate(err error) error {
	switch r := minio.ToErrorResponse(err); {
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
	return err
}

func (s *s3Service) put(ctx context.Context, key string, r io.Reader, size int64) error {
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
	return err
}

// renew copies the object onto itself.
func (s *s3Service) renew(ctx context.Context, key string) error {
	return s.copy(ctx, key, key)
}

func (s *s3Service) copy(ctx context.Context, from, to string) error {
	_, err := s.client.CopyObject(ctx,
		minio.CopyDestOptions{Bucket: s.bucket, Object: s.prefix + to, ReplaceMetadata: true},
		minio.CopySrcOptions{Bucket: s.bucket, Object: s.prefix + from})
	return err
}

func (s *s3Service) get(ctx context.Context, key, version string, offset int64) (objectResponse, error) {
	options := minio.GetObjectOptions{VersionID: version}
	if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, info, header, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+key, options)
	return objectResponse{body: body, etag: info.ETag, contentRange: header.Get("Content-Range")}, err
}

func (s *s3Service) stat(ctx context.Context, key string) (ObjectInfo, error) {
	o, err := s.client.StatObject(ctx, s.bucket, s.prefix+key, minio.StatObjectOptions{})
	if err != nil {
		return ObjectInfo{}, err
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

func (s *s3Service) list(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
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
			return o.Err
		}
		key := strings.TrimPrefix(o.Key, s.prefix)
		if err := fn(describeObject(key, o)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *s3Service) delete(ctx context.Context, key string) error {
	return s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
}

// removePartialUploads removes the parts of incomplete uploads, which use space but do not
// appear in object listings.
func (s *s3Service) removePartialUploads(ctx context.Context, prefix string, before time.Time) error {
	for u := range s.client.ListIncompleteUploads(ctx, s.bucket, s.prefix+prefix, true) {
		if u.Err != nil {
			return u.Err
		}
		if !u.Initiated.Before(before) {
			continue
		}
		if err := s.client.RemoveIncompleteUpload(ctx, s.bucket, u.Key); err != nil {
			return err
		}
	}
	return ctx.Err()
}
