package wal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"repld/internal/base/durable"
)

// Salvage truncates a log that Open rejected with e to e.Good, so that it can be opened and a peer
// can resend the later frames (R8). It first copies the corrupt segment and all later ones,
// unchanged and synced, to a new directory under saveDir (R9). Copies from earlier calls are kept.
//
// Until SettleDoubt is called, Recovery.Doubt then reports that durable records may be missing, and
// the node must not vote or acknowledge as if it had them. Reopen the log with a KnownDurable that
// the shorter log satisfies.
//
// Salvage can be repeated after a crash. It returns e itself if e has no last valid position, or an
// I/O error.
func Salvage(o Options, e *CorruptError, saveDir string) (savedIn string, err error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return "", err
	}
	if e.Unwrap() != ErrCorrupt || e.Good == (Position{}) {
		return "", e
	}
	dir, err := openDirectory(o.FS, o.Dir)
	if err != nil {
		return "", err
	}
	defer dir.close()
	l, err := listDir(o.FS, o.Dir)
	if err != nil {
		return "", err
	}
	seq, err := segmentBefore(o, l.segments, e.Good)
	if err != nil {
		return "", errors.Join(e, err)
	}
	savedIn, err = saveFiles(dir, l.segments[slices.Index(l.segments, seq):], o.FS.PathJoin(saveDir, fmt.Sprintf("%s%d-%v", damagedPrefix, e.Good.LSN, e.Good.Hash)))
	if err != nil {
		return "", fmt.Errorf("save damaged segments: %w", err)
	}
	if err := dir.writeMarker(doubtFile, Cut{File: e.File, Offset: e.Offset, After: e.Good, Found: e.Found}); err != nil {
		return savedIn, err
	}
	if err := dir.removeMarker(cleanFile); err != nil { // it covers the discarded frames
		return savedIn, err
	}
	o.Logger.Warn("damaged log truncated for repair from a peer", "file", e.File, "offset", e.Offset, "lsn", uint64(e.Good.LSN), "saved", savedIn)
	// Open performs the truncation.
	return savedIn, dir.writeMarker(intentFile, intentMarker{Op: intentCut, To: e.Good, Seq: seq})
}

// segmentBefore returns the last valid segment that begins at or before p.
func segmentBefore(o Options, segments []uint64, p Position) (seq uint64, err error) {
	for _, s := range segments {
		f, err := readSegmentFile(o.FS, o.Dir, s)
		if err != nil {
			return 0, err
		}
		if f.state != headGood || f.head.Prev.LSN > p.LSN {
			break
		}
		seq = s
	}
	if seq == 0 {
		return 0, fmt.Errorf("no segment holds %v", p)
	}
	return seq, nil
}

// saveFiles atomically copies segments into a new directory and returns its name. The name is path,
// or path-2 and so on if path already has different contents.
func saveFiles(d *directory, segments []uint64, path string) (string, error) {
	for n, to := 2, path; ; n++ {
		saved := true
		_, err := d.fs.Stat(to)
		if errors.Is(err, os.ErrNotExist) {
			err = copyFiles(d, segments, to)
		} else if err == nil {
			saved, err = hasCopies(d, segments, to)
		}
		if err != nil {
			return "", err
		}
		if saved {
			// An earlier attempt may not have synced.
			return to, durable.SyncDir(d.fs, d.fs.PathDir(to))
		}
		to = fmt.Sprintf("%s-%d", path, n)
	}
}

func copyFiles(d *directory, segments []uint64, to string) error {
	tmp := to + tmpSuffix
	if err := d.fs.RemoveAll(tmp); err != nil {
		return fmt.Errorf("remove incomplete copy: %w", err)
	}
	if err := durable.MakeDir(d.fs, tmp); err != nil {
		return err
	}
	for _, s := range segments {
		if err := copyFile(d.fs, d.join(segmentName(s)), d.fs.PathJoin(tmp, segmentName(s))); err != nil {
			return err
		}
	}
	if err := durable.SyncDir(d.fs, tmp); err != nil {
		return err
	}
	return d.fs.Rename(tmp, to)
}

// hasCopies reports whether the directory at path has identical copies of the segments.
func hasCopies(d *directory, segments []uint64, path string) (bool, error) {
	for _, s := range segments {
		want, err := sumFile(d.fs, d.join(segmentName(s)))
		if err != nil {
			return false, err
		}
		if got, err := sumFile(d.fs, d.fs.PathJoin(path, segmentName(s))); err != nil || got != want {
			return false, nil // an unreadable copy does not count
		}
	}
	return true, nil
}

func sumFile(fs vfs.FS, path string) (uint64, error) {
	f, err := fs.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	sum := xxhash.New()
	_, err = io.Copy(sum, f)
	return sum.Sum64(), err
}

func copyFile(fs vfs.FS, from, to string) error {
	in, err := fs.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := fs.Create(to, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}

// Discard replaces an unrepairable log with an empty one that starts after at, the position of the
// state. It first hard-links or copies all segments into a new directory under saveDir (R9). Like
// Salvage, it sets Recovery.Doubt and can be repeated after a crash.
func Discard(o Options, at Position, why, saveDir string) (savedIn string, err error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return "", err
	}
	dir, err := openDirectory(o.FS, o.Dir)
	if err != nil {
		return "", err
	}
	defer dir.close()
	l, err := listDir(o.FS, o.Dir)
	if err != nil {
		return "", err
	}
	last := uint64(0)
	for _, seq := range l.segments {
		last = max(last, seq)
	}
	savedIn = o.FS.PathJoin(saveDir, fmt.Sprintf("%sall-%d-%v", damagedPrefix, at.LSN, at.Hash))
	if err := linkFiles(dir, l.segments, savedIn); err != nil {
		return "", fmt.Errorf("save damaged log: %w", err)
	}
	if err := dir.writeMarker(doubtFile, Cut{File: o.Dir, After: at, Found: why}); err != nil {
		return savedIn, err
	}
	if err := dir.removeMarker(cleanFile); err != nil {
		return savedIn, err
	}
	o.Logger.Warn("damaged log quarantined", "lsn", uint64(at.LSN), "saved", savedIn, "why", why)
	// Open performs the reset.
	return savedIn, dir.writeMarker(intentFile, intentMarker{Op: intentReset, To: at, Seq: last + 1})
}

// linkFiles hard-links the segments into the directory to, or copies them if linking fails.
func linkFiles(d *directory, segments []uint64, to string) error {
	if err := durable.MakeDir(d.fs, to); err != nil {
		return err
	}
	for _, s := range segments {
		path := d.fs.PathJoin(to, segmentName(s))
		if err := d.fs.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if d.fs.Link(d.join(segmentName(s)), path) == nil {
			continue
		}
		if err := copyFile(d.fs, d.join(segmentName(s)), path); err != nil {
			return err
		}
	}
	return durable.SyncDir(d.fs, to)
}
