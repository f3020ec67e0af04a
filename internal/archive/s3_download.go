package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// maxResumes is how often in a row a download or listing is resumed without receiving anything.
// The client library repeats a request that fails before its response begins, but not later.
const maxResumes = 3

// isCut reports whether err is the end of a connection in the middle of a response.
func isCut(err error) bool {
	_, beforeResponse := errors.AsType[*url.Error](err)
	_, network := errors.AsType[*net.OpError](err)
	return !beforeResponse && (network || errors.Is(err, io.ErrUnexpectedEOF))
}

// Get implements Store.
func (s *s3Store) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return s.download(ctx, key, "")
}

// download opens a version of an object, by default the current one.
func (s *s3Store) download(ctx context.Context, key, version string) (io.ReadCloser, error) {
	d := &s3Download{store: s, ctx: ctx, key: key, version: version}
	if err := s.outage.retry(ctx, d.request); err != nil {
		return nil, err
	}
	return d, nil
}

// s3Download reads an object. If a response is cut or stalls, it requests the rest.
type s3Download struct {
	store   *s3Store
	ctx     context.Context
	key     string
	version string

	etag    string
	offset  int64     // bytes returned so far
	resumes int       // since offset last grew
	failing time.Time // see [outageWaiter.wait]
	failed  bool      // it cannot be resumed
	err     error     // of the current response

	// The current response.
	body io.ReadCloser
	skip int64 // bytes before offset, from a server that ignores ranges
	call context.Context
	end  func()
}

// request opens the object at d.offset.
func (d *s3Download) request() error {
	options := minio.GetObjectOptions{VersionID: d.version}
	if d.offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	s := d.store
	call, end := beginCall(d.ctx)
	core := minio.Core{Client: s.client}
	body, info, header, err := core.GetObject(call, s.bucket, s.prefix+d.key, options)
	if err != nil {
		defer end()
		return s.wrapError(call, d.key, err)
	}
	d.body, d.call, d.end = body, call, end
	d.skip = 0
	switch part := header.Get("Content-Range"); {
	case d.offset == 0:
		d.etag = info.ETag
	case info.ETag != d.etag:
		// Each upload is encrypted differently, so parts of two would look like damage.
		return errors.New("the object was written again meanwhile")
	case part == "":
		d.skip = d.offset
	case !strings.HasPrefix(part, fmt.Sprintf("bytes %d-", d.offset)):
		return fmt.Errorf("the store sent %q", part)
	}
	return nil
}

// Read implements [io.Reader].
func (d *s3Download) Read(p []byte) (int, error) {
	for len(p) > 0 && (d.err == nil || d.resume()) {
		n, err := d.body.Read(p)
		if err != io.EOF {
			err = d.store.wrapError(d.call, d.key, err)
		}
		d.err = err
		if d.skip > 0 {
			skipped := min(d.skip, int64(n))
			d.skip -= skipped
			n = copy(p, p[skipped:n])
		}
		if n > 0 {
			d.offset += int64(n)
			d.resumes = 0
			d.failing = time.Time{}
			return n, nil
		}
	}
	return 0, d.err
}

// resume replaces a response that has failed, and reports whether reading can go on.
func (d *s3Download) resume() bool {
	if d.err == io.EOF || d.ctx.Err() != nil || d.failed {
		return false
	}
	stalledAgain := d.resumes > 0 && errors.Is(d.err, ErrStalled)
	atOnce := d.resumes < maxResumes && !stalledAgain
	if !atOnce && !d.store.outage.wait(d.ctx, &d.failing, d.err) {
		return false
	}
	d.resumes++
	_ = d.Close() // it has failed already
	if err := d.store.outage.retry(d.ctx, d.request); err != nil {
		// err may wrap io.EOF, which a caller would take for the end of the object.
		d.err = fmt.Errorf("%w; resume at byte %d: %v", d.err, d.offset, err)
		d.failed = true
		return false
	}
	return true
}

// Close implements [io.Closer].
func (d *s3Download) Close() error {
	defer d.end()
	return d.body.Close()
}
