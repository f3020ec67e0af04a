package snapshot

import (
	"context"
	"errors"
	"slices"

	"repld/internal/base/durable"
)

// AddDigests adds a digest to each checkpoint that has none, the newest first.
func (r *Ring) AddDigests(ctx context.Context) (err error) {
	r.mu.Lock()
	kept := slices.Clone(r.mu.kept)
	r.mu.Unlock()
	for _, e := range slices.Backward(kept) {
		err = errors.Join(err, r.addDigest(ctx, e))
	}
	return err
}

// addDigest adds the digest of the rows to a manifest that has none.
func (r *Ring) addDigest(ctx context.Context, e *ringEntry) error {
	r.digestMu.Lock()
	defer r.digestMu.Unlock()
	if err := r.ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	r.mu.Lock()
	m := e.m
	if e.dropped || r.o.Digest == nil || m.Digest != 0 {
		r.mu.Unlock()
		return nil
	}
	e.refs++
	r.mu.Unlock()
	defer r.release(e)
	var err error
	if m.Digest, m.Keys, err = r.o.Digest(ctx, e.dir); err != nil {
		return err
	}
	fs := r.o.FS
	if err := writeManifest(fs, e.dir, ManifestName+newManifestSuffix, m); err != nil {
		return err
	}
	if err := r.replaceManifest(e, m); err != nil {
		return err
	}
	return durable.SyncDir(fs, e.dir)
}

// replaceManifest puts the new manifest in place, unless that would undo [Ring.ForgetAll].
func (r *Ring) replaceManifest(e *ringEntry, m Manifest) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.dropped {
		return nil
	}
	path := r.o.FS.PathJoin(e.dir, ManifestName)
	if err := r.o.FS.Rename(path+newManifestSuffix, path); err != nil {
		return err
	}
	e.m = m
	return nil
}
