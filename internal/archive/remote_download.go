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
func (s *remoteStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return s.download(ctx, key, "")
}

// download opens a version of an object, by default the current one.
func (s *remoteStore) download(ctx context.Context, key, version string) (io.ReadCloser, error) {
	d := &download{store: s, ctx: ctx, key: key, version: version}
	if err := s.outage.retry(ctx, d.request); err != nil {
		return nil, err
	}
	return d, nil
}

// objectResponse is the response to a request for an object, or for its end.
type objectResponse struct {
	body         io.ReadCloser
	etag         string
	contentRange string // empty if body is the whole object
}

// download reads an object. If a response is cut or stalls, it requests the rest.
type download struct {
	store   *remoteStore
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
func (d *download) request() error {
	s := d.store
	call, end := beginCall(d.ctx)
	r, err := s.service.get(call, d.key, d.version, d.offset)
	if err != nil {
		defer end()
		return s.wrapError(call, d.key, err)
	}
	d.body, d.call, d.end = r.body, call, end
	d.skip = 0
	switch part := r.contentRange; {
	case d.offset == 0:
		d.etag = r.etag
	case r.etag != d.etag:
		// Each upload is encrypted differently, so parts of two would look like damage.
		return errors.New("the object was written again or renewed meanwhile: try again")
	case part == "":
		d.skip = d.offset
	case !strings.HasPrefix(part, fmt.Sprintf("bytes %d-", d.offset)):
		return fmt.Errorf("the store sent %q", part)
	}
	return nil
}

// Read implements [io.Reader].
func (d *download) Read(p []byte) (int, error) {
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
func (d *download) resume() bool {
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
func (d *download) Close() error {
	defer d.end()
	return d.body.Close()
}
