package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"repld/internal/base/durable"
)

// PinnedCheckpoint is a reference to a checkpoint in a Ring. The checkpoint is not removed until
// Release is called.
type PinnedCheckpoint struct {
	ring *Ring
	e    *ringEntry
	m    Manifest
	done bool

	checked func(n int) // see OnChecked; may be nil
}

// Acquire pins and returns the newest checkpoint that choose accepts, or false if there is none.
// The caller must release it.
func (r *Ring) Acquire(choose func(Manifest) bool) (*PinnedCheckpoint, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := len(r.mu.kept) - 1; i >= 0; i-- {
		if e := r.mu.kept[i]; choose(e.m) {
			e.refs++
			return &PinnedCheckpoint{ring: r, e: e, m: e.m}, true
		}
	}
	return nil, false
}

// Manifest returns the checkpoint's manifest.
func (h *PinnedCheckpoint) Manifest() Manifest { return h.m }

// Dir returns the directory of the checkpoint's files, which must not be modified.
func (h *PinnedCheckpoint) Dir() string { return h.e.dir }

// OnChecked makes Check call step with the size of each read.
func (h *PinnedCheckpoint) OnChecked(step func(n int)) { h.checked = step }

// Check verifies every file against the manifest. The error wraps ErrCorrupt, ErrIncomplete or the
// context's error.
func (h *PinnedCheckpoint) Check(ctx context.Context) error {
	for _, f := range h.m.Files {
		if err := checkFile(ctx, h.ring.o.FS, h.e.dir, f, h.checked); err != nil {
			return fmt.Errorf("check checkpoint %s: %w", h.m.ID, err)
		}
	}
	return nil
}

// Fork creates an independent state with the checkpoint's contents in dir, which must not exist.
// Immutable files are hard-linked and the others are copied. On return, everything is durable
// except dir's entry in its parent directory.
func (h *PinnedCheckpoint) Fork(dir string) error {
	return forkFiles(h.ring.o.FS, h.e.dir, dir, h.m.Files)
}

// Fork is like [PinnedCheckpoint.Fork] for the closed state or the checkpoint in source. If that is
// being deleted, the result may be incomplete.
func Fork(fs vfs.FS, source, dir string) error {
	files, _, err := listFiles(fs, source)
	if err != nil {
		return err
	}
	isManifest := func(f File) bool { return strings.HasPrefix(f.Name, ManifestName) }
	return forkFiles(fs, source, dir, slices.DeleteFunc(files, isManifest))
}

func forkFiles(fs vfs.FS, source, dir string, files []File) error {
	err := fs.MkdirAll(dir, 0o700)
	for _, f := range files {
		if err != nil {
			break
		}
		from, to := fs.PathJoin(source, f.Name), fs.PathJoin(dir, f.Name)
		if isImmutable(f.Name) {
			err = vfs.LinkOrCopy(fs, from, to)
		} else {
			err = vfs.Copy(fs, from, to) // Copy syncs the file
		}
	}
	if err == nil {
		err = durable.SyncDir(fs, dir)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("fork checkpoint %s: %w", source, err), fs.RemoveAll(dir))
	}
	return nil
}

// Drop removes a corrupt checkpoint from the ring. Its files are deleted once it is released.
func (h *PinnedCheckpoint) Drop() {
	h.ring.mu.Lock()
	defer h.ring.mu.Unlock()
	if !h.e.dropped {
		h.ring.dropLocked(h.e)
	}
}

// Release unpins the checkpoint. Further calls do nothing.
func (h *PinnedCheckpoint) Release() {
	if !h.done {
		h.done = true
		h.ring.release(h.e)
	}
}
