//go:build integration

package archive

import (
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"repld/test/support/azurite"
)

// emptyStores has a function for each kind of store, which returns the URL of an empty one.
var emptyStores = map[string]func(*testing.T) string{
	"file":  func(t *testing.T) string { return "file://" + t.TempDir() },
	"s3":    func(t *testing.T) string { return serveBucket(t, &clock{}, nil) },
	"azure": func(t *testing.T) string { return azurite.Start(t).URL("at") },
}

func TestStoreContract(t *testing.T) {
	for kind, create := range emptyStores {
		t.Run(kind, func(t *testing.T) { checkContract(t, create(t)) })
	}
}

// checkContract checks what [Store] promises.
func checkContract(t *testing.T, url string) {
	s, err := OpenStore(url)
	must(t, err)
	for name, check := range map[string]func(*testing.T, Store){
		"content":       checkContent,
		"failed upload": checkFailedUpload,
		"listing":       checkListing,
		"renewal":       checkRenewal,
		"copy":          checkCopy,
		"deletion":      checkDeletion,
	} {
		t.Run(name, func(t *testing.T) { check(t, s) })
	}
}

func putString(t *testing.T, s Store, key, content string) {
	t.Helper()
	must(t, s.Put(t.Context(), key, io.MultiReader(strings.NewReader(content)), int64(len(content))))
}

func wantContent(t *testing.T, s Store, key, want string) ObjectInfo {
	t.Helper()
	r, err := s.Get(t.Context(), key)
	must(t, err)
	defer r.Close()
	got, err := io.ReadAll(r)
	must(t, err)
	i, err := s.Stat(t.Context(), key)
	must(t, err)
	if string(got) != want || i.Key != key || i.Size != int64(len(want)) || i.Modified.IsZero() || i.Cold {
		t.Fatalf("%s is %.20q, %+v; want %.20q, %d bytes", key, got, i, want, len(want))
	}
	return i
}

func checkContent(t *testing.T, s Store) {
	text := strings.Repeat(rand.Text(), partBytes/20)
	for _, size := range []int{0, partBytes + 1, partBytes, 1} {
		putString(t, s, "content/k", text[:size])
		wantContent(t, s, "content/k", text[:size])
	}
}

func checkCopy(t *testing.T, s Store) {
	putString(t, s, "copy/from", "first")
	must(t, s.(copier).Copy(t.Context(), "copy/from", "copy/new/to"))
	putString(t, s, "copy/from", "second")
	must(t, s.Delete(t.Context(), "copy/from"))
	wantContent(t, s, "copy/new/to", "first")
	if s.(copier).Copy(t.Context(), "copy/from", "copy/other") == nil {
		t.Error("a missing object was copied")
	}
}

func checkFailedUpload(t *testing.T, s Store) {
	putString(t, s, "failed/old", "kept")
	for _, size := range []int{1, partBytes + 1} {
		for _, key := range []string{"failed/old", "failed/new"} {
			r := io.MultiReader(strings.NewReader(strings.Repeat("x", size)), failingReader{})
			if err := s.Put(t.Context(), key, r, int64(size)+1); !errors.Is(err, errBroken) {
				t.Errorf("%s, %d bytes: %v", key, size, err)
			}
		}
	}
	if keys := listKeys(t, s, "failed/", ""); keys != "failed/old" {
		t.Errorf("objects: %s", keys)
	}
	must(t, s.RemovePartialUploads(t.Context(), "failed/", time.Now().Add(time.Hour)))
	wantContent(t, s, "failed/old", "kept")
}

func checkListing(t *testing.T, s Store) {
	for _, key := range []string{"l/b", "l/a/1", "l/a-1", "l/Z", "l2/a"} {
		putString(t, s, key, "x")
	}
	for _, tc := range []struct{ prefix, after, want string }{
		{"l/", "", "l/Z l/a-1 l/a/1 l/b"},
		{"l/a", "a", "l/a-1 l/a/1"},
		{"l/", "l/a-1", "l/a/1 l/b"},
		{"l", "l/a/~", "l/b l2/a"},
		{"none/", "", ""},
	} {
		if got := listKeys(t, s, tc.prefix, tc.after); got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
	var seen []ObjectInfo
	err := s.List(t.Context(), "l/", "", func(i ObjectInfo) error {
		seen = append(seen, i)
		return ErrStop
	})
	if err != ErrStop || len(seen) != 1 || seen[0].Size != 1 || seen[0].Modified.IsZero() {
		t.Errorf("a listing that stops: %+v, %v", seen, err)
	}
}

func checkRenewal(t *testing.T, s Store) {
	putString(t, s, "renewed", "x")
	written := wantContent(t, s, "renewed", "x").Modified
	tick := time.Tick(100 * time.Millisecond) // a store may count whole seconds
	for range 100 {
		<-tick
		must(t, s.Renew(t.Context(), "renewed"))
		if wantContent(t, s, "renewed", "x").Modified.After(written) {
			return
		}
	}
	t.Error("the object keeps its time")
}

func checkDeletion(t *testing.T, s Store) {
	putString(t, s, "deleted", "x")
	for range 2 {
		must(t, s.Delete(t.Context(), "deleted"))
	}
	if s.Renew(t.Context(), "deleted") == nil {
		t.Error("a missing object was renewed")
	}
	_, getErr := s.Get(t.Context(), "deleted")
	_, statErr := s.Stat(t.Context(), "deleted")
	if !errors.Is(getErr, ErrNotFound) || !errors.Is(statErr, ErrNotFound) {
		t.Errorf("Get: %v; Stat: %v", getErr, statErr)
	}
}

// Google's S3 interface reports that a deleted object was missing.
func TestDeleteAnsweredWith404(t *testing.T) {
	for code, succeeds := range map[string]bool{"NoSuchKey": true, "NoSuchBucket": false} {
		s, err := OpenStore(serveBucket(t, &clock{}, func(http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				refuse(w, r, http.StatusNotFound, code)
			})
		}))
		must(t, err)
		if err := s.Delete(t.Context(), "k"); (err == nil) != succeeds {
			t.Errorf("%s: %v", code, err)
		}
	}
}
