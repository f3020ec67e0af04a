package archive

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// failingCopier is a store that offers copies, and refuses each.
type failingCopier struct{ Store }

func (failingCopier) Copy(context.Context, string, string) error { return os.ErrPermission }

func TestFirstBackupTakesSoundObjectsOfEarlierGenerations(t *testing.T) {
	for fault, sent := range map[string]int64{"none": 0, "damaged": 3, "missing": 3, "no copies": 8} {
		t.Run(fault, func(t *testing.T) {
			ctx, files := t.Context(), newFileStore(t.TempDir())
			o := Options{Store: files, Cluster: "shop", Create: true}
			if fault == "no copies" {
				o.Store = failingCopier{files}
			}
			parent, err := Open(ctx, o)
			must(t, err)
			src := source(t, 4, "one", "three")
			old, err := parent.CreateBackup(ctx, src, nil)
			must(t, err)
			object := files.path(parent.objectKey(objectName(old.Files[0].Object)))
			switch fault {
			case "none":
				must(t, os.RemoveAll(src.Dir)) // no file is read
			case "missing":
				must(t, os.Remove(object))
			case "damaged":
				must(t, os.WriteFile(object, []byte("0ne"), 0o600))
			}
			child, err := parent.BeginGeneration(ctx, "B")
			must(t, err)
			b, err := child.CreateBackup(ctx, src, nil)
			if err != nil || b.Sent != sent {
				t.Fatalf("%d bytes sent, want %d: %v", b.Sent, sent, err)
			}
			_, err = parent.DeleteGeneration(ctx)
			must(t, err)
			must(t, child.fetchTo(ctx, b, t.TempDir()))
		})
	}
}

func TestRestorableFromAncestors(t *testing.T) {
	object := func(h *testHistory) string {
		all, err := h.Backups(h.t.Context())
		must(h.t, err)
		return all[0].Files[0].Object
	}
	coolDown := func(h *testHistory, folder string) {
		h.store = &ruledStore{memStore: h.mem, coldAfter: time.Second, coldOnly: folder}
	}
	for name, spoil := range map[string]func(parent, child *testHistory){
		"sound":          func(_, _ *testHistory) {},
		"no link":        func(_, c *testHistory) { c.removeAll("chain") },
		"no own log":     func(_, c *testHistory) { c.removeAll("log") },
		"no earlier log": func(p, _ *testHistory) { p.removeAll("log") },
		"damaged log":    func(p, _ *testHistory) { must(p.t, p.NoteGap(p.t.Context(), 6)) },
		"rotten log": func(p, _ *testHistory) {
			for key, content := range p.mem.objects {
				if strings.HasPrefix(key, p.objectKey("log")) {
					content[len(content)/8] ^= 1
				}
			}
		},
		"cold log":       func(_, c *testHistory) { coolDown(c, "log") },
		"cold object":    func(_, c *testHistory) { coolDown(c, "objects") },
		"no object":      func(p, _ *testHistory) { p.removeAll("objects") },
		"short object":   func(p, _ *testHistory) { p.mem.objects[p.objectKey(objectName(object(p)))] = nil },
		"damaged object": func(p, _ *testHistory) { must(p.t, p.putEmpty(p.t.Context(), damagedNote(object(p)))) },
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, func(t *testing.T, h *testHistory) {
				child := h.fork(4)
				spoil(h, child)
				if got, err := child.RestorableFromAncestors(t.Context()); err != nil || got != (name == "sound") {
					t.Errorf("restorable: %t, %v", got, err)
				}
			})
		})
	}
}

// The checksum of the snapshot covers the way from the node's disk to the restored one.
func TestSnapshotChecksumIsVerifiedBothWays(t *testing.T) {
	a, src := openMemArchive(t, &memStore{}, 0), source(t, 4, "one")
	must(t, os.WriteFile(filepath.Join(src.Dir, src.Files[0].Name), []byte("0ne"), 0o600))
	if _, err := a.CreateBackup(t.Context(), src, nil); !errors.Is(err, errFileChanged) {
		t.Errorf("backup: %v", err)
	}
	b := backupAt(t, a, src.Position, "0ne")
	b.Files[0].Hash = src.Files[0].Hash
	if err := a.fetchTo(t.Context(), b, t.TempDir()); !errors.Is(err, ErrDamaged) {
		t.Errorf("fetch: %v", err)
	}
}

// spoilingStore changes a local file when an upload begins.
type spoilingStore struct {
	Store
	path string
}

func (s spoilingStore) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	return errors.Join(os.WriteFile(s.path, []byte("0ne"), 0o600), s.Store.Put(ctx, key, r, size))
}

func TestFileThatChangesAfterHashingIsNotStored(t *testing.T) {
	mem, src := &memStore{}, source(t, 4, "one")
	a := openMemArchive(t, mem, 0)
	a.store = spoilingStore{mem, filepath.Join(src.Dir, src.Files[0].Name)}
	if _, err := a.CreateBackup(t.Context(), src, nil); !errors.Is(err, errFileChanged) || len(mem.objects) != 1 {
		t.Errorf("%d objects, want only about.json: %v", len(mem.objects), err)
	}
}
