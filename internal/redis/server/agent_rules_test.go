package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
	"repld/test/support/bubble"
	"repld/test/support/seed"
)

// These tests hold R40. Each sends what a rule of internal/agent/DESIGN.md forbids.

// Rule 1
func TestAgentHasTheRightsOfItsLogin(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		expectStarts(t, peerOf(t, n.dial()).pipeline("REPLD.LINKS 1 test"), "-NOAUTH")
		n.client("root").pipeline("SET other secret", "XADD stream 5-0 f v")
		s := n.stream("narrow")
		expectStarts(t, s.link().do("SET own:1 1", "GET other", "FLUSHALL", "EVAL return(redis.call('get','other')) 0",
			"REPLD.LASTIDS stream", "REPLD.LASTIDS own:2", "SUBSCRIBE other", "SUBSCRIBE own:1", "ACL WHOAMI"),
			"+OK", "-NOPERM", "-NOPERM", "-NOPERM", "-NOPERM", `["0-0"]`, "-NOPERM", "[]", `"narrow"`)

		l := s.link()
		l.send(forward.Request{Rights: "user root ~* &* +@all"}, "GET other")
		expectStarts(t, l.answer(), "closed")

		// The length of the rules alone ends the link.
		l = s.link()
		head := append([]byte{3, 2}, make([]byte, 8+3)...)
		head = append(append(head, 1), make([]byte, 8+8+1+8+8)...)
		_, _ = l.Conn.Write(binary.BigEndian.AppendUint32(head, 16<<20))
		if !l.isClosed() {
			t.Error("the node waits for 16 MiB of rules")
		}
	})
}

// Rule 1: an agent answers MULTI and SELECT itself, so what depends on them must not run without.
func TestAgentNeedsTheRightsForMultiAndSelect(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		n.SetACL(mustParseUsers(t, agentUsers+"user plain on >pw ~* &own:* +@all -multi -select +select|1"))
		_, connect := newTestAgent(t, n.stream("plain"))
		c := connect()
		expectStarts(t, c.pipeline("INCR a", "MULTI", "INCR n", "EXEC"), ":1", "+OK", "+QUEUED", "-NOPERM")
		expectStarts(t, []string{c.do("MULTI"), c.do("INCR n"), c.do("EXEC")}, "+OK", "+QUEUED", "-NOPERM")
		expectStarts(t, c.pipeline("GET n", "SELECT 2", "INCR n"), "nil", "+OK", "-NOPERM")
		expectStarts(t, []string{c.do("INCR n"), c.do("SELECT 1"), c.do("INCR a")}, "-NOPERM", "+OK", ":1")
		_, connect = newTestAgent(t, n.stream("narrow"))
		expectStarts(t, connect().pipeline("MULTI", "INCR own:n", "SUBSCRIBE other", "EXEC"), "+OK", "+QUEUED", "-ERR", "-EXECABORT")
		expect(t, n.client("root").pipeline("EXISTS n own:n", "SELECT 2", "DBSIZE"), ":0", "+OK", ":0")
	})
}

// Rule 2
func TestAgentCannotChangeItsSession(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		l := n.stream("narrow").link()
		for _, line := range []string{"RESET", "AUTH root pw", "HELLO 3 AUTH root pw", "CLIENT REPLY OFF", "REPLD.RECEIPTS ON"} {
			expectStarts(t, l.do(line, "GET other"), "-ERR", "-NOPERM")
			expectStarts(t, l.do("MULTI", line, "EXEC", "GET other"), "+OK", "-ERR", "-EXECABORT", "-NOPERM")
		}
		expectStarts(t, l.do("MULTI", "COMMAND COUNT", "SUBSCRIBE own:1", "EXEC"), "+OK", "+QUEUED", "-ERR", "-EXECABORT")
		expectStarts(t, n.stream("root").link().do("CONFIG SET maxclients 1", "SHUTDOWN", "MONITOR", "PSYNC ? -1", "REPLD.LINKS 1 x"),
			"-ERR 'config|set' is not", "-ERR 'shutdown' is not", "-ERR 'monitor' is not", "-ERR 'psync' is not", "-ERR 'repld.links' is not")
	})
}

// Rule 2: a new command that is neither about data nor for administrators needs a decision.
func TestEachCommandHasARouteOnAgents(t *testing.T) {
	var nowhere []string
	allCommands().Each(func(cmd *commands.Command) {
		route := agentRouteOf(cmd)
		if route == routeNowhere && !cmd.Has(commands.Admin) && len(cmd.Subs) == 0 {
			nowhere = append(nowhere, cmd.Full)
		}
		if route >= routeEither && cmd.Has(commands.NoAuth|commands.ChangesConn) {
			t.Errorf("%s could change the session of a link", cmd.Full)
		}
	})
	slices.Sort(nowhere)
	if got, want := strings.Join(nowhere, " "), "repld.links repld.receipts"; got != want {
		t.Errorf("an agent refuses %s, want %s", got, want)
	}
}

// Rule 3
func TestAgentCannotStampAhead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		l := n.stream("app").link()
		l.send(forward.Request{Number: 1, Stamp: n.state.Committed() + 1}, "INCR n")
		expectStarts(t, l.answer(), "refused: TRYAGAIN")
		expect(t, n.client("app").pipeline("GET n"), "nil")
	})
}

// Rule 4
func TestAgentCannotChooseItsOrigin(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		audited := make(chan AuditedCommand, 2)
		s := newAgentNode(t, Options{OnAudited: func(c AuditedCommand) { audited <- c }}).stream("app")
		l := s.link()
		l.do("SET k v")
		l.send(forward.Request{Number: 2, Origin: forward.Origin{Addr: "192.0.2.9:1"}}, "FLUSHALL")
		expectStarts(t, l.answer(), "closed")
		expectStarts(t, s.link().do("FLUSHALL"), "+OK")
		want := AuditedCommand{Command: "flushall", User: "app", Client: forward.Origin{Addr: "192.0.2.1:1000"}}
		if got := <-audited; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// Rule 5
func TestAgentLosesItsStreamWithItsLogin(t *testing.T) {
	for name, revoke := range map[string]func(*agentNode){
		"password": func(n *agentNode) { n.SetACL(mustParseUsers(n.t, strings.Replace(agentUsers, ">pw", ">new", 1))) },
		"rights":   func(n *agentNode) { n.SetACL(mustParseUsers(n.t, strings.Replace(agentUsers, "~*", "~x", 1))) },
		"kill":     func(n *agentNode) { n.client("root").do("CLIENT KILL ID 1") },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := newAgentNode(t, Options{})
			s := n.stream("app")
			worker := s.link()
			worker.send(forward.Request{Number: 1}, "BLPOP jobs 0")
			passTime(10 * time.Millisecond)
			revoke(n)
			passTime(10 * time.Millisecond)
			expect(t, n.client("root").pipeline("RPUSH jobs a", "LLEN jobs"), ":1", ":1")
			if !isClosed(s.ended) {
				t.Error("the stream is still open")
			}
			expect(t, n.client("root").pipeline("LLEN jobs"), ":1")
		})
	}
}

// Rule 6
func TestAgentQueriesAreLimited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{SlowlogThreshold: time.Nanosecond})
		s := n.stream("app")
		l := s.link()
		l.do("INCR n")
		shown := strings.Join(n.client("root").pipeline("CLIENT LIST", "INFO everything", "SLOWLOG GET", "ACL LOG"), " ")
		if id := l.Identity.ID; strings.Contains(shown, string(id[:])) || strings.Contains(shown, fmt.Sprintf("%x", id)) {
			t.Error("the id of a link is displayed")
		}
		q := l.LastRequestQuery(1)
		for count, allowed := range map[int]bool{forward.MaxAgentQuery: true, forward.MaxAgentQuery + 1: false} {
			q.Count = count
			if o, err := s.link().QueryOutcome(t.Context(), q, 100); (err == nil) != allowed || (allowed && len(o.Replies) != 1) {
				t.Errorf("a query for %d commands: %q, %v", count, o.Replies, err)
			}
		}
		// With one number for many requests, a query would return the replies of all.
		l = s.link()
		l.do("INCR n")
		l.send(forward.Request{Number: 1}, "PING", "INCR n")
		expectStarts(t, l.answer(), "closed")
	})
}

// Rule 7
func TestAgentLinksCountAsClients(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{MaxClients: 4})
		one, other := n.stream("app"), n.stream("app")
		one.link() // in the place of its stream
		first := one.link()
		expectStarts(t, append(first.do("PING"), one.link().do("PING")...), "+PONG", "+PONG")
		expectStarts(t, other.link().do("PING"), "+PONG") // likewise
		if _, err := forward.Open(t.Context(), one); !errors.Is(err, forward.LinkRefusal(errTooManyLinks)) {
			t.Errorf("a further link: %v", err)
		}
		expectStarts(t, []string{peerOf(t, n.dial()).reply()}, "-ERR max number of clients")
		first.Abort()
		passTime(10 * time.Millisecond)
		expectStarts(t, other.link().do("PING"), "+PONG")
	})
}

// Rule 7: workers beyond the limit are refused, and leave a link to the producers.
func TestBlockedWorkersLeaveLinkForProducers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const links = 4
		_, connect := newTestAgent(t, newAgentNode(t, Options{MaxClients: links}).stream("app"))
		producer, replies := connect(), make(chan string)
		for range 2 * links {
			worker := connect()
			go func() { replies <- worker.do("BLPOP jobs 0") }()
		}
		for range links + 2 {
			expectStarts(t, []string{<-replies}, "-"+errTooManyLinks)
		}
		watcher := connect()
		expect(t, watcher.pipeline("WATCH n"), "+OK")
		for range links - 2 {
			expectStarts(t, []string{producer.do("RPUSH jobs j"), <-replies}, ":1", `["jobs" "j"]`)
		}
		expect(t, watcher.pipeline("MULTI", "INCR n", "EXEC")[2:], "[:1]")
	})
}

// Rule 7: the relay does not take the last link either.
func TestSubscribersLeaveLinkForProducers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, connect := newTestAgent(t, newAgentNode(t, Options{MaxClients: 2}).stream("app"))
		connect().do("SUBSCRIBE news")
		expect(t, connect().pipeline("INCR n"), ":1")
	})
}

// Rule 7
func TestAgentClosesUnusedLinks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		agent, connect := newTestAgent(t, n.stream("app"))
		for range 20 {
			connect().send("BLPOP jobs 1\r\n")
		}
		passTime(2 * time.Second)
		for _, want := range []int{23, 3} { // with the stream, and two links for producers
			agent.CloseUnusedLinks()
			passTime(10 * time.Millisecond)
			if got := len(n.sessions()); got != want {
				t.Errorf("%d clients, want %d", got, want)
			}
		}
	})
}

// Rule 8
func TestAgentHasTheTimeoutsOfAClient(t *testing.T) {
	const timeout = 3 * time.Second
	for name, stall := range map[string]func(testLink){
		"header": func(l testLink) { _, _ = l.Conn.Write([]byte{3, 2}) },
		"answer": func(l testLink) { l.send(forward.Request{}, "GET large") },
		"room":   func(l testLink) { l.send(forward.Request{Number: 1, Effects: true}, "GETDEL large") },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := newAgentNode(t, Options{PartialTimeout: timeout, WriteTimeout: timeout})
			direct := n.client("app")
			direct.args("SET", "large", strings.Repeat("v", 1<<20))
			s := n.stream("app")
			idle := s.link()
			stall(s.link())
			for wait, want := timeout-10*time.Millisecond, 4; want >= 3; wait, want = timeout/4, want-1 {
				passTime(wait)
				if got := len(n.sessions()); got != want {
					t.Errorf("%d clients, want %d", got, want)
				}
			}
			expectStarts(t, idle.do("EXISTS large"), ":1")
		})
	}
}

// Rule 8: under pressure, a stalled link is evicted as soon as a client is.
func TestStalledAgentLinkIsEvictable(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{Memory: membudget.New(membudget.Options{Total: 1 << 30})})
		n.stream("app").link().do("PING")
		link := n.sessions()[1]
		if link.memory.Stalled(); !link.memory.Stalled() {
			t.Error("the link has a standby's time")
		}
	})
}

// R29: the unread answers to queries and polls are part of the memory budget.
func TestAgentAnswersAreCharged(t *testing.T) {
	const size = 2 << 20
	for _, kind := range []string{"query", "poll"} {
		bubble.Run(t, kind, func(t *testing.T) {
			memory := membudget.New(membudget.Options{Total: 64 << 20})
			n := newAgentNode(t, Options{Memory: memory})
			s, direct, value := n.stream("app"), n.client("app"), strings.Repeat("v", size)
			l, r := s.link(), s.relay("0 news 1")
			direct.args("SET", "k", value)
			direct.args("PUBLISH", "news", value)
			l.do("GETDEL k")
			for range 20 {
				if next := s.link(); kind == "poll" {
					next.send(forward.Request{}, "REPLD.MESSAGES "+r.cursor+" 1 8000000 "+r.reports.channel())
				} else {
					q := binary.BigEndian.AppendUint64(l.Identity.Append([]byte{forward.QueryByte}), 1)
					_, _ = next.Conn.Write(append(append(q, make([]byte, 15)...), 1))
				}
			}
			passTime(100 * time.Millisecond)
			if u := memory.Usage(); u.Output < 2*size || u.Output > u.Working+2*size || u.Waits == 0 {
				t.Errorf("the budget is %+v", u)
			}
		})
	}
}

// Rule 7: a subscriber that the active has no room for does not wait for messages in vain.
func TestAgentDisconnectsSubscribersWithoutLinks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, connect := newTestAgent(t, newAgentNode(t, Options{MaxClients: 1}).stream("app"))
		c := connect()
		c.send("SUBSCRIBE news\r\n")
		if _, err := c.r.ReadString(0); isTimeout(err) {
			t.Error("the subscriber is still connected")
		}
		began := time.Now()
		expect(t, connect().pipeline("SUBSCRIBE news", "CLIENT TRACKING ON"), "-"+errTooManyLinks, "-"+errTooManyLinks)
		expect(t, connect().pipeline("INCR n"), ":1")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the commands after it took %s", took)
		}
	})
}

// Rule 8: the blocked commands of a lost machine end, and frames cannot pile up.
func TestSilentOrDeafAgentLosesItsStream(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{MaxClients: 2})
		conn := n.dial()
		p := peerOf(t, conn)
		p.do("AUTH app pw")
		streamOf(t, p).link().send(forward.Request{Number: 1}, "BLPOP jobs 0")
		passTime(10 * time.Millisecond)
		conn.Hold(true)
		passTime(agentSilence + time.Second)
		if got := len(n.sessions()); got != 0 {
			t.Errorf("a silent agent has %d connections", got)
		}

		p = n.client("app")
		p.do("REPLD.LINKS 1 test")
		for id := uint64(1); len(n.sessions()) > 0; passTime(2 * time.Millisecond) {
			if id > 200_000 {
				t.Fatal("an agent that reads nothing is still connected")
			}
			var frames []byte
			for range 1000 {
				frames = appendFrame(frames, id, 1, nil)
				id++
			}
			_, _ = p.conn.Write(frames) // fails once the node has closed the stream
		}
	})
}

// Rules 2 and 8: input does not accumulate, and what exceeds the node's limits is refused at once.
func TestAgentInputIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{MaxBatch: 1, MaxTransactionBytes: 1 << 20, Limits: resp.Limits{MaxBulk: 1 << 20, MaxRequest: 2 << 20}})
		s := n.stream("app")
		l := s.link()
		l.send(forward.Request{Commands: 1}, "PING", "PING")
		expectStarts(t, append(l.answer(), l.answer()...), "+PONG", "closed")

		_, connect := newTestAgent(t, s)
		for size, want := range map[int]string{3 << 19: "-ERR Protocol error: invalid bulk length", 4 << 20: "-" + errLargeAgentRequest} {
			c, began := connect(), time.Now()
			expectStarts(t, []string{c.args("SET", "k", strings.Repeat("v", size)), c.do("EXISTS k")}, want, ":0")
			if took := time.Since(began); took > time.Second {
				t.Errorf("the refusal took %s", took)
			}
		}
	})
}

// testRelay is the two links of an agent's relay.
type testRelay struct {
	reports, polls testLink
	cursor         string // "name next"
}

func (s *testStream) relay(counts string) *testRelay {
	r := &testRelay{reports: s.link(), polls: s.link()}
	r.cursor = strings.NewReplacer(`"`, "", "[", "", "]", "").Replace(r.reports.do("REPLD.LISTENERS CHANGES " + counts)[0])
	r.poll()
	return r
}

// poll returns the gap and the channels and payloads of the next messages.
func (r *testRelay) poll() string {
	name, next, _ := strings.Cut(r.cursor, " ")
	reply, err := r.polls.Call(r.polls.t.Context(), "repld.messages", name, next, "1", "8000000", r.reports.channel())
	if err != nil {
		return err.Error()
	}
	r.cursor = string(reply[0]) + " " + string(reply[1])
	text := "gap " + string(reply[3])
	for rest := reply[4:]; len(rest) > 0; rest = rest[3:] {
		switch mark := string(rest[0]); mark {
		case forward.AppliedMark:
		case forward.LostMark, forward.ChangedMark, forward.FlushMark:
			text += fmt.Sprintf(", %s:%s", mark, rest[1])
		default:
			text += fmt.Sprintf(", %s %.10s", rest[1], rest[2])
		}
	}
	return text
}

// Rule 9
func TestAgentGetsOnlyItsOwnMessages(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{MaxClients: 100})
		publisher, s := n.client("app"), n.stream("narrow")
		r := s.relay("0 own:1 1 1 own:* 0 0 own:3 9223372036854775807")
		expect(t, publisher.pipeline("PUBLISH other no", "PUBLISH own:2 no", "SPUBLISH own:1 no", "PUBLISH own:1 yes", "PUBSUB NUMSUB own:3"),
			":0", ":0", ":0", ":1", `["own:3" :100]`)
		expect(t, []string{r.poll()}, "gap 0, own:1 yes")

		for _, counts := range []string{"0 other 1", "1 * 1", "1 own:1* 1", "2 other 1"} {
			expectStarts(t, s.link().do("REPLD.LISTENERS CHANGES "+counts), "-NOPERM")
		}
		// The forms of a standby, and the subscriptions of another agent.
		for _, line := range []string{"REPLD.MESSAGES x 0 1", "REPLD.UNSENT 0", "REPLD.LISTENERS 0 other 1"} {
			expectStarts(t, s.link().do(line), "-"+errStandbysOnly)
		}
		expectStarts(t, n.stream("narrow").link().do("REPLD.MESSAGES x 0 1 9 "+r.reports.channel()), "refused: READONLY")
		expectStarts(t, r.polls.do("GET own:1"), "-ERR this link belongs to a relay")

		// A cursor reaches back only as far as a failover needs.
		for _, want := range []string{"gap 0, own:1 yes", "gap 1"} {
			r := &testRelay{reports: s.link(), polls: s.link(), cursor: "former 0"}
			r.reports.do("REPLD.LISTENERS CHANGES 0 own:1 1")
			expect(t, []string{r.poll()}, want)
			passTime(time.Minute)
		}
		// Nor does it reach before the user had the right.
		cursor := s.relay("0 own:1 1").cursor
		n.client("app").do("PUBLISH own:1 earlier")
		passTime(time.Second)
		n.SetACL(mustParseUsers(t, agentUsers+"user late on >pw &* +@all"))
		for user, want := range map[string]string{"narrow": "gap 0, own:1 earlier", "late": "gap 1"} {
			s := n.stream(user)
			r := &testRelay{reports: s.link(), polls: s.link(), cursor: cursor}
			r.reports.do("REPLD.LISTENERS CHANGES 0 own:1 1")
			expect(t, []string{r.poll()}, want)
		}
	})
}

// Rule 9
func TestSlowAgentDelaysNobody(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		publisher, slow := n.client("app"), n.stream("app").relay("0 news 1 0 quiet 1")
		former := streamOfVersion(t, n.client("app"), 1).relay("0 news 1")
		publisher.do("PUBLISH quiet rare")
		payload := strings.Repeat("m", 4<<20)
		for range 10 {
			publisher.args("PUBLISH", "news", payload)
		}
		began := time.Now()
		n.AwaitMessagesFetched(t.Context())
		if n.messages.Congested() || time.Since(began) > 0 {
			t.Error("the node waits for an agent")
		}
		expect(t, []string{slow.poll(), former.poll()}, "gap 0, l:news, quiet rare", "gap 1")
		publisher.args("PUBLISH", "news", payload+payload) // more than the agent can hold
		publisher.do("PUBLISH news small")
		expect(t, []string{slow.poll(), former.poll()}, "gap 0, l:news, news small", "gap 1, news small")
	})
}

// Rule 9: a former active sends what it has queued, and then ends the relay.
func TestFormerActiveSendsItsLastMessages(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		r := n.stream("app").relay("0 news 1")
		n.client("app").do("PUBLISH news last")
		n.state.knobs.Lock()
		n.state.knobs.status.Role = "standby"
		n.state.knobs.Unlock()
		n.SteppedDown()
		n.DisconnectClients("switchover")
		expectStarts(t, []string{r.poll(), r.poll()}, "gap 0, news last", "READONLY")
	})
}

func appendFrame(b []byte, channel uint64, kind byte, data []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, channel)
	return append(binary.BigEndian.AppendUint32(b, uint32(kind)<<24|uint32(len(data))), data...)
}

// FuzzAgentStream sends any bytes as frames, and as the data of two links. They never reach a key
// or a message that the login has no right to, and the node releases everything afterwards.
func FuzzAgentStream(f *testing.F) {
	request := func(number uint64, lines ...string) []byte {
		var body []byte
		for _, line := range lines {
			body = append(body, encode(strings.Split(line, " ")...)...)
		}
		b := binary.BigEndian.AppendUint32(append([]byte{3, 0x82}, make([]byte, 8)...), uint32(len(lines)))
		b = append(binary.BigEndian.AppendUint64(b, uint64(len(body))), make([]byte, 9)...)
		return slices.Concat(binary.BigEndian.AppendUint64(b, number), make([]byte, 12), body)
	}
	query := slices.Concat([]byte{forward.QueryByte}, make([]byte, 16+8+8+8+4+3), []byte{2})
	seed.Add(f, request(1, "RESET", "GET other", "MULTI", "SET own:1 v", "DEL other", "EXEC"), query, appendFrame(nil, 1, 2, []byte{0, 1}))
	seed.Add(f, request(0, "REPLD.LISTENERS CHANGES 0 own:1 1 1 own:* 2"), request(0, "REPLD.MESSAGES x 0 1 999 2", "REPLD.UNSENT 0 2"), []byte{})
	seed.Add(f, request(1, "WATCH own:1", "BLPOP own:2 0"), request(1, "EVAL return(1) 0", "WAIT 1 0"),
		slices.Concat(appendFrame(nil, 2, 5, nil), appendFrame(nil, 3, 4, []byte{0, 0, 1, 0}), appendFrame(nil, 3, 6, nil)))
	f.Fuzz(func(t *testing.T, one, other, frames []byte) {
		bubble.Test(t, func(t *testing.T) {
			memory := membudget.New(membudget.Options{Total: 256 << 20})
			n := newAgentNode(t, Options{Memory: memory, ScriptLimit: time.Millisecond, OnPanic: func(v any) { t.Errorf("panic: %v", v) }})
			direct, p := n.client("root"), n.client("narrow")
			direct.pipeline("SET other hidden-value", "PUBLISH other hidden-value")
			p.do("REPLD.LINKS 1 test")
			b := appendFrame(appendFrame(appendFrame(nil, 1, 1, nil), 2, 1, nil), 3, 1, nil)
			_, _ = p.conn.Write(appendFrame(b, 2, 2, one)) // the node may close the stream
			passTime(10 * time.Millisecond)
			_, _ = p.conn.Write(append(appendFrame(nil, 3, 2, other), frames...))
			direct.do("PUBLISH other hidden-value")
			_ = p.conn.SetDeadline(time.Now().Add(time.Minute))
			got, err := io.ReadAll(p.r)
			if strings.Contains(string(got), "hidden-value") || err != nil {
				t.Errorf("the agent has read %q, %v", got, err)
			}
			passTime(time.Second)
			expect(t, direct.pipeline("GET other"), `"hidden-value"`)
			if sessions, input := len(n.sessions()), memory.Usage().Input; sessions != 1 || input > 0 {
				t.Errorf("%d sessions and %d bytes of input are left", sessions, input)
			}
		})
	})
}
