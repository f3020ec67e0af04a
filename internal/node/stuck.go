package node

import (
	"errors"
	"fmt"

	"repld/internal/group/store"
)

// ErrStuck says that something of a node is still at work, and may write: only the end of the process makes its directory safe to open again.
var ErrStuck = errors.New("the node could not be closed cleanly")

// stuck adds ErrStuck to an error which says that the state was left open.
func stuck(err error) error {
	if store.LeftOpen(err) {
		return fmt.Errorf("%w (and %w)", err, ErrStuck)
	}
	return err
}
