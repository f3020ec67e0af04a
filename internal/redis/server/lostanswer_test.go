//go:build integration

package server

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/forward"
	"repld/wal"
)

// faultyLink passes the active's greeting through. Instead of sending the first request, it calls
// fault and then fails. The active does not notice, because its end stays open.
type faultyLink struct {
	net.Conn
	fault func(active net.Conn, request []byte)
}

func (l faultyLink) Write(request []byte) (int, error) {
	l.fault(l.Conn, request)
	return 0, io.ErrUnexpectedEOF
}

func (faultyLink) Close() error { return nil }

// deliver sends a request and discards the answer.
func deliver(active net.Conn, request []byte) {
	go func() { _, _ = active.Write(request) }() // a fenced link does not read it
	const kindRoom, roomBytes = 2, 17
	first := make([]byte, 4<<20)
	if n, _ := active.Read(first); n == roomBytes && first[0] == kindRoom {
		_, _ = active.Write(first[roomBytes-8 : roomBytes]) // the most that it asks for
		_, _ = active.Read(first)
	}
}

// forwardingPair is a standby and its active.
type forwardingPair struct {
	state          *fakeBackend
	active         *Server
	forwarder      *fakeForwarder
	open           func() (net.Conn, error)
	client, direct *peer // connected to the standby and to the active
}

// newForwardingPair starts both; o are the standby's options.
func newForwardingPair(t *testing.T, o Options) *forwardingPair {
	t.Helper()
	return newForwardingPairOf(t, Options{}, o)
}

func newForwardingPairOf(t *testing.T, active, o Options) *forwardingPair {
	t.Helper()
	p := &forwardingPair{state: newFake(t)}
	active.Backend = p.state
	var path string
	p.active, path = startServer(t, active)
	p.direct, p.open = dial(t, path), linksTo(t, p.active)
	p.forwarder = &fakeForwarder{changed: make(chan struct{}), open: p.open}
	own := newFake(t)
	makeStandby(own)
	o.Backend, o.Forward = own, p.forwarder
	_, path = startServer(t, o)
	p.client = dial(t, path)
	return p
}

// failFirstRequest makes the first link a faultyLink.
func (p *forwardingPair) failFirstRequest(fault func(active net.Conn, request []byte)) {
	var used atomic.Bool
	p.forwarder.set(false, func() (net.Conn, error) {
		conn, err := p.open()
		if used.Swap(true) {
			return conn, err
		}
		return faultyLink{conn, fault}, err
	})
}

// expireReplies drops all saved replies.
func (p *forwardingPair) expireReplies(t *testing.T) {
	later := time.Now().Add(time.Hour)
	p.state.Submit(t.Context(), func(seq backend.Sequence) error {
		ids, err := p.state.mu.seq.ExpiredResults(later, 100)
		if err != nil {
			return err
		}
		return seq.Record(later, func(txn *kv.Txn) error {
			for _, id := range ids {
				if _, err := txn.DropExpiredResult(id); err != nil {
					return err
				}
			}
			return nil
		})
	}, func(_ wal.LSN, err error) {
		if err != nil {
			t.Error(err)
		}
	})
}

// viaScript returns a command line that executes line inside a script.
func viaScript(line string) string { return "EVAL return(redis.call(unpack(ARGV))) 0 " + line }

// R21: a pipeline whose answer is lost has the effect of one execution in its order.
func TestLostAnswerKeepsOrder(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.do(viaScript("DEL k")) // the first run stores the script, which is an effect
	p.failFirstRequest(deliver)
	expect(t, p.client.pipeline(viaScript("DEL k"), "GET k", viaScript("INCR k"), "INCR k", "GET k"),
		":0", "nil", ":1", ":2", `"2"`)
	expect(t, p.direct.pipeline("GET k"), `"2"`)
}

// R21: Sidekiq pops a scheduled job and pushes it to its queue, without a retry.
func TestLostPushAddsJobOnce(t *testing.T) {
	drop := func(net.Conn, []byte) {}
	for _, fault := range []func(net.Conn, []byte){deliver, drop} {
		for push, count := range map[string]string{
			"LPUSH q ": "LLEN q", "RPUSH q ": "LLEN q", "ZADD q 1 ": "ZCARD q", "XADD q * f ": "XLEN q",
		} {
			for _, size := range []int{1, 2_000_000} {
				p := newForwardingPair(t, Options{})
				p.failFirstRequest(fault)
				replies := p.client.pipeline("SADD queues q", push+strings.Repeat("j", size))
				if got := p.direct.do(count); got != ":1" || strings.HasPrefix(replies[1], "-") {
					t.Errorf("%sof %d bytes: %q, then %s jobs", push, size, replies, got)
				}
			}
		}
	}
}

// R21: pushes and their messages travel in one request.
func TestLostAnswerToAnnouncedPushes(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.failFirstRequest(deliver)
	expect(t, p.client.pipeline("RPUSH q 1", "PUBLISH c 1", "RPUSH q 2", "PUBLISH c 2"), ":1", ":0", ":2", ":0")
	expect(t, p.direct.pipeline("LRANGE q 0 -1"), `["1" "2"]`)
}

// R21: a WATCH that was lost with its link aborts the transaction that is pipelined after it.
func TestLostAnswerToWatch(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.failFirstRequest(deliver)
	expect(t, p.client.pipeline("WATCH k", viaScript("INCR k"), "MULTI", "INCR k", "EXEC"),
		"+OK", ":1", "+OK", "+QUEUED", "nil")
}

// R13: a transaction with WATCH that was committed is not reported as aborted.
func TestLostAnswerToWatchedTransaction(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.forwarder.set(false, func() (net.Conn, error) {
		p.forwarder.set(false, p.open)
		conn, err := p.open()
		return execLosingLink{conn}, err
	})
	expect(t, p.client.pipeline("WATCH k", "MULTI", "INCR k", "EXEC", "GET k"),
		"+OK", "+OK", "+QUEUED", "[:1]", `"1"`)
}

// execLosingLink is a link that loses the answer to a transaction.
type execLosingLink struct{ net.Conn }

func (l execLosingLink) Write(request []byte) (int, error) {
	if strings.Contains(string(request), "EXEC") {
		return faultyLink{l.Conn, deliver}.Write(request)
	}
	return l.Conn.Write(request)
}

// R21: "no saved reply" is not taken for "not executed".
func TestLostAnswerWithoutSavedReply(t *testing.T) {
	for name, size := range map[string]int{"too large": forward.MaxSavedReply, "expired": 1} {
		t.Run(name, func(t *testing.T) {
			p := newForwardingPair(t, Options{})
			p.direct.args("RPUSH", "jobs", strings.Repeat("1", size), "2")
			p.failFirstRequest(func(active net.Conn, request []byte) {
				if deliver(active, request); name == "expired" {
					p.expireReplies(t)
				}
				_ = active.Close()
			})
			p.client.send(encode("BLPOP", "jobs", "0"))
			p.client.expectClosed()
			expect(t, p.direct.pipeline("LRANGE jobs 0 -1"), `["2"]`)
		})
	}
}

// R21: a large job survives the loss of its answer, also if the reply fills its last part.
func TestLostAnswerWithLargeJob(t *testing.T) {
	const framing = len("*2\r\n$4\r\njobs\r\n$1234567\r\n\r\n")
	for _, size := range []int{kv.MaxReplyBytes, kv.MaxReplyBytes + 1, 2 * kv.MaxReplyBytes} {
		p := newForwardingPair(t, Options{})
		job := strings.Repeat("abc", size)[:size-framing]
		p.direct.args("RPUSH", "jobs", job, "2")
		p.failFirstRequest(deliver)
		if got := p.client.do("BLPOP jobs 0"); got != `["jobs" "`+job+`"]` {
			t.Errorf("a reply of %d bytes is %.80s", size, got)
		}
		expect(t, p.direct.pipeline("LRANGE jobs 0 -1"), `["2"]`)
	}
}

// R21: a script that only publishes is not executed twice either.
func TestLostAnswerPublishesOnce(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.do(viaScript("DEL k"))
	p.direct.do("SUBSCRIBE c")
	p.failFirstRequest(deliver)
	expect(t, p.client.pipeline(viaScript("PUBLISH c 1"), "PUBLISH c 2", "PUBLISH c 3"), ":1", ":0", ":0")
	p.client.do("PUBLISH c end")
	for _, m := range []string{"1", "2", "3", "end"} {
		expect(t, []string{p.direct.reply()}, `["message" "c" "`+m+`"]`)
	}
}

// R21: a request that reaches the active late is not executed after its connection's next write.
func TestLateRequestIsFenced(t *testing.T) {
	for answersQuery, want := range map[bool]string{true: "+OK", false: "-" + unknownWrite} {
		p := newForwardingPair(t, Options{ForwardWait: 300 * time.Millisecond})
		late := make(chan func(), 1)
		p.failFirstRequest(func(active net.Conn, request []byte) {
			late <- func() { deliver(active, request) }
			if !answersQuery {
				p.forwarder.set(false, dialNoActive)
			}
		})
		expect(t, []string{p.client.do("SET k old")}, want)
		p.forwarder.set(false, p.open)
		expect(t, p.client.pipeline("SET k new"), "+OK")
		(<-late)()
		expect(t, p.direct.pipeline("GET k"), `"new"`)
	}
}

// R21: a blocked pop on a link that the active believes open takes no job from its successor.
func TestBlockedRequestIsFenced(t *testing.T) {
	p := newForwardingPair(t, Options{})
	waiting := func() (n int, newest int64) {
		for _, s := range p.active.sessions() {
			if s.blocker.blocked() {
				n, newest = n+1, max(newest, s.info.ID)
			}
		}
		return n, newest
	}
	lose := make(chan struct{})
	p.failFirstRequest(func(active net.Conn, request []byte) {
		go deliver(active, request)
		<-lose
	})
	p.client.send(encode("BLPOP", "jobs", "0"))
	eventually(t, "the pop blocks", func() bool { n, _ := waiting(); return n == 1 })
	_, first := waiting()
	close(lose)
	eventually(t, "it blocks again", func() bool { _, id := waiting(); return id > first })
	expect(t, p.direct.pipeline("RPUSH jobs 1 2", "LLEN jobs"), ":2", ":1")
	expect(t, []string{p.client.reply()}, `["jobs" "1"]`)
}

// R21: a link writes only in the epoch of its greeting, because no other active can fence it.
func TestLinkIsBoundToItsEpoch(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.do("SUBSCRIBE c")
	p.state.set(func(b *fakeBackend) { b.knobs.status.Epoch-- })
	l, err := forward.Open(t.Context(), p.forwarder)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Abort()
	p.state.set(func(b *fakeBackend) { b.knobs.status.Epoch++ })
	err = l.Send(forward.Request{Proto: 2, Commands: 2}, func(b []byte) []byte {
		return append(b, encode("SET", "k", "1")+encode("PUBLISH", "c", "refused")...)
	})
	if err != nil {
		t.Fatal(err)
	}
	if head, err := l.ReceiveHeader(nil); err != nil || head.Refusal != errLinkClosed.Error() {
		t.Errorf("answer %+v, %v", head, err)
	}
	// A refused batch publishes nothing, because the standby sends it again.
	expect(t, p.client.pipeline("GET k", "PUBLISH c next"), "nil", ":1")
	expect(t, []string{p.direct.reply()}, `["message" "c" "next"]`)
}

// R21: a missing reply proves something only in an epoch that is known to continue the link's.
func TestQueryAcrossEpochs(t *testing.T) {
	s, _ := startServer(t, Options{Backend: newFake(t)}) // epoch 7
	after5 := wal.Position{Epoch: 5}
	for name, x := range map[string]struct {
		link    wal.Epoch
		start   wal.EpochStart
		unknown int
	}{
		"same epoch":       {7, wal.EpochStart{Epoch: 7, LostFrom: 3}, 0},
		"successor":        {5, wal.EpochStart{Epoch: 7, Previous: after5}, 0},
		"an epoch between": {4, wal.EpochStart{Epoch: 7, Previous: after5}, 1},
		"data loss":        {5, wal.EpochStart{Epoch: 7, Previous: after5, LostFrom: 3}, 1},
		"rollback":         {5, wal.EpochStart{Epoch: 7, Previous: after5, CutAt: 3}, 1},
	} {
		s.epochs.chain = forward.EpochChain{}.With(x.start, 0)
		o, err := s.forwardedOutcome(t.Context(), forward.OutcomeQuery{Link: forward.Identity{Epoch: x.link}, Count: 1})
		if err != nil || len(o.Replies) != x.unknown {
			t.Errorf("%s: %d unknown, %v; want %d", name, len(o.Replies), err, x.unknown)
		}
	}
	if _, err := s.forwardedOutcome(t.Context(), forward.OutcomeQuery{Link: forward.Identity{Epoch: 8}}); err == nil {
		t.Error("a stale active answered a query")
	}
}

// A blocking pop inside REPLD.ONCE is executed once, even if its reply is too large to keep.
func TestOnceWithLargePop(t *testing.T) {
	p := newForwardingPair(t, Options{})
	p.direct.args("RPUSH", "jobs", strings.Repeat("1", kv.MaxReplyBytes), "2")
	const pop = "REPLD.ONCE id 60000 BLPOP jobs 0"
	if got := p.direct.do(pop); len(got) < kv.MaxReplyBytes {
		t.Fatalf("got %s", got)
	}
	expect(t, p.direct.pipeline(pop, "LLEN jobs"), "-"+unknownWrite, ":1")
}

// Clients' ids and those of the server do not mix.
func TestOnceIDsOfClients(t *testing.T) {
	p := newForwardingPair(t, Options{})
	const del = "REPLD.ONCE forwarded-mail 600000 DEL k"
	expect(t, p.client.pipeline(del, "SET k 1", del, "REPLD.ONCE \x00repld:w 1 DEL k"),
		":0", "+OK", ":0", "-ERR this id is reserved for the server")
}
