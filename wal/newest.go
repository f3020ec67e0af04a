package wal

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// newestMarker names the last segment that has been begun. Without it, a log that has lost that
// file would look complete (R8).
type newestMarker struct {
	File string `json:"file"` // has a fixed length
}

// markNewest durably replaces the marker. Unlike the others, it is overwritten in place, within one
// sector, so that a commit that begins a segment waits for no metadata of the file system.
func (d *directory) markNewest(seq uint64) error {
	b, err := encodeMarker(newestMarker{segmentName(seq)})
	if err != nil {
		return err
	}
	f, err := d.fs.OpenReadWrite(d.join(newestFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open %s: %w", d.join(newestFile), err)
	}
	if err = writeAt(f, b, 0); err == nil {
		err = f.SyncData()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", d.join(newestFile), err)
	}
	return nil
}

// readNewest returns the segment of the marker, or 0 if that is missing or was torn by a crash.
func readNewest(fs vfs.FS, dir string) (uint64, error) {
	var m newestMarker
	if _, err := readMarker(fs, dir, newestFile, &m); err != nil && !errors.Is(err, ErrCorrupt) {
		return 0, err
	}
	seq, _ := parseFileSeq(m.File, segmentSuffix)
	return seq, nil
}

// findLostSegment returns the path of a segment after last that was begun and is gone, or "". The
// log may be in use.
func findLostSegment(fs vfs.FS, dir string, last uint64) (string, error) {
	seq, err := readNewest(fs, dir)
	if err != nil || seq <= last {
		return "", err
	}
	s, err := readSegmentFile(fs, dir, seq)
	if !errors.Is(err, os.ErrNotExist) && (err != nil || s.state != headZero) {
		return "", err
	}
	// A truncation changes the marker before it removes a file.
	if again, err := readNewest(fs, dir); err != nil || again != seq {
		return "", err
	}
	return s.path, nil
}

// isShortened reports whether the segment of the marker ends inside a write, which no crash causes:
// a file has its size before it is used, and grows only for a first frame that exceeds it. Removing
// the marker accepts the loss. o.SegmentBytes is 0 if it is unknown.
func isShortened(o Options, seq uint64, w *frameWalker, st peekedFrame) (bool, error) {
	end := st.off + st.head.Size()
	mayGrow := w.off == segmentHeaderSize && end+HeaderSize > o.SegmentBytes
	inFrame := st.headOK && end > w.win.limit && !mayGrow
	inHeader := st.found == foundShort && w.begin > segmentHeaderSize // else the first terminator
	if !inFrame && !inHeader {
		return false, nil
	}
	newest, err := readNewest(o.FS, o.Dir)
	return newest == seq, err
}

// markRecovered brings the marker up to date. A full disk must not keep the log from opening, so a
// failure is only logged: the marker is then missing, or names an earlier segment.
func (r *recoverer) markRecovered() {
	last := r.segs[len(r.segs)-1].seq
	seq, err := readNewest(r.o.FS, r.o.Dir)
	if err == nil && seq != last {
		err = r.dir.markNewest(last)
	}
	if err != nil {
		r.o.Logger.Warn("failed to record the newest segment", "error", err)
	}
}
