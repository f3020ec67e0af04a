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

// R29: a connection keeps no reference to a reply that it has written.
func TestWriteKeepsNoReply(t *testing.T) {
	f := newFixture(t)
	f.awaitPhase("the connection is idle", phaseIdle)
	f.locked(func() {
		f.session.reply("REPLY")
		if !f.flush() || f.buf != nil {
			t.Errorf("the write has failed, or %d bytes are kept", cap(f.buf))
		}
	})
	f.expect("REPLY")
}
