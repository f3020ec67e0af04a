package layout

import "errors"

var (
	// ErrCorrupt is in every error that tells of damaged files or of rows that contradict each other. The state must be
	// built anew: from a peer's snapshot, or from the log.
	ErrCorrupt = errors.New("state is damaged")
	// ErrVersion is in errors about rows of a format that this version does not know.
	ErrVersion = errors.New("unknown state format")
	// ErrBadEffects is in errors about a record whose payload is not an effects payload that this version writes.
	ErrBadEffects = errors.New("malformed effects")
)
