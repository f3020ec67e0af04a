package archive

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

const failingContent = "0123456789"

// failingBucket has one object. It sends half of it at a time, and is down after each response.
type failingBucket struct {
	url      string
	outage   time.Duration
	down     func(*http.Request) (*http.Response, error)
	until    time.Time
	sent     int
	messages int
}

func (b *failingBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	if time.Now().Before(b.until) {
		return b.down(r)
	}
	b.until = time.Now().Add(b.outage)
	w := httptest.NewRecorder()
	if r.URL.Query().Has("list-type") {
		_, err := w.WriteString(
			"<ListBucketResult><Contents><Key>k</Key></Contents></ListBucketResult>")
		return w.Result(), err
	}
	if r.URL.Query().Get("comp") == "list" {
		_, err := w.WriteString(blobPage("", "k"))
		return w.Result(), err
	}
	r = r.Clone(r.Context())
	for name, values := range r.Header {
		if strings.EqualFold(name, "X-Ms-Range") {
			r.Header["Range"] = values
		}
	}
	http.ServeContent(w, r, "k", time.Now(), strings.NewReader(failingContent))
	response := w.Result()
	if half := len(failingContent) / 2; w.Body.Len() > half {
		w.Body.Truncate(half)
		response.Body = io.NopCloser(io.MultiReader(w.Body, iotest.ErrReader(io.ErrUnexpectedEOF)))
	}
	b.sent += w.Body.Len()
	return response, nil
}

// read lists, describes and downloads the object.
func (b *failingBucket) read(ctx context.Context) (content []byte, err error) {
	store, err := openStore(b.url, func(string) {
		b.messages++
	})
	if err != nil {
		return nil, err
	}
	store.(*remoteStore).transport.next = b
	if _, err := store.Stat(ctx, "k"); err != nil {
		return nil, err
	}
	err = store.List(ctx, "", "", func(i ObjectInfo) error {
		if _, err := store.Stat(ctx, i.Key); err != nil {
			return err
		}
		r, err := store.Get(ctx, i.Key)
		if err != nil {
			return err
		}
		defer r.Close()
		content, err = io.ReadAll(r)
		return err
	})
	return content, err
}

func answerWith(status int) func(*http.Request) (*http.Response, error) {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody}, nil
	}
}

func setTestKeys(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv(azureKeyVariable, testSecret)
}

// forEachService calls test with the URL of a store whose transport it must replace.
func forEachService(t *testing.T, test func(t *testing.T, url string)) {
	setTestKeys(t)
	t.Run("s3", func(t *testing.T) { test(t, "s3://copies?endpoint=bucket.invalid&region=r") })
	t.Run("azure", func(t *testing.T) { test(t, "azure://account/copies?endpoint=blob.invalid") })
}

func TestReadsOutlastOutage(t *testing.T) { forEachService(t, testReadsOutlastOutage) }

func testReadsOutlastOutage(t *testing.T, url string) {
	for name, down := range map[string]func(*http.Request) (*http.Response, error){
		"unavailable": answerWith(http.StatusServiceUnavailable),
		"throttled":   answerWith(http.StatusTooManyRequests),
		"refused": func(*http.Request) (*http.Response, error) {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		},
		"no name": func(*http.Request) (*http.Response, error) {
			return nil, &net.DNSError{IsNotFound: true}
		},
		"silent": func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &failingBucket{url: url, outage: 10 * time.Minute, down: down}
			content, err := b.read(t.Context())
			if string(content) != failingContent || err != nil {
				t.Errorf("%s: read %q: %v", name, content, err)
			}
			if b.sent != len(failingContent) || b.messages < 30 {
				t.Errorf("%s: %d bytes sent, %d messages", name, b.sent, b.messages)
			}
		})
	}
}

// R12: the wait ends, and a refusal is no outage.
func TestOutageWaitIsBounded(t *testing.T) { forEachService(t, testOutageWaitIsBounded) }

func testOutageWaitIsBounded(t *testing.T, url string) {
	for _, tc := range []struct {
		status      int
		first, want time.Duration
	}{
		{http.StatusBadGateway, 0, outagePatience},
		{http.StatusBadGateway, time.Hour, firstPatience},
		{http.StatusForbidden, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			b := &failingBucket{url: url, outage: time.Hour, down: answerWith(tc.status), until: began.Add(tc.first)}
			_, err := b.read(t.Context())
			waited := time.Since(began).Truncate(time.Minute)
			if err == nil || IsLasting(err) || waited != tc.want {
				t.Errorf("%+v: after %s: %v", tc, waited, err)
			}
		})
	}
}
