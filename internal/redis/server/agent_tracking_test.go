package server

import (
	"strings"
	"testing"
	"time"

	"repld/internal/redis/forward"
	"repld/test/support/bubble"
)

// readTracked sends a read as an agent does for a caching client.
func (l testLink) readTracked(line string) []string {
	l.send(forward.Request{Tracked: true}, line)
	return l.answer()
}

func TestAgentInvalidatesCaches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		_, connect := newTestAgent(t, n.stream("app"))
		caching := func(options string) *peer {
			c := connect()
			expectStarts(t, c.pipeline("HELLO 3", "CLIENT TRACKING ON"+options)[1:], "+OK")
			return c
		}
		plain, optIn, broadcast, writer := caching(""), caching(" OPTIN"), caching(" BCAST PREFIX b"), n.client("app")
		plain.pipeline("GET a", "GET b")
		optIn.pipeline("GET a", "CLIENT CACHING YES", "MULTI", "PTTL c", "GET c", "EXEC")
		for _, key := range []string{"a", "b", "c", "a", "b"} {
			writer.do("INCR " + key)
			passTime(10 * time.Millisecond)
		}
		for c, want := range map[*peer]string{plain: "ab", optIn: "c", broadcast: "bb"} {
			got := ""
			for _, push := range c.pushedMessages() {
				got += strings.Split(push, `"`)[3]
			}
			if got != want {
				t.Errorf("invalidations of %q, want %q", got, want)
			}
		}

		// A client's own write invalidates its value together with the reply, whatever a script
		// declares. One without invalidations does not wait for a timeout.
		began := time.Now()
		plain.pipeline("GET a", "INCR unread")
		plain.args("EVAL", "return redis.call('incr', 'a')", "0")
		replied := time.Now()
		if push := plain.reply(); !strings.Contains(push, `["a"]`) || time.Since(replied) > 0 || time.Since(began) > maxApplyWait/10 {
			t.Errorf("got %s, %s after the reply and %s after the start", push, time.Since(replied), time.Since(began))
		}

		for _, c := range []*peer{plain, optIn, broadcast} {
			c.do("CLIENT TRACKING OFF")
		}
		if passTime(time.Second); n.tracking.InUse() {
			t.Error("the active still tracks for the agent")
		}
	})
}

// Rules 1 and 9
func TestAgentGetsOnlyItsOwnInvalidations(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		const blind = "user blind on >pw ~* &* +@all -client|tracking\n"
		n.SetACL(mustParseUsers(t, agentUsers+blind))
		writer, s := n.client("app"), n.stream("narrow")
		reads, broadcast := s.relay("3  1"), n.stream("narrow").relay("4  1")
		expectStarts(t, s.link().readTracked("GET other"), "-NOPERM")
		s.link().readTracked("GET own:read")
		s.link().do("GET own:uncached")
		writer.do("MSET other 1 own:read 1 own:uncached 1")
		expect(t, []string{reads.poll(), broadcast.poll()}, "gap 0, k:own:read", "gap 0, k:own:read, k:own:uncached")

		refused := n.stream("blind")
		for _, counts := range []string{"3  1", "4 own: 1"} {
			expectStarts(t, refused.link().do("REPLD.LISTENERS CHANGES "+counts), "-NOPERM")
		}
		_, connect := newTestAgent(t, refused)
		expect(t, connect().pipeline("CLIENT TRACKING ON"), "-"+errAgentCannotTrack)
		n.SetACL(mustParseUsers(t, agentUsers+strings.Replace(blind, "\n", " +client|tracking\n", 1)))
		_, connect = newTestAgent(t, n.stream("blind"))
		expect(t, connect().pipeline("CLIENT TRACKING ON"), "+OK")
	})
}

// Rule 9: the keys that wait for a slow agent are limited, and its tracking ends with its link.
func TestSlowAgentGetsFlush(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		writer, slow := n.client("app"), n.stream("app").relay("4  1")
		for i := range 20 {
			writer.args("SET", strings.Repeat("k", 60_000+i), "v")
		}
		expectStarts(t, []string{slow.poll()}, "gap 0, f:")
		slow.reports.Abort()
		if passTime(time.Second); n.tracking.InUse() {
			t.Error("the active still tracks for the agent")
		}
	})
}

// The last report of a relay that has ended does not take the reads from the next relay.
func TestLaterRelayTracksTheReads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		s := n.stream("app")
		former := s.link()
		next := s.relay("3  1")
		former.do("REPLD.LISTENERS CHANGES 3  1")
		former.Abort()
		s.link().readTracked("GET k")
		n.client("app").do("SET k v")
		expect(t, []string{next.poll()}, "gap 0, k:k")
	})
}
