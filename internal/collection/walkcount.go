package collection

import (
	"fmt"

	"repld/internal/kv"
)

// walkCount compares the elements that a walk visits with the count in the meta row. Replies and
// RDB files announce that count first, so a walk that finds another number must fail.
type walkCount struct {
	left    int
	stopped bool // the caller ended the walk early
}

// step counts an element, and passes on whether the caller wants more.
func (c *walkCount) step(more bool) bool {
	c.left--
	c.stopped = !more
	return more
}

// checkWalkCount returns the result of a walk that ended with err.
func (h *head) checkWalkCount(c walkCount, err error) error {
	if err == nil && !c.stopped && c.left != 0 {
		return h.countMismatchError()
	}
	return err
}

func (h *head) countMismatchError() error {
	return fmt.Errorf("%w: the elements of %s %.200q do not match its length; run replctl verify --repair-keys",
		kv.ErrInconsistent, h.typ, h.key)
}
