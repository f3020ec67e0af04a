package wal

import (
	"errors"
	"fmt"
	"strings"
)

// Sentinel errors, for use with errors.Is.
var (
	// ErrCorrupt means that data that was durable is corrupt or missing. A *CorruptError gives the
	// details.
	ErrCorrupt = errors.New("log is damaged")
	// ErrForeign means that a segment belongs to another cluster, group or incarnation, or to
	// another position in the log.
	ErrForeign = errors.New("foreign segment")
	// ErrVersion means that this build does not support the format version.
	ErrVersion = errors.New("unknown format version")
	// ErrTooLarge means that a record or frame exceeds its size limit.
	ErrTooLarge = errors.New("above the size limit")
	// ErrTrimmed means that the requested LSN is before the start of the log.
	ErrTrimmed = errors.New("no longer in the log")
	// ErrGap means that a frame does not follow the end of the log, or that an LSN is not the end
	// of a frame.
	ErrGap = errors.New("not contiguous")
	// ErrDiverged means that a frame or reader belongs to a different history than the log.
	ErrDiverged = errors.New("history differs")
	// ErrStaleEpoch means that a frame or writer has a lower epoch than the end of the log.
	ErrStaleEpoch = errors.New("stale epoch")
	// ErrClosed means that the log, writer or reader has been closed.
	ErrClosed = errors.New("closed")
	// ErrFailed means that an earlier write or sync failed. Nothing more is appended or
	// acknowledged until the log is reopened (R10).
	ErrFailed = errors.New("log failed")
	// ErrNotSaved means that frames could not be copied before their removal, so they remain in the
	// log (R9).
	ErrNotSaved = errors.New("cannot save the diverged records")
	// ErrWriterOpen means that the call is not allowed while a Writer is open.
	ErrWriterOpen = errors.New("a writer is open")
)

// CorruptError describes where the log is corrupt, what was expected there, and how to recover.
type CorruptError struct {
	Kind     error    // ErrCorrupt, ErrForeign or ErrVersion; nil means ErrCorrupt
	File     string   // path of the segment or marker file
	Offset   int64    // byte offset in File
	Expected string   // what should be there
	Found    string   // what is there
	Good     Position // end of the last intact frame before the damage
	Proof    string   // why this cannot be a torn, unacknowledged write; empty if obvious
	Advice   string   // what the operator can do
}

// Error implements error.
func (e *CorruptError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v: %s at offset %d: expected %s, found %s", e.Unwrap(), e.File, e.Offset, e.Expected, e.Found)
	if e.Proof != "" {
		b.WriteString("; " + e.Proof)
	}
	if e.Advice != "" {
		b.WriteString("; " + e.Advice)
	}
	return b.String()
}

// Unwrap returns the sentinel: ErrCorrupt, ErrForeign or ErrVersion.
func (e *CorruptError) Unwrap() error {
	if e.Kind == nil {
		return ErrCorrupt
	}
	return e.Kind
}

// errorDetail returns the text of err without the ErrCorrupt or ErrVersion prefix.
func errorDetail(err error) string {
	s := strings.TrimPrefix(err.Error(), ErrCorrupt.Error()+": ")
	return strings.TrimPrefix(s, ErrVersion.Error()+": ")
}

// FoundEmptyLog is [CorruptError.Found] for a log that has lost all its segments.
const FoundEmptyLog = "an empty log"
