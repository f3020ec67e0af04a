//go:build integration

package archive

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// R12: every call ends if the store goes silent, before or in the middle of its response.
func TestStalledStore(t *testing.T) {
	const before, within = 1, 2
	var stall atomic.Int32
	store, err := OpenStore(serveBucket(t, &clock{}, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if stall.Load() == 0 {
				next.ServeHTTP(w, r)
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			if stall.Load() == within {
				w.Header().Set("Content-Length", "100")
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				_, _ = io.WriteString(w, "<ListBucketResult>")
				w.(http.Flusher).Flush()
			}
			<-r.Context().Done()
		})
	}))
	if err != nil {
		t.Fatal(err)
	}
	store.(*remoteStore).transport.timeout = 100 * time.Millisecond
	ctx := t.Context()
	get := func() error {
		r, err := store.Get(ctx, "k")
		if err != nil {
			return err
		}
		defer r.Close()
		_, err = io.ReadAll(r)
		return err
	}
	list := func() error { return store.List(ctx, "", "", func(ObjectInfo) error { return nil }) }
	for mode, calls := range map[int32][]func() error{
		within: {get, list},
		before: {
			get, list,
			func() error { return store.Put(ctx, "k", strings.NewReader("v"), 1) },
			func() error { _, err := store.Stat(ctx, "k"); return err },
			func() error { return store.Renew(ctx, "k") },
			func() error { return store.Delete(ctx, "k") },
			func() error { return store.RemovePartialUploads(ctx, "", time.Now()) },
		},
	} {
		stall.Store(mode)
		for i, call := range calls {
			if err := call(); !errors.Is(err, ErrStalled) {
				t.Errorf("stall %d, call %d: %v", mode, i, err)
			}
		}
	}
}
