package kv

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/compactions"
)

const (
	// manifestBytes is the size from which Pebble replaces a MANIFEST, once that has more edits
	// than the state has tables.
	manifestBytes = 256 << 10
	// paddingTable is a name that Pebble removes when it opens the state.
	paddingTable = "temporary.000000.dbtmp"
)

// replaceManifest makes Pebble begin a new MANIFEST, and deletes the former ones, which have the
// first and last key of every table that there was. Pebble has no call for that, so
// replaceManifest adds edits until it happens.
func (s *Store) replaceManifest(ctx context.Context) error {
	names, err := s.o.FS.List(s.o.Dir)
	if err != nil {
		return err
	}
	old := map[string]bool{}
	for _, name := range names {
		if strings.HasPrefix(name, "MANIFEST-") {
			old[s.o.FS.PathJoin(s.o.Dir, name)] = true
		}
	}
	for replaced := false; !replaced; {
		current, err := pebble.Peek(s.o.Dir, s.o.FS)
		if err != nil {
			return err
		}
		replaced = current.Exists && !old[current.ManifestFilename]
		// The last edit proves that the switch to the new file has ended, and so is durable.
		if err := cmp.Or(s.padManifest(), context.Cause(ctx)); err != nil {
			return err
		}
	}
	s.manifests.Lock()
	defer s.manifests.Unlock()
	for path := range old {
		if err := s.o.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// padManifest adds a table with one long tombstone after all rows, and removes it again.
func (s *Store) padManifest() error {
	db, path := engineOf(s).db, s.o.FS.PathJoin(s.o.Dir, paddingTable)
	file, err := s.o.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	p := pebbleOptions(s.o, s.health)
	p.EnsureDefaults()
	table := sstable.NewWriter(
		objstorageprovider.NewFileWritable(file), p.MakeWriterOptions(0, db.TableFormat()))
	key := append([]byte(afterAllRows), make([]byte, manifestBytes/16)...)
	if err := errors.Join(table.Delete(key), table.Close()); err != nil {
		return err
	}
	return s.untilFailure(func() error {
		if err := s.acquire(); err != nil {
			return err
		}
		defer s.release()
		if err := db.Ingest(context.Background(), []string{path}); err != nil {
			return err
		}
		return db.Excise(context.Background(), pebble.KeyRange{Start: key, End: compactions.Everything.To})
	})
}
