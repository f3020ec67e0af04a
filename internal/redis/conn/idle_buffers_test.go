//go:build integration && linux && !portable

package conn

import (
	"strings"
	"testing"
	"time"
)

// R29: an idle connection on an event loop returns its memory.
func TestEventLoopFreesIdleBuffers(t *testing.T) {
	f := newFixture(t)
	f.send("LONG " + strings.Repeat("x", 40<<10) + "\r\n")
	f.expect("LONG")
	eventually(t, "the buffer is freed", func() (freed bool) {
		f.checkTimeouts(time.Now().Add(releaseDelay))
		f.locked(func() { freed = f.phase == phaseIdle && !f.session.in.HasGrown() })
		return freed
	})
	f.send("NEXT\r\n")
	f.expect("NEXT")
}
