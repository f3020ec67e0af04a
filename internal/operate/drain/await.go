package drain

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"repld/internal/operate/admin"
)

// retryInterval is the mean pause of Await. It varies, so that two drains that have
// refused each other do not meet again.
const retryInterval = 500 * time.Millisecond

// Await repeats try until it fails or returns no blockers, and shows them when they
// change. If ctx ends first, the error has the last blockers and the given code.
func Await(ctx context.Context, code string, progress func(admin.Event),
	try func() (blockers []string, err error),
) error {
	last := "the check did not finish"
	for {
		blockers, err := try()
		if err == nil && len(blockers) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			return &admin.Error{Code: code, Message: "stopped waiting: " + last}
		}
		if err != nil {
			return err
		}
		if text := strings.Join(blockers, "; "); text != last {
			last = text
			progress(admin.Event{Message: "waiting: " + text})
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryInterval/2 + rand.N(retryInterval)):
		}
	}
}
