package archive

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/wal"
)

// failingStore returns an error in the middle of each object.
type failingStore struct {
	Store
	on bool
}

var errBroken = errors.New("storage: the message of the network broke off")

func (b *failingStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	r, err := b.Store.Get(ctx, key)
	if err != nil || !b.on || strings.HasSuffix(key, metadataName) {
		return r, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(io.LimitReader(r, 300), failingReader{}), r}, nil
}

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errBroken }

// No store error is reported as damage, but a truncated object is.
func TestStoreErrorIsNoDamage(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		dir := t.TempDir()
		s := &failingStore{Store: newFileStore(dir)}
		o := Options{Store: s, Cluster: "shop", Create: true}
		if keyed {
			o.KeyFile = filepath.Join(t.TempDir(), "key")
			if _, err := NewKey(o.KeyFile); err != nil {
				t.Fatal(err)
			}
		}
		a, err := Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		b, err := a.CreateBackup(t.Context(), source(t, 4, strings.Repeat("one", 1000)), nil)
		if err != nil {
			t.Fatal(err)
		}
		log := frames(t, b.Position, 1, 10)
		c, err := a.PutFrames(t.Context(), log)
		if err != nil {
			t.Fatal(err)
		}
		reads := map[string]func() error{
			"object": func() error { return a.fetchFile(t.Context(), b.Files[0]) },
			"log":    func() error { return a.ReadChunk(t.Context(), c, func(*wal.Frame) error { return nil }) },
			"backup": func() error { _, err := a.readManifest(t.Context(), b.manifestName()); return err },
		}
		s.on = true
		for what, read := range reads {
			if err := read(); !errors.Is(err, errBroken) || errors.Is(err, ErrDamaged) {
				t.Errorf("key=%t: %s: %v", keyed, what, err)
			}
		}
		s.on = false
		for what, name := range map[string]string{"object": objectName(b.Files[0].Object), "log": c.name(), "backup": b.manifestName()} {
			path := filepath.Join(dir, a.objectKey(name))
			if err := os.Truncate(path, 400); err != nil {
				t.Fatal(err)
			}
			if err := reads[what](); !errors.Is(err, ErrDamaged) {
				t.Errorf("key=%t: %s that was cut short: %v", keyed, what, err)
			}
		}
	}
}

// Expire removes the leftovers of a killed upload and keeps uploads in progress.
func TestInterruptedUploads(t *testing.T) {
	dir := t.TempDir()
	a, err := Open(t.Context(), Options{URL: "file://" + dir, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.CreateBackup(t.Context(), source(t, 4, "one"), nil); err != nil {
		t.Fatal(err)
	}
	old, young := filepath.Join(dir, a.objectKey("log"), tmpPrefix+"1"), filepath.Join(dir, a.objectKey("log"), tmpPrefix+"2")
	if err := os.MkdirAll(filepath.Dir(old), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{old, young} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chtimes(old, time.Time{}, time.Now().Add(-25*time.Hour)); err != nil {
		t.Fatal(err)
	}
	if out, err := a.Expire(t.Context(), RetentionPolicy{Keep: 1}); err != nil || out.Left != "" {
		t.Fatalf("%+v, %v", out, err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, a.objectKey("log"), tmpPrefix+"*")); err != nil || !slices.Equal(left, []string{young}) {
		t.Fatalf("left: %q, %v", left, err)
	}
}

func TestCheckURL(t *testing.T) {
	t.Parallel()
	for text, right := range map[string]bool{
		"file:///backup/repld": true, "s3://copies": true, "s3://copies/shop?endpoint=127.0.0.1:9000&region=eu-west-1&insecure=true": true,
		"file://backup/repld": false, "/backup": false, "s3:///shop?endpoint=127.0.0.1:9000": false, "s3://copies?endpoint=127.0.0.1:9000&forcePathStyle=true": false,
		"s3://copies?endpoint=http://127.0.0.1:9000": false, "s3://copies?insecure=maybe": false, "s3://KEY:SECRET@copies/shop": false, "ftp://copies": false,
	} {
		if err := CheckURL(text); (err == nil) != right || err != nil && strings.Contains(err.Error(), "SECRET@") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
