package node

import (
	"errors"
	"fmt"

	"repld/internal/group/store"
)

// ErrShutdownIncomplete means that part of a node is still running and may write. Its directory is
// safe to reopen only after the process has exited.
var ErrShutdownIncomplete = errors.New("the node could not be closed cleanly")

// markIfLeftOpen adds ErrShutdownIncomplete to err if err shows that the state was left open.
func markIfLeftOpen(err error) error {
	if store.IsStateLeftOpen(err) {
		return fmt.Errorf("%w (and %w)", err, ErrShutdownIncomplete)
	}
	return err
}
