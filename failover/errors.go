package failover

import (
	"errors"
	"fmt"

	"repld/internal/base/envelope"
	"repld/wal"
)

var (
	// ErrConflict means that another node holds the epoch, or that the token has changed since it
	// was read.
	ErrConflict = errors.New("conflict")
	// ErrStaleEpoch means that an epoch is lower than the one this node has persisted. See
	// StaleEpochError.
	ErrStaleEpoch = errors.New("stale epoch")
	// ErrCorrupt means that a persisted state or token record does not match its checksum. See
	// CorruptError.
	ErrCorrupt = errors.New("corrupt")
	// ErrVersion means that a file has an unsupported format version.
	ErrVersion = envelope.ErrVersion
	// ErrMissing means that the epoch file is absent although, according to the caller, the node
	// has run before.
	ErrMissing = errors.New("epoch file missing")
	// ErrFailed means that an earlier write or sync failed. The contents of the disk are unknown,
	// so the node makes no further promises (R10).
	ErrFailed = errors.New("storage failed")
	// ErrInvalid means that an argument is invalid.
	ErrInvalid = errors.New("invalid")
	// ErrRefused means that the promotion rule (R5) is not met. See RefusedError.
	ErrRefused = errors.New("promotion refused")
	// ErrBusy means that another promotion, demotion or switchover is in progress.
	ErrBusy = errors.New("busy")
	// ErrNotActive means that a request for the active was sent to another node.
	ErrNotActive = errors.New("not active")
	// ErrFenced means that this node lost its epoch, or failed, before the request completed.
	ErrFenced = errors.New("fenced")
	// ErrTimeout means that a step did not finish or make progress in time (R12).
	ErrTimeout = errors.New("timed out")
	// ErrClosed means that the runner or store was closed.
	ErrClosed = errors.New("closed")
)

// StaleEpochError rejects an epoch that is lower than the one this node has persisted (R3). It
// carries the newer epoch and its holder for the sender. It matches ErrStaleEpoch.
type StaleEpochError struct {
	Seen   wal.Epoch // the epoch refused
	Epoch  wal.Epoch // the epoch that this node has persisted
	Holder string    // holder of Epoch
}

// Error returns a message that names both epochs.
func (e *StaleEpochError) Error() string {
	return fmt.Sprintf("stale epoch %d: epoch %d is held by %s", e.Seen, e.Epoch, e.Holder)
}

// Is reports whether target is ErrStaleEpoch.
func (e *StaleEpochError) Is(target error) bool { return target == ErrStaleEpoch }

// ConflictError rejects a second holder of an epoch (R2). It matches ErrConflict.
type ConflictError struct {
	Epoch  wal.Epoch
	Holder string // the node to which this node has granted Epoch
	Other  string // the rejected node
}

// Error returns a message that names both nodes.
func (e *ConflictError) Error() string {
	return fmt.Sprintf("epoch %d is held by %s, not by %s", e.Epoch, e.Holder, e.Other)
}

// Is reports whether target is ErrConflict.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// CorruptError identifies the file and offset of corrupt data. It matches ErrCorrupt.
type CorruptError struct {
	File   string
	Offset int64 // bytes
	Reason string
}

// Error returns the location of the corruption and the reason.
func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s at offset %d: corrupt: %s", e.File, e.Offset, e.Reason)
}

// Is reports whether target is ErrCorrupt.
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

// RefusedError carries a refused plan, so that the caller can show which nodes were required. It
// matches ErrRefused.
type RefusedError struct {
	Plan  Plan
	Phase string // "survey": nothing was changed anywhere; "fence": the epoch is used up
}

// Error returns the reasons on one line.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("promotion refused after the %s: %s", e.Phase, e.Plan.explanation())
}

// Is reports whether target is ErrRefused.
func (e *RefusedError) Is(target error) bool { return target == ErrRefused }

// HandOverError is the error of a switchover that failed after the target was asked to take over.
// If only the answer was lost, the target may still become the active.
type HandOverError struct{ Err error }

func (e *HandOverError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *HandOverError) Unwrap() error { return e.Err }
