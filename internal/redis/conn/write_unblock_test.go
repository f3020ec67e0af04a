//go:build integration && linux && !portable

package conn

import "testing"

// R17, R29: a client that does not read its refusal costs no timer, and its read ends the block.
func TestUnblockWaitsForTheClientToRead(t *testing.T) {
	f := newFixture(t)
	for range 20 {
		f.locked(func() { f.session.writesBlocked = true })
		f.send("a\r\n")
		f.await("no check is scheduled", func() bool {
			return f.phase == phaseIdle && f.watchesReads && !f.unblockDue && f.session.writesBlocked
		})
		f.expect("a")
		f.await("writes are unblocked", func() bool {
			return f.phase == phaseIdle && !f.watchesReads && !f.session.writesBlocked
		})
	}
}
