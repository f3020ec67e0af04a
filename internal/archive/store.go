package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/platform"
)

var (
	// ErrNotFound means that an object does not exist.
	ErrNotFound = errors.New("no such object")
	// ErrDamaged means that an object's content does not match its name.
	ErrDamaged = errors.New("object is damaged")
	// ErrVersion means that the archive has an unsupported format.
	ErrVersion = errors.New("unknown archive format")
	// ErrKey means that the key is missing or wrong, or that a key was given for an unencrypted
	// archive.
	ErrKey = errors.New("wrong archive key")
	// ErrCold means that an object must be retrieved from cold storage before it can be read.
	ErrCold = errors.New("the object is in cold storage, and must be retrieved before a restore")
	// ErrGap means that a required part of the log is not archived.
	ErrGap = errors.New("gap in the archived log")
	// ErrHistory means that a position is not in the history being followed. It wraps ErrGap,
	// because no log continues from that position.
	ErrHistory = fmt.Errorf("%w: another history", ErrGap)
)

// ObjectInfo describes an object in a store.
type ObjectInfo struct {
	Key      string
	Size     int64     // bytes as stored
	Modified time.Time // by the store's clock
	Expires  time.Time // when a lifecycle rule deletes it; zero if unknown
	// Cold is set in a storage class such as Glacier. The object can then be read only while it is
	// Retrieved, which [Store.List] does not report.
	Cold, Retrieved bool

	version string // in a listing of a [pastBucket]
}

// A new backup renews the timestamp of a reused object that is older than these limits. Under a
// lifecycle rule, a backup thus stays complete for at least the rule's period minus renewAfter.
// Objects without a known rule are renewed less often, because renewal uses space in a versioned
// bucket.
const (
	renewExpiring = 24 * time.Hour
	renewAfter    = 7 * renewExpiring
)

// needsRenewal reports whether an object that is being reused must be renewed.
func (i ObjectInfo) needsRenewal(now time.Time) bool {
	age := now.Sub(i.Modified)
	return age > renewAfter || !i.Expires.IsZero() && age > renewExpiring
}

// Store is an object store. Keys are relative paths of [A-Za-z0-9._/-]. Implementations are safe
// for concurrent use. A store may refuse to overwrite, renew or delete: see [IsRefused].
type Store interface {
	// Put writes an object atomically and durably. size is the length of r.
	Put(ctx context.Context, key string, r io.Reader, size int64) error
	// Get opens an object, or returns ErrNotFound or ErrCold.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// Stat describes an object, or returns ErrNotFound.
	Stat(ctx context.Context, key string) (ObjectInfo, error)
	// List calls fn with each object whose key begins with prefix and sorts after the key after,
	// in the order of keys, until fn returns an error.
	List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error
	// Renew sets an object's modification time to now. If it fails, the object must be uploaded
	// again.
	Renew(ctx context.Context, key string) error
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
	// RemovePartialUploads removes the leftovers of interrupted Put calls under prefix that started
	// before the given time.
	RemovePartialUploads(ctx context.Context, prefix string, before time.Time) error
}

// copier is a [Store] that can copy an object without transferring it.
type copier interface {
	// Copy durably creates the object to, modified now. If it fails, the object must be uploaded.
	Copy(ctx context.Context, from, to string) error
}

// fileStore keeps objects as files below a folder.
type fileStore struct{ dir string }

const tmpPrefix = ".tmp-"

// newFileStore returns a store for dir. Only Put creates the directory, so reading from a
// misspelled path leaves nothing behind.
func newFileStore(dir string) *fileStore { return &fileStore{dir: dir} }

func (s *fileStore) path(key string) string { return filepath.Join(s.dir, filepath.FromSlash(key)) }

// Put implements Store. It writes and syncs a temporary file, renames it and syncs the directory.
// What root creates gets the owner of its directory, so that the nodes can still use the archive.
func (s *fileStore) Put(ctx context.Context, key string, r io.Reader, _ int64) (err error) {
	path := s.path(key)
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	if err := mkdirAllSynced(filepath.Dir(path), s.dir); err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	f, err := os.CreateTemp(filepath.Dir(path), tmpPrefix+"*")
	if err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	_, err = copyContent(ctx, &writeBackFile{file: f}, r)
	err = errors.Join(err, f.Sync(), f.Close())
	platform.InheritOwner(f.Name())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // best effort
		return fmt.Errorf("write %s: %w", path, err)
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(path))
}

// Copy implements copier with a hard link. Put replaces a file, so it never changes the other name.
func (s *fileStore) Copy(ctx context.Context, from, to string) error {
	if err := s.Renew(ctx, from); err != nil {
		return err
	}
	dir := filepath.Dir(s.path(to))
	if err := mkdirAllSynced(dir, s.dir); err != nil {
		return err
	}
	// Two files of a backup may have the same content.
	if err := os.Link(s.path(from), s.path(to)); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return durable.SyncDir(vfs.Default, dir)
}

// mkdirAllSynced creates the directories from base down to dir and syncs each parent.
func mkdirAllSynced(dir, base string) error {
	if _, err := os.Stat(dir); err == nil || len(dir) <= len(base) {
		return nil
	}
	if err := mkdirAllSynced(filepath.Dir(dir), base); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	platform.InheritOwner(dir)
	return durable.SyncDir(vfs.Default, filepath.Dir(dir))
}

// Get implements Store.
func (s *fileStore) Get(_ context.Context, key string) (io.ReadCloser, error) {
	f, err := os.Open(s.path(key))
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", s.path(key), ErrNotFound)
	}
	return f, err
}

// Stat implements Store.
func (s *fileStore) Stat(_ context.Context, key string) (ObjectInfo, error) {
	st, err := os.Stat(s.path(key))
	if errors.Is(err, os.ErrNotExist) {
		return ObjectInfo{}, fmt.Errorf("%s: %w", s.path(key), ErrNotFound)
	}
	if err != nil {
		return ObjectInfo{}, err
	}
	return ObjectInfo{Key: key, Size: st.Size(), Modified: st.ModTime()}, nil
}

// List implements Store.
func (s *fileStore) List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	return s.walk(ctx, prefix, after, func(i ObjectInfo) error {
		if strings.HasPrefix(path.Base(i.Key), tmpPrefix) {
			return nil
		}
		return fn(i)
	})
}

// walk is like List, but includes temporary files. It skips the file system's own directories.
func (s *fileStore) walk(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	return s.walkFolder(ctx, prefix[:strings.LastIndexByte(prefix, '/')+1], prefix, after, fn)
}

// walkFolder walks the folder whose keys begin with folder, which is empty or ends in a slash.
func (s *fileStore) walkFolder(ctx context.Context, folder, prefix, after string, fn func(ObjectInfo) error) error {
	keys, err := s.keysIn(folder, prefix, after)
	for _, key := range keys {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			break
		}
		if strings.HasSuffix(key, "/") {
			err = s.walkFolder(ctx, key, prefix, after, fn)
		} else if i, statErr := s.Stat(ctx, key); statErr == nil {
			err = fn(i)
		} else if !errors.Is(statErr, ErrNotFound) {
			err = statErr
		}
	}
	return err
}

// keysIn returns the sorted keys of the entries of a folder that a walk must visit. Those of
// folders end in a slash.
func (s *fileStore) keysIn(folder, prefix, after string) (keys []string, err error) {
	dir, err := os.Open(s.path(folder))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer dir.Close()
	for {
		entries, err := dir.ReadDir(1024)
		for _, e := range entries {
			key := folder + e.Name()
			if e.IsDir() {
				key += "/"
			}
			own := e.IsDir() && (e.Name() == "lost+found" || e.Name() == ".snapshot")
			if !own && strings.HasPrefix(key, prefix) && (key > after || e.IsDir() && strings.HasPrefix(after, key)) {
				keys = append(keys, key)
			}
		}
		if err == io.EOF {
			slices.Sort(keys)
			return keys, nil
		} else if err != nil {
			return nil, err
		}
	}
}

// Renew implements Store.
func (s *fileStore) Renew(_ context.Context, key string) error {
	return os.Chtimes(s.path(key), time.Time{}, time.Now())
}

// RemovePartialUploads implements Store.
func (s *fileStore) RemovePartialUploads(ctx context.Context, prefix string, before time.Time) error {
	return s.walk(ctx, prefix, "", func(i ObjectInfo) error {
		if strings.HasPrefix(path.Base(i.Key), tmpPrefix) && i.Modified.Before(before) {
			return s.Delete(ctx, i.Key)
		}
		return nil
	})
}

// Delete implements Store.
func (s *fileStore) Delete(_ context.Context, key string) error {
	err := os.Remove(s.path(key))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// ctxReader is a reader that fails once its context ends.
type ctxReader struct {
	ctx context.Context
	r   io.Reader
}

func (c ctxReader) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(b)
}
