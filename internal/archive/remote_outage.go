package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/sleep"

	"github.com/minio/minio-go/v7"
)

const (
	// outagePatience is how long one read waits for a bucket (R12). It is well below readerLease.
	outagePatience = 30 * time.Minute
	// firstPatience applies until a read has succeeded, because the address may be wrong.
	firstPatience = 5 * time.Minute
	// outageRetry is the pause between attempts, and outageReport that between messages.
	outageRetry  = 2 * time.Second
	outageReport = 15 * time.Second
)

// outageWaiter lets the reads of a bucket wait for the end of an outage.
type outageWaiter struct {
	report  func(message string) // nil if reads do not wait
	reached atomic.Bool          // a read has succeeded

	mu struct {
		sync.Mutex
		reported time.Time
	}
}

// isOutage reports whether err may end without a change of the settings.
func (w *outageWaiter) isOutage(err error) bool {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return isTemporary(response.StatusCode)
	}
	if response, ok := errors.AsType[azureError](err); ok {
		return isTemporary(response.status)
	}
	if errors.Is(err, errNoToken) {
		return w.reached.Load() // or else there is no identity
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok && lookup.IsNotFound {
		return w.reached.Load() // or else the name is misspelled
	}
	_, socket := errors.AsType[*net.OpError](err)
	request, sent := errors.AsType[net.Error](err)
	return socket || (sent && (request.Timeout() || w.reached.Load())) ||
		errors.Is(err, ErrStalled) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// isTemporary reports whether an HTTP status asks the client to try again.
func isTemporary(status int) bool {
	return (status >= http.StatusInternalServerError && status != http.StatusNotImplemented) ||
		status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

// wait reports whether a read that has ended with err is to be repeated, and pauses if so. since
// holds the time of its first failure; the caller zeroes it when the read makes progress.
func (w *outageWaiter) wait(ctx context.Context, since *time.Time, err error) bool {
	if err == nil {
		w.reached.Store(true)
	}
	if err == nil || w.report == nil || ctx.Err() != nil || !w.isOutage(err) {
		return false
	}
	if since.IsZero() {
		*since = time.Now()
	}
	patience := firstPatience
	if w.reached.Load() {
		patience = outagePatience
	}
	left := patience - time.Since(*since)
	if left <= 0 {
		return false
	}
	w.announce(left, err)
	return sleep.For(ctx, outageRetry) == nil
}

// announce reports the outage once for all concurrent reads.
func (w *outageWaiter) announce(left time.Duration, cause error) {
	if request, ok := errors.AsType[*url.Error](cause); ok {
		cause = request.Err // without the long URL
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.mu.reported) >= outageReport {
		w.mu.reported = time.Now()
		w.report(fmt.Sprintf("waiting up to %s for the archive, and keeping what was fetched: %v",
			left.Round(time.Second), cause))
	}
}

// retry calls read until an outage has ended.
func (w *outageWaiter) retry(ctx context.Context, read func() error) error {
	var since time.Time
	for {
		if err := read(); !w.wait(ctx, &since, err) {
			return err
		}
	}
}
