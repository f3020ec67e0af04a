//go:build integration

package server

import "testing"

// A committed write is answered although the read after it misses and the server shuts down.
func TestColdRetryKeepsEarlierReplies(t *testing.T) {
	s, path := startServer(t, Options{Backend: startCold(t, "MSET"+numbered(10, "k# PAD")).fakeBackend})
	q := queueRequest(t, s, path, "PING")
	q.other.do("INCR n") // the next INCR does not need the disk
	q.send(encode("INCR", "n") + encode("STRLEN", "k4"))
	awaitDriver(t, q.d, "the input is reported", func() bool { return q.d.ready })
	for len(s.cold.drivers) > 0 {
		<-s.cold.drivers
	}
	addBacklog(s, minRetryBacklog)
	q.d.afterColdQueue(nil)
	awaitDriver(t, q.d, "the read is answered or queued", func() bool {
		return q.d.phase == phaseIdle || len(s.cold.drivers) > minRetryBacklog
	})
	q.d.session.info.Close() // as Shutdown does
	q.release()
	expect(t, []string{q.reply(), q.reply()}, "+PONG", ":2")
}
