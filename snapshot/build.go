package snapshot

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// build creates a snapshot and wakes all callers that are waiting for it.
func (m *Manager) build(b *pendingBuild) {
	defer m.work.Done()
	s, err := m.create(b)

	m.mu.Lock()
	defer m.mu.Unlock()
	b.s, b.err = s, err
	m.mu.building = nil
	if s != nil {
		m.mu.kept = append(m.mu.kept, s)
		s.refs = b.waiters
		if s.refs == 0 {
			m.scheduleExpiryLocked(s)
		}
	}
	close(b.done)
}

func (m *Manager) create(b *pendingBuild) (*storedSnapshot, error) {
	start := time.Now()
	if err := m.clearStaging(); err != nil {
		return nil, err
	}
	id, err := newID()
	if err != nil {
		return nil, fmt.Errorf("make snapshot: %w", err)
	}
	dir := m.o.FS.PathJoin(m.o.Dir, id)
	pos, err := m.o.Source.Checkpoint(dir)
	m.mu.Lock()
	b.pos = pos.LSN
	m.mu.Unlock()
	if err == nil && pos.LSN < m.o.LogStart() {
		err = fmt.Errorf("position %s is before the start of the log (LSN %d)", pos, m.o.LogStart())
	}
	var s *storedSnapshot
	if err == nil {
		s, err = m.buildManifest(id, dir, pos, start)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("make snapshot: %w", err), m.o.FS.RemoveAll(dir))
	}
	m.o.Logger.Info("snapshot created", "id", id, "position", pos.String(), "files", len(s.m.Files),
		"bytes", s.m.Bytes(), "duration", time.Since(start))
	return s, nil
}

func newID() (string, error) {
	var nonce [8]byte
	_, err := rand.Read(nonce[:])
	return hex.EncodeToString(nonce[:]), err
}

// clearStaging empties the staging directory on first use, because what an earlier process left
// there may be incomplete.
func (m *Manager) clearStaging() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.swept {
		return nil
	}
	if err := m.o.FS.RemoveAll(m.o.Dir); err != nil {
		return fmt.Errorf("empty staging directory: %w", err)
	}
	if err := m.o.FS.MkdirAll(m.o.Dir, 0o700); err != nil {
		return fmt.Errorf("make staging directory: %w", err)
	}
	m.mu.swept = true
	return nil
}

// buildManifest hashes the files of a checkpoint and builds its manifest. It reuses the known
// hashes of immutable files.
func (m *Manager) buildManifest(id, dir string, pos wal.Position, created time.Time) (*storedSnapshot, error) {
	files, total, err := listFiles(m.o.FS, dir)
	if err != nil {
		return nil, err
	}
	p := Progress{ID: id, Total: total}
	known := map[string]File{}
	if m.o.Ring != nil {
		known = m.o.Ring.sharedFiles(dir)
	}
	maps.Copy(known, m.hashed)
	hashed := map[string]File{}
	for i := range files {
		f := &files[i]
		if old, ok := known[f.Name]; ok && old.Size == f.Size {
			*f, hashed[f.Name] = old, old
			p.Done += f.Size
			continue
		}
		f.Size, f.Hash, err = hashFile(m.ctx, m.o.FS, m.o.FS.PathJoin(dir, f.Name), func(n int) {
			p.Done += int64(n)
			m.o.OnProgress(p)
		})
		if err != nil {
			return nil, fmt.Errorf("hash %s: %w", f.Name, err)
		}
		if isImmutable(f.Name) {
			hashed[f.Name] = *f
		}
	}
	m.hashed = hashed
	man := Manifest{
		Format: Format, Cluster: m.o.Cluster, Group: m.o.Group, ID: id,
		Position: pos, Created: created.UTC().Round(0), Files: files,
	}
	if err := man.validate(); err != nil {
		return nil, err
	}
	return &storedSnapshot{m: man, dir: dir}, nil
}

func listFiles(fs vfs.FS, dir string) (files []File, total int64, err error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, 0, err
	}
	slices.Sort(names)
	for _, name := range names {
		if name == lockName {
			continue
		}
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if err != nil {
			return nil, 0, err
		}
		files = append(files, File{Name: name, Size: info.Size()})
		total += info.Size()
	}
	return files, total, nil
}

// Snapshot is a reference to a snapshot on disk. Its files can be read until Release is called.
type Snapshot struct {
	manager *Manager
	stored  *storedSnapshot
	done    bool
}

// Manifest describes the snapshot. The caller must not change its Files.
func (s *Snapshot) Manifest() Manifest { return s.stored.m }

// Dir returns the directory of the snapshot's files. They must not be modified, or used after
// Release.
func (s *Snapshot) Dir() string { return s.stored.dir }

// Open opens one of the manifest's files for reading.
func (s *Snapshot) Open(name string) (vfs.File, error) {
	if s.done {
		return nil, fmt.Errorf("snapshot file %q: %w", name, ErrClosed)
	}
	want, err := s.stored.m.file(name)
	if err != nil {
		return nil, err
	}
	fs := s.manager.o.FS
	f, err := fs.Open(fs.PathJoin(s.stored.dir, name), vfs.SequentialReadsOption)
	if err != nil {
		return nil, err
	}
	return &hashingFile{File: f, manager: s.manager, want: want, hash: xxhash.New()}, nil
}

// Release drops the reference. The snapshot is kept for a while, so that a receiver can resume.
// Further calls do nothing.
func (s *Snapshot) Release() {
	if s.done {
		return
	}
	s.done = true
	s.manager.release(s.stored)
}
