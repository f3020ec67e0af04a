//go:build integration

package archive

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// openBucket opens an encrypted archive in a local bucket whose requests pass through serve.
func openBucket(
	t *testing.T, c *clock, serve func(http.ResponseWriter, *http.Request, http.Handler),
) *Archive {
	t.Helper()
	at := serveBucket(t, c, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(w, r, h) })
	})
	key := filepath.Join(t.TempDir(), "key")
	_, err := NewKey(key)
	must(t, err)
	a, err := Open(t.Context(), Options{URL: at, KeyFile: key, Cluster: "shop", Create: true})
	must(t, err)
	return a
}

func refuse(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
}

// serveCut sends at most limit bytes of a response.
func serveCut(w http.ResponseWriter, r *http.Request, h http.Handler, limit int) {
	whole := httptest.NewRecorder()
	maps.Copy(whole.Header(), w.Header())
	h.ServeHTTP(whole, r)
	maps.Copy(w.Header(), whole.Header())
	w.Header().Set("Content-Length", fmt.Sprint(whole.Body.Len()))
	w.WriteHeader(whole.Code)
	_, _ = w.Write(whole.Body.Next(limit))
}

func TestCutDownloadResumes(t *testing.T) {
	for name, tc := range map[string]struct {
		limit        func(request int) int
		ignoresRange bool
		rewritten    bool
		requests     int
		fails        bool
	}{
		"every response": {limit: func(int) int { return 1000 }, requests: 10},
		"no ranges": {
			limit: func(n int) int { return n << 12 }, ignoresRange: true, requests: 3,
		},
		"no progress": {limit: func(int) int { return 0 }, requests: 4, fails: true},
		"rewritten": {
			limit: func(int) int { return 1000 }, rewritten: true, requests: 2, fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			var a *Archive
			content := strings.Repeat("one", 3000)
			serve := func(w http.ResponseWriter, r *http.Request, h http.Handler) {
				_, object, ok := strings.Cut(r.URL.Path, "/objects/")
				if r.Method != http.MethodGet || !ok {
					h.ServeHTTP(w, r)
					return
				}
				if tc.ignoresRange {
					r.Header.Del("Range")
				}
				name := "objects/" + object
				if tc.rewritten && a.putOnce(t.Context(), name, []byte(content)) != nil {
					t.Error("the object was not written again")
				}
				serveCut(w, r, h, tc.limit(int(requests.Add(1))))
			}
			a = openBucket(t, &clock{}, serve)
			err := readBack(t, a, mustBackUp(t, a, source(t, 4, content)))
			n := int(requests.Load())
			if (err != nil) != tc.fails || errors.Is(err, ErrDamaged) || n != tc.requests {
				t.Errorf("after %d requests: %v", n, err)
			}
		})
	}
}

func TestCutListingResumes(t *testing.T) {
	var listings atomic.Int32
	a := openBucket(t, &clock{}, func(w http.ResponseWriter, r *http.Request, h http.Handler) {
		if r.URL.Query().Has("prefix") && listings.Add(1)%2 == 1 {
			serveCut(w, r, h, 100)
			return
		}
		h.ServeHTTP(w, r)
	})
	must(t, readBack(t, a, mustBackUp(t, a, source(t, 4, "one"))))
}

func TestStorageClasses(t *testing.T) {
	const class, restore = "X-Amz-Storage-Class", "X-Amz-Restore"
	const retrieved = `ongoing-request="false", expiry-date="Fri, 21 Dec 2040 00:00:00 GMT"`
	for _, tc := range []struct {
		header           http.Header
		readable, reused bool
	}{
		{header: http.Header{class: {"GLACIER"}}},
		{header: http.Header{class: {"DEEP_ARCHIVE"}, restore: {`ongoing-request="true"`}}},
		{header: http.Header{"X-Amz-Archive-Status": {"ARCHIVE_ACCESS"}}},
		{header: http.Header{class: {"GLACIER"}, restore: {retrieved}}, readable: true},
		{header: http.Header{class: {"GLACIER_IR"}}, readable: true, reused: true},
	} {
		var moved atomic.Bool
		a := openBucket(t, &clock{}, func(w http.ResponseWriter, r *http.Request, h http.Handler) {
			switch {
			case !moved.Load() || !strings.Contains(r.URL.Path, "/objects/"):
			case r.Method == http.MethodPut:
				moved.Store(false)
			case r.Method == http.MethodGet && !tc.readable:
				refuse(w, r, http.StatusForbidden, "InvalidObjectState")
				return
			default:
				maps.Copy(w.Header(), tc.header)
			}
			h.ServeHTTP(w, r)
		})
		src := source(t, 4, "one")
		old := mustBackUp(t, a, src)
		moved.Store(true)
		if _, err := a.Check(t.Context(), false, nil); (err == nil) != tc.readable {
			t.Errorf("%v: check: %v", tc.header, err)
		}
		if err := readBack(t, a, old); errors.Is(err, ErrCold) == tc.readable {
			t.Errorf("%v: read: %v", tc.header, err)
		}
		b := mustBackUp(t, a, src)
		if err := readBack(t, a, b); err != nil || (b.Sent == 0) != tc.reused {
			t.Errorf("%v: sent %d bytes: %v", tc.header, b.Sent, err)
		}
	}
}

func TestLockedBucket(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusConflict} {
		c := &clock{}
		c.set(8 * day)
		var mu sync.Mutex
		written := map[string]bool{}
		a := openBucket(t, c, func(w http.ResponseWriter, r *http.Request, h http.Handler) {
			mu.Lock()
			defer mu.Unlock()
			if r.Method == http.MethodPut || r.Method == http.MethodDelete {
				if written[r.URL.Path] {
					refuse(w, r, status, "Locked")
					return
				}
				written[r.URL.Path] = true
			}
			h.ServeHTTP(w, r)
		})
		must(t, a.ClaimForHistory(t.Context(), "OWN"))
		mustBackUp(t, a, source(t, 4, "same"))
		c.set(0)
		b := mustBackUp(t, a, source(t, 4, "same", "same", "same", ""))
		for range 2 {
			must(t, a.ClaimForHistory(t.Context(), "OWN"))
			mustPut(t, a, frames(t, b.Position, 1, 1))
			must(t, CheckWritable(t.Context(), a.o.URL, "a"))
		}
		must(t, readBack(t, a, b))
	}
}
