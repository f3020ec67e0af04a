package layout

import "errors"

var (
	// ErrCorrupt means that files are damaged or rows contradict each other. The state must be
	// rebuilt from a peer's snapshot or from the log.
	ErrCorrupt = errors.New("state is damaged")
	// ErrVersion means that a row has a format that this version does not support.
	ErrVersion = errors.New("unknown state format")
	// ErrBadEffects means that a record's payload is not a valid effects payload for this version.
	ErrBadEffects = errors.New("malformed effects")
)
