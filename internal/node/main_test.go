package node

import (
	"flag"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
)

// The tests of this package run in simulated time (bubble.Test), so a busy machine cannot be
// mistaken for a dead node.
func TestMain(m *testing.M) {
	flag.Parse()
	_ = flag.Set("test.parallel", "1") // cannot fail
	goleak.VerifyTestMain(m)
}

var bubblesOver atomic.Bool

// realClocks marks a test that cannot use simulated time because it spins, races with the node, or
// waits for a program, a kernel socket or a hung disk. Such tests run one at a time, so that none
// starves another. They run after all bubbles, because leftover yamux timers would fire into those.
func realClocks(t *testing.T) {
	t.Parallel()
	bubblesOver.Store(true)
}
