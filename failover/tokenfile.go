package failover

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/envelope"
	"repld/internal/base/platform"
	"repld/internal/base/strictjson"
)

// createRevision stores rec under its revision's name, and returns false if the name is taken. The
// content is synced before the name appears, and the name before link returns. A failed link or
// directory sync, or a failed write to the node's own disk, fails the store permanently (R10).
func (s *FileStore) createRevision(rec Record) (bool, error) {
	doc, err := json.Marshal(rec)
	if err != nil || len(doc) > maxTokenSize-envelope.HeaderSize {
		return false, fmt.Errorf("token: %w: record of %d bytes: %w", ErrInvalid, len(doc), err)
	}
	tmp := s.o.FS.PathJoin(s.o.Dir, tempPrefix+rand.Text())
	err = durable.WriteFile(s.o.FS, tmp, envelope.Encode(tokenMagic, rec.Rev, doc))
	if err != nil && s.o.Shared {
		// No node can have seen the file, and the next attempt writes a new one.
		_ = s.o.FS.Remove(tmp) // it may not exist
		return false, fmt.Errorf("token revision %d in %s: %w", rec.Rev, s.o.Dir, err)
	}
	if err == nil {
		err = s.o.FS.Link(tmp, s.path(rec.Rev))
	}
	taken := errors.Is(err, fs.ErrExist)
	if taken {
		taken, err = !s.sameFile(tmp, s.path(rec.Rev)), nil
	}
	if rm := s.o.FS.Remove(tmp); rm != nil && !errors.Is(rm, fs.ErrNotExist) {
		err = errors.Join(err, rm)
	}
	err = errors.Join(err, durable.SyncDir(s.o.FS, s.o.Dir))
	if err != nil {
		return false, s.fail(fmt.Errorf("token revision %d in %s: %w: %w", rec.Rev, s.o.Dir, ErrFailed, err))
	}
	return !taken, nil
}

// sameFile reports whether two names refer to the same file. NFS can report that a name exists when
// the server has just created it and the reply was lost; see BUGS in link(2).
func (s *FileStore) sameFile(a, b string) bool {
	var files [2]platform.File
	for i, name := range []string{a, b} {
		info, err := s.o.FS.Stat(name)
		if err != nil {
			return false
		}
		var known bool
		if files[i], known = platform.FileOf(info); !known {
			return false
		}
	}
	return files[0].Inode == files[1].Inode && files[0].Device == files[1].Device
}

// prune removes old revisions. Errors are only logged.
func (s *FileStore) prune(newest uint64) {
	revs, err := s.listRevisions()
	if err != nil {
		s.o.Logger.Warn("cannot prune token files", "err", err)
		return
	}
	for _, r := range revs {
		if r+uint64(s.o.Keep) > newest {
			return
		}
		if err := s.o.FS.Remove(s.path(r)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.o.Logger.Warn("cannot prune token file", "file", s.path(r), "err", err)
		}
	}
}

// listRevisions returns the revisions in ascending order. It ignores unrelated files.
func (s *FileStore) listRevisions() ([]uint64, error) {
	names, err := s.o.FS.List(s.o.Dir)
	if err != nil {
		return nil, err
	}
	var revs []uint64
	for _, n := range names {
		digits, ok := strings.CutSuffix(n, tokenSuffix)
		if !ok || len(digits) != 20 {
			continue
		}
		if r, err := strconv.ParseUint(digits, 10, 64); err == nil && r > 0 {
			revs = append(revs, r)
		}
	}
	slices.Sort(revs)
	return revs, nil
}

func (s *FileStore) path(rev uint64) string {
	return s.o.FS.PathJoin(s.o.Dir, fmt.Sprintf("%020d%s", rev, tokenSuffix))
}

func (s *FileStore) read(rev uint64) (Record, error) {
	f, err := s.o.FS.Open(s.path(rev))
	if err != nil {
		return Record{}, fmt.Errorf("open token: %w", err)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxTokenSize+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return Record{}, fmt.Errorf("read token %s: %w", s.path(rev), err)
	}
	rec, err := decodeRecord(b)
	if err == nil && rec.Rev != rev {
		err = fmt.Errorf("%w: it holds revision %d", envelope.ErrDamaged, rec.Rev)
	}
	switch {
	case errors.Is(err, ErrVersion):
		return Record{}, fmt.Errorf("%s: %w", s.path(rev), err)
	case err != nil:
		return Record{}, &CorruptError{File: s.path(rev), Reason: err.Error()}
	}
	return rec, nil
}

// decodeRecord decodes the stored form of one revision.
func decodeRecord(b []byte) (Record, error) {
	rev, doc, err := envelope.Decode(tokenMagic, b)
	if err != nil {
		return Record{}, err
	}
	if extra := len(b) - envelope.HeaderSize - len(doc); extra != 0 {
		return Record{}, fmt.Errorf("%w: %d bytes after the record", envelope.ErrDamaged, extra)
	}
	var rec Record
	if err := strictjson.Decode(doc, &rec); err != nil {
		return Record{}, fmt.Errorf("%w: %w", envelope.ErrDamaged, err)
	}
	if rec.Rev != rev || rev == 0 || rec.Epoch == 0 || rec.Holder == "" {
		return Record{}, fmt.Errorf("%w: revision %d (%d in the header), epoch %d held by %q", envelope.ErrDamaged, rec.Rev, rev, rec.Epoch, rec.Holder)
	}
	return rec, nil
}

// Writable returns an error if the token could not be written, for example because the directory is
// read-only or full. It writes and removes a file of about a record's size. Only a shared directory
// is probed, because each node monitors its own disk.
func (s *FileStore) Writable(ctx context.Context) error {
	if !s.o.Shared {
		return nil
	}
	_, err := s.withIOLock(ctx, func() (Record, error) {
		tmp := s.o.FS.PathJoin(s.o.Dir, tempPrefix+rand.Text())
		f, err := s.o.FS.Create(tmp, vfs.WriteCategoryUnspecified)
		if err != nil {
			return Record{}, err
		}
		_, err = f.Write(make([]byte, 4<<10))
		return Record{}, errors.Join(err, f.Close(), s.o.FS.Remove(tmp))
	})
	return err
}
