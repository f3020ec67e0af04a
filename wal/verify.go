package wal

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// VerifyOptions configure Verify.
type VerifyOptions struct {
	Identity *Identity               // expected identity; nil means that of the first segment
	Progress func(done, total int64) // called periodically with byte counts; may be nil
	// OnFrame, if set, is called in order for every valid frame, except those that a running daemon
	// trims first. An error aborts Verify.
	OnFrame func(f *Frame) error
	// After, if set, skips the segments that have no later record, except for their headers and the
	// last segment. The report omits them. Other frames without a later record are checked only by
	// their hashes, and are not passed to OnFrame.
	After LSN
}

// Report is the result of Verify.
type Report struct {
	Identity   Identity
	Start, End Position
	Segments   []SegmentReport
	Frames     uint64
	Records    uint64
	Bytes      int64   // bytes read
	Tail       string  // one of the Tail constants
	Problems   []error // usually *CorruptError; empty if the log is intact
}

// Values of Report.Tail, which describe what follows the last frame.
const (
	TailClean   = "clean"     // the clean-shutdown marker matches
	TailOpen    = "open"      // zeros: the log is in use, or was not closed cleanly
	TailLive    = "live tail" // a frame being written or torn by a crash; not corruption
	TailDamaged = "damaged"
)

// SegmentReport is one row of a Report.
type SegmentReport struct {
	File       string
	Seq        uint64
	First      LSN
	Last       LSN // First-1 while empty
	FirstEpoch Epoch
	LastEpoch  Epoch
	Frames     uint64
	Records    uint64
	Bytes      int64  // bytes in use
	Size       int64  // file size
	State      string // one of the state constants
}

// States of a segment in a report.
const (
	stateOK      = "ok"
	stateNext    = "next"    // preallocated, not in use
	stateTrimmed = "trimmed" // removed during verification
	stateDamaged = "damaged"
)

// verifyTries is how many times a segment is reread before a problem is reported, because a running
// daemon may be writing, trimming or truncating it.
const verifyTries = 3

// verifier checks a log that another process may be using.
type verifier struct {
	fs         vfs.FS
	dir        string
	o          VerifyOptions
	mark       *Position
	rep        Report
	total      int64
	newSegment *segmentFile // started by a running daemon after the files were listed
}

// Verify checks a log without modifying it: all segment headers, frames, checksums and records, the
// hash chain, LSN continuity and epoch order. It can run while a daemon uses the log. After a
// problem, it skips the rest of that segment.
//
// The error is the first of Report.Problems, an I/O error, or an error from OnFrame. The report
// covers everything that was checked until then.
func Verify(fs vfs.FS, dir string, o VerifyOptions) (Report, error) {
	v := &verifier{fs: fs, dir: dir, o: o}
	if v.o.Progress == nil {
		v.o.Progress = func(int64, int64) {}
	}
	if v.o.OnFrame == nil {
		v.o.OnFrame = func(*Frame) error { return nil }
	}
	if err := v.run(); err != nil {
		return v.rep, fmt.Errorf("verify %s: %w", dir, err)
	}
	if len(v.rep.Problems) > 0 {
		return v.rep, v.rep.Problems[0]
	}
	return v.rep, nil
}

func (v *verifier) run() error {
	var note cleanMarker
	ok, err := readMarker(v.fs, v.dir, cleanFile, &note)
	if errors.Is(err, ErrCorrupt) {
		v.addProblem(err)
	} else if err != nil {
		return err
	}
	if ok {
		v.mark = &note.End
	}
	for after := uint64(0); ; {
		files, used, err := v.listSegmentsWithRetry(after)
		if err != nil {
			return err
		}
		if used == 0 {
			return v.checkNoneLost(after)
		}
		if trimmed, err := v.verifySegments(files, used); err != nil || !trimmed {
			return err
		}
		// A running daemon has trimmed all listed segments. Continue with the current ones.
		after = v.rep.Segments[len(v.rep.Segments)-1].Seq
	}
}

// checkNoneLost reports a log that has no segment in use after the given one, but has had one.
func (v *verifier) checkNoneLost(after uint64) error {
	lost, err := findLostSegment(v.fs, v.dir, after)
	if err != nil || lost == "" || len(v.rep.Problems) > 0 {
		return err
	}
	if resets, err := readMarker(v.fs, v.dir, intentFile, new(intentMarker)); resets || err != nil {
		return err // a reset removes all segments before it makes one
	}
	v.addProblem(&CorruptError{
		File: lost, Expected: "segments", Found: FoundEmptyLog,
		Proof: decideTail(tailEvidence{Lost: lost}).Proof, Advice: adviseRepair,
	})
	return nil
}

// verifySegments verifies the segments in use, including those that a running daemon starts in the
// meantime. It reports whether the last of them was trimmed.
func (v *verifier) verifySegments(files []segmentFile, used int) (trimmed bool, err error) {
	v.rep.Identity, v.rep.End = files[0].head.Identity, files[0].head.Prev
	v.rep.Start = v.rep.End
	for i := 0; i < used; i++ {
		if v.o.After != 0 && i+1 < used && files[i+1].head.Prev.LSN <= v.o.After {
			v.rep.End = files[i+1].head.Prev
			v.total -= files[i].size
			continue
		}
		if err := v.verifySegment(files[i], files, used, i); err != nil {
			return false, err
		}
		if v.newSegment != nil {
			files, used, v.newSegment = append(files[:used:used], *v.newSegment), used+1, nil
		}
	}
	if v.rep.Segments[len(v.rep.Segments)-1].State == stateTrimmed {
		return true, nil
	}
	for _, s := range files[used:] {
		row := SegmentReport{File: s.path, Seq: s.seq, Size: s.size, State: stateNext}
		if s.state == headBad {
			row.State = stateDamaged
			v.addProblem(s.headerError(v.rep.End, ""))
		}
		v.rep.Segments = append(v.rep.Segments, row)
	}
	return false, nil
}

func (v *verifier) addProblem(err error) { v.rep.Problems = append(v.rep.Problems, err) }

// listSegmentsWithRetry lists the segments after the given sequence number. It retries if they
// change concurrently.
func (v *verifier) listSegmentsWithRetry(after uint64) (files []segmentFile, used int, err error) {
	for range verifyTries {
		if files, err = v.listSegments(after); err != nil {
			if errors.Is(err, os.ErrNotExist) {
				continue // trimmed between listing and opening
			}
			return nil, 0, err
		}
		want := v.o.Identity
		if want == nil && len(files) > 0 && files[0].state == headGood {
			want = &files[0].head.Identity
		}
		if used, err = checkSegmentOrder(func(n string) string { return v.fs.PathJoin(v.dir, n) }, files, want); err == nil {
			break
		}
	}
	if err != nil && errors.As(err, new(*CorruptError)) {
		v.addProblem(err)
		return nil, 0, nil
	}
	if err == nil && used == 0 && len(files) > 0 && (len(files) > 1 || files[0].state != headZero) {
		v.addProblem(files[0].headerError(Position{}, ""))
	}
	return files, used, err
}

func (v *verifier) listSegments(after uint64) ([]segmentFile, error) {
	l, err := listDir(v.fs, v.dir)
	if err != nil {
		return nil, err
	}
	var files []segmentFile
	v.total = v.rep.Bytes
	for _, seq := range l.segments {
		if seq <= after {
			continue
		}
		s, err := readSegmentFile(v.fs, v.dir, seq)
		if err != nil {
			return nil, err
		}
		files = append(files, s)
		v.total += s.size
	}
	return files, nil
}

// verifySegment verifies one segment in use, the i-th of files.
func (v *verifier) verifySegment(s segmentFile, files []segmentFile, used, i int) error {
	row := SegmentReport{File: s.path, Seq: s.seq, First: s.head.Prev.LSN + 1, Last: s.head.Prev.LSN, Bytes: segmentHeaderSize, Size: s.size, State: stateOK}
	if i > 0 && s.head.Prev != v.rep.End && files[i-1].seq+1 == s.seq && !v.previousDamaged() {
		v.addProblem(&CorruptError{Kind: ErrForeign, File: s.path, Expected: "a segment that follows " + v.rep.End.String(),
			Found: "one that follows " + s.head.Prev.String(), Good: v.rep.End, Advice: adviseRepair})
		row.State = stateDamaged
	}
	f, err := v.fs.Open(s.path)
	if errors.Is(err, os.ErrNotExist) {
		v.markTrimmed(row, files, used, i)
		return nil
	}
	if err != nil {
		return fmt.Errorf("open segment %s: %w", s.path, err)
	}
	defer f.Close()
	w := newFrameWalker(f, s.size, segmentHeaderSize, s.head.Prev, MaxFrameBytes)
	err = v.walk(w, s, &row, files, i == used-1)
	if row.State == stateTrimmed {
		v.markTrimmed(row, files, used, i)
		return err
	}
	v.rep.Segments = append(v.rep.Segments, row)
	v.rep.End = w.pos
	return err
}

// markTrimmed records that a segment was trimmed during verification, so the log now starts after
// it.
func (v *verifier) markTrimmed(row SegmentReport, files []segmentFile, used, i int) {
	row.State = stateTrimmed
	v.rep.Segments = append(v.rep.Segments, row)
	if i+1 < used {
		v.rep.Start, v.rep.End = files[i+1].head.Prev, files[i+1].head.Prev
	}
}

// previousDamaged reports whether the previous segment has already been reported as damaged.
func (v *verifier) previousDamaged() bool {
	n := len(v.rep.Segments)
	return n > 0 && v.rep.Segments[n-1].State == stateDamaged
}
