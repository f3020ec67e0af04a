//go:build integration

package archive

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/wal"
)

// forEachStore calls fn for each kind of store, with and without a key.
func forEachStore(t *testing.T, fn func(t *testing.T, o Options)) {
	key := filepath.Join(t.TempDir(), "key")
	_, err := NewKey(key)
	must(t, err)
	for kind, create := range emptyStores {
		t.Run(kind, func(t *testing.T) {
			url := create(t)
			for cluster, key := range map[string]string{"plain": "", "encrypted": key} {
				t.Run(cluster, func(t *testing.T) { fn(t, Options{URL: url, KeyFile: key, Cluster: cluster, Create: true}) })
			}
		})
	}
}

// In every kind of store, data can be read back and listed, and is not uploaded twice.
func TestStores(t *testing.T) {
	forEachStore(t, func(t *testing.T, o Options) {
		ctx := t.Context()
		a, err := Open(ctx, o)
		if err != nil {
			t.Fatal(err)
		}
		src := source(t, 4, "one", "two", strings.Repeat("three", 1000))
		b, err := a.CreateBackup(ctx, src, nil)
		if err != nil || b.Sent != b.TotalSize() {
			t.Fatalf("%+v, %v", b, err)
		}
		again := source(t, 8, "one", "changed", strings.Repeat("three", 1000))
		log := frames(t, wal.Position{Epoch: 1, LSN: 4, Hash: 4}, 1, 6)
		again.Position = log[1].End()
		c, err := a.CreateBackup(ctx, again, nil)
		if err != nil || c.Sent != int64(len("changed")) {
			t.Fatalf("the second backup sent %d bytes: %v", c.Sent, err)
		}
		for _, part := range [][]*wal.Frame{log[:2], log[2:3], log[3:]} {
			if _, err := a.PutFrames(ctx, part); err != nil {
				t.Fatal(err)
			}
		}
		o.Create = false
		if a, err = Open(ctx, o); err != nil {
			t.Fatal(err)
		}
		all, err := a.Backups(ctx)
		if err != nil || len(all) != 2 || all[0].ID != b.ID || all[1].ID != c.ID {
			t.Fatalf("%+v, %v", all, err)
		}
		dir := filepath.Join(t.TempDir(), "back")
		if err := a.fetchTo(ctx, all[1], dir); err != nil {
			t.Fatal(err)
		}
		for _, f := range all[1].Files {
			was, _ := os.ReadFile(filepath.Join(again.Dir, f.Name))
			got, err := os.ReadFile(filepath.Join(dir, f.Name))
			if err != nil || !bytes.Equal(was, got) {
				t.Fatalf("%s is %q, was %q: %v", f.Name, got, was, err)
			}
		}
		chunks, err := a.Chunks(ctx)
		if err != nil || len(chunks) != 3 {
			t.Fatalf("%+v, %v", chunks, err)
		}
		path, err := ReplayPath(chunks, b.Position, 0)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		if err := a.Frames(ctx, path)(b.Position, func(*wal.Frame) error { n++; return nil }); err != nil || n != len(log) {
			t.Fatalf("%d frames: %v", n, err)
		}
		out, err := a.Expire(ctx, RetentionPolicy{Keep: 1, Grace: -1})
		if err != nil || len(out.Backups) != 1 || out.Objects != 1 || out.Chunks != 1 {
			t.Fatalf("expired %+v, %v", out, err)
		}
		if err := a.fetchTo(ctx, all[1], filepath.Join(t.TempDir(), "x")); err != nil {
			t.Fatalf("what was kept is gone: %v", err)
		}
		wrong := o
		wrong.KeyFile = filepath.Join(t.TempDir(), "other")
		if _, err := NewKey(wrong.KeyFile); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(ctx, wrong); !errors.Is(err, ErrKey) {
			t.Fatalf("another key: %v", err)
		}
	})
}
