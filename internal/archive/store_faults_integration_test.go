//go:build integration

package archive

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// clock is the time of a store, which a test sets.
type clock struct{ behind atomic.Int64 }

func (c *clock) set(behind time.Duration)           { c.behind.Store(int64(behind)) }
func (c *clock) Now() time.Time                     { return time.Now().Add(-time.Duration(c.behind.Load())) }
func (c *clock) Since(t time.Time) time.Duration    { return c.Now().Sub(t) }
func (c *clock) age(s *fileStore, key string) error { return os.Chtimes(s.path(key), c.Now(), c.Now()) }

// serveBucket serves a bucket over HTTP and returns its URL. Requests pass through wrap.
func serveBucket(t *testing.T, c *clock, wrap func(http.Handler) http.Handler) string {
	t.Helper()
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	fake := gofakes3.New(s3mem.New(s3mem.WithTimeSource(c)), gofakes3.WithTimeSource(c), gofakes3.WithTimeSkewLimit(0)).Server()
	fake.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/copies", nil))
	if wrap == nil {
		wrap = func(h http.Handler) http.Handler { return h }
	}
	srv := httptest.NewServer(wrap(fake))
	t.Cleanup(srv.Close)
	return fmt.Sprintf("s3://copies/at?endpoint=%s&region=us-east-1&insecure=true", strings.TrimPrefix(srv.URL, "http://"))
}

// applyLifecycleRule deletes objects older than days, like a bucket's lifecycle rule or find
// -mtime, and returns their names.
func applyLifecycleRule(t *testing.T, s Store, days int) (gone []string) {
	t.Helper()
	err := s.List(t.Context(), "", "", func(i ObjectInfo) error {
		if time.Since(i.Modified) > time.Duration(days)*24*time.Hour {
			gone = append(gone, i.Key)
		}
		return nil
	})
	for _, key := range gone {
		err = errors.Join(err, s.Delete(t.Context(), key))
	}
	if err != nil {
		t.Fatal(err)
	}
	return gone
}

// A lifecycle rule deletes nothing that a recent backup needs, and the archive keeps working
// without about.json.
// Faults: D27 (a store that removes each object after some days)
func TestStoreWithExpiryRule(t *testing.T) {
	for _, kind := range []string{"folder", "bucket"} {
		t.Run(kind, func(t *testing.T) {
			ctx, c := t.Context(), &clock{}
			at := "file://" + t.TempDir()
			if kind == "bucket" {
				at = serveBucket(t, c, nil)
			}
			s, err := OpenStore(at)
			if err != nil {
				t.Fatal(err)
			}
			o := Options{Store: s, Cluster: "shop", Create: true}
			c.set(20 * day)
			a, err := Open(ctx, o)
			if err != nil {
				t.Fatal(err)
			}
			old, err := a.CreateBackup(ctx, source(t, 4, "one", "two"), nil)
			if err != nil {
				t.Fatal(err)
			}
			if f, ok := s.(*fileStore); ok { // its files have the machine's time
				if err := s.List(ctx, "", "", func(i ObjectInfo) error { return c.age(f, i.Key) }); err != nil {
					t.Fatal(err)
				}
			}
			c.set(0)
			next, err := a.CreateBackup(ctx, source(t, 8, "one", "two", "three"), nil)
			if err != nil || next.Sent != int64(len("three")) {
				t.Fatalf("sent %d: %v", next.Sent, err)
			}
			if gone := applyLifecycleRule(t, s, 14); len(gone) != 1 || gone[0] != a.objectKey(old.manifestName()) {
				t.Fatalf("the rule has removed %q, want the old backup only", gone)
			}
			if r, err := a.Check(ctx, true, nil); err != nil || r.Backups != 1 {
				t.Fatalf("%+v, %v", r, err)
			}

			if err := s.Delete(ctx, a.objectKey(metadataName)); err != nil {
				t.Fatal(err)
			}
			reader := Options{Store: s, Cluster: "shop"}
			b, err := Open(ctx, reader)
			if err != nil {
				t.Fatalf("an archive without about.json cannot be read: %v", err)
			}
			if r, err := b.Check(ctx, true, nil); len(r.Problems) != 1 || !strings.Contains(r.Problems[0], metadataName) {
				t.Fatalf("about.json is not missed: %+v, %v", r, err)
			}
			reader.KeyFile = filepath.Join(t.TempDir(), "key")
			if _, err := NewKey(reader.KeyFile); err != nil {
				t.Fatal(err)
			}
			if _, err := Open(ctx, reader); !errors.Is(err, ErrKey) {
				t.Fatalf("opened with a key that it is not encrypted with: %v", err)
			}
			if _, err := a.PutFrames(ctx, frames(t, next.Position, 1, 1)); err != nil {
				t.Fatalf("a running node does not archive any more: %v", err)
			}
			if r, err := a.Check(ctx, true, nil); err != nil {
				t.Fatalf("%+v, %v", r, err)
			}
		})
	}
}

// If the store reports its lifecycle rule, a backup's objects are renewed daily and Check reports
// when they expire.
// Faults: D27 (a store that reports its expiry rule)
func TestExpiryIsReported(t *testing.T) {
	c := &clock{}
	goes := time.Now().Add(30 * 24 * time.Hour).UTC().Truncate(time.Second)
	at := serveBucket(t, c, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("x-amz-expiration", fmt.Sprintf(`expiry-date="%s", rule-id="all"`, goes.Format(http.TimeFormat)))
			h.ServeHTTP(w, r)
		})
	})
	a, err := Open(t.Context(), Options{URL: at, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	c.set(30 * time.Hour)
	for range 2 {
		if _, err := a.CreateBackup(t.Context(), source(t, 4, "one"), nil); err != nil {
			t.Fatal(err)
		}
		c.set(0)
	}
	if gone := applyLifecycleRule(t, a.store, 1); len(gone) != 1 || !strings.Contains(gone[0], "/backups/") {
		t.Errorf("older than a day: %q, want the first backup only", gone)
	}
	if r, err := a.Check(t.Context(), false, nil); err != nil || !r.Expires.Equal(goes) {
		t.Errorf("%+v, %v, want that it expires at %s", r, err, goes)
	}
}

// A bucket with Object Lock requires a checksum for every object, including large and encrypted
// ones.
func TestBucketThatDemandsChecksums(t *testing.T) {
	at := serveBucket(t, &clock{}, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "" {
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `<Error><Code>InvalidRequest</Code><Message>Content-MD5 HTTP header is required for Put Object requests with Object Lock parameters</Message></Error>`)
				return
			}
			h.ServeHTTP(w, r)
		})
	})
	key := filepath.Join(t.TempDir(), "key")
	if _, err := NewKey(key); err != nil {
		t.Fatal(err)
	}
	for cluster, key := range map[string]string{"plain": "", "keyed": key} {
		a, err := Open(t.Context(), Options{URL: at, KeyFile: key, Cluster: cluster, Create: true})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.CreateBackup(t.Context(), source(t, 4, "one", strings.Repeat("large", 2*partBytes/5)), nil); err != nil {
			t.Fatal(err)
		}
		if r, err := a.Check(t.Context(), true, nil); err != nil {
			t.Fatalf("%+v, %v", r, err)
		}
	}
}

// Throttled uploads are retried and arrive complete.
func TestThrottledUploads(t *testing.T) {
	var mu sync.Mutex
	refused := map[string]bool{}
	at := serveBucket(t, &clock{}, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			first := r.Method == http.MethodPut && !refused[r.URL.String()]
			refused[r.URL.String()] = true
			mu.Unlock()
			if first {
				_, _ = io.Copy(io.Discard, r.Body) // it refuses after it has read
				w.WriteHeader(http.StatusServiceUnavailable)
				fmt.Fprint(w, `<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>`)
				return
			}
			h.ServeHTTP(w, r)
		})
	})
	a, err := Open(t.Context(), Options{URL: at, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.CreateBackup(t.Context(), source(t, 4, "one", "two", strings.Repeat("large", 2*partBytes/5)), nil); err != nil {
		t.Fatal(err)
	}
	if r, err := a.Check(t.Context(), true, nil); err != nil {
		t.Fatalf("%+v, %v", r, err)
	}
}

// Foreign objects in the archive are ignored and never deleted.
func TestForeignNames(t *testing.T) {
	forEachStore(t, func(t *testing.T, o Options) {
		ctx := t.Context()
		a, err := Open(ctx, o)
		if err != nil {
			t.Fatal(err)
		}
		b, err := a.CreateBackup(ctx, source(t, 4, "one"), nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.PutFrames(ctx, frames(t, b.Position, 1, 2)); err != nil {
			t.Fatal(err)
		}
		foreign := []string{"log/.nfs000000000001", "log/README", "backups/.nfs02", "backups/list.txt", "objects/x", "objects/ab/.nfs03"}
		if s, ok := a.store.(*remoteStore); ok {
			// As tools make them.
			for _, folder := range []string{"log/", "backups/", "objects/", "objects/ab/"} {
				if err := s.Put(ctx, a.objectKey("")+"/"+folder, strings.NewReader("x"), 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, name := range foreign {
			if err := a.store.Put(ctx, a.objectKey(name), strings.NewReader("x"), 1); err != nil {
				t.Fatal(err)
			}
		}
		if r, err := a.Check(ctx, true, nil); err != nil || r.Backups != 1 || r.Chunks != 1 {
			t.Errorf("check: %+v, %v", r, err)
		}
		if out, err := a.Expire(ctx, RetentionPolicy{Keep: 1, Grace: -1}); err != nil || out.Objects+out.Chunks != 0 {
			t.Errorf("expire: %+v, %v", out, err)
		}
		for _, name := range foreign {
			if _, err := a.store.Stat(ctx, a.objectKey(name)); err != nil {
				t.Errorf("%s was removed: %v", name, err)
			}
		}
	})
}

// If an unsigned request is rejected, the error lists the credential sources that were tried.
func TestMissingCredentials(t *testing.T) {
	at := serveBucket(t, &clock{}, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") == "" {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			h.ServeHTTP(w, r)
		})
	})
	noRole := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(noRole.Close)
	unreadable := t.TempDir() // a folder where a file is expected
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY", "MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD", "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN", "AWS_PROFILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", unreadable)
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(unreadable, "none"))
	u, err := url.Parse(at)
	if err != nil {
		t.Fatal(err)
	}
	s, err := newS3(u, newCredentialChain(noRole.URL))
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Stat(t.Context(), "x")
	for _, want := range []string{"no credentials", "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: not set", unreadable, "the machine's role: 404"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: does not say %q", err, want)
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	if _, err = s.Stat(t.Context(), "x"); !errors.Is(err, ErrNotFound) {
		t.Errorf("with credentials: %v", err)
	}
}
