package server

import (
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/test/support/bubble"
)

const mib = 1 << 20

// budgeted is a server with 4 MiB of working memory, in a bubble.
type budgeted struct {
	*Server
	t      *testing.T
	others membudget.Charge // memory that is not the server's
}

// withBudget runs test, and then checks that all memory is returned (R29).
func withBudget(t *testing.T, test func(*testing.T, *budgeted)) {
	bubble.Test(t, func(t *testing.T) {
		budget := membudget.New(membudget.Options{Total: 16 * mib})
		b := &budgeted{t: t, others: budget.Open(nil).NewCharge(membudget.Scripts)}
		b.Server = newUnlistenedServer(t, Options{Backend: newFake(t), Memory: budget})
		test(t, b)
		b.others.Set(0)
		passTime(5 * time.Second)
		if u := b.usage(); u.Input+u.Output+u.Records > 0 {
			t.Errorf("idle clients hold memory: %+v", u)
		}
		if err := b.Close(); err != nil || b.usage().Used() != 0 {
			t.Errorf("after closing: %v, %+v", err, b.usage())
		}
	})
}

func (b *budgeted) usage() membudget.Usage {
	bubble.Settle()
	return b.opts.Memory.Usage()
}

// connect returns a client whose connection has no buffer, and sends requests in the background.
func (b *budgeted) connect(requests ...string) *peer {
	near, far := net.Pipe()
	go b.startSession(far, false, false)
	go func() {
		_, _ = io.WriteString(near, strings.Join(requests, "")) // see the replies
	}()
	return peerOf(b.t, near)
}

func msetOf(keys int) string {
	args := []string{"MSET"}
	for i := range keys {
		args = append(args, strconv.Itoa(i), "v")
	}
	return encode(args...)
}

var value100k = strings.Repeat("x", 100<<10)

// R29: a command that cannot fit is refused.
func TestOversizedCommandGetsOOM(t *testing.T) {
	mget := encode(strings.Fields("MGET" + strings.Repeat(" big", 50))...)
	request := encode("SET", "0", strings.Repeat("x", 2*mib), "EX", "100")
	const begin = "MULTI\r\nSET 0 v\r\n"
	for name, c := range map[string]struct{ requests, replies string }{
		"request":         {request, "-OOM"},
		"unanswered":      {"CLIENT REPLY SKIP\r\n" + request, ""},
		"queued request":  {begin + request + "EXEC\r\n", "+OK +QUEUED -OOM -EXECABORT"},
		"record":          {msetOf(12000), "-OOM"},
		"reply":           {mget, "-OOM"},
		"reply of EXEC":   {begin + mget + "EXEC\r\n", "+OK +QUEUED +QUEUED -OOM"},
		"caught in Lua":   {encode("EVAL", "for i = 0, 2000 do redis.pcall('set', i, ARGV[1]) end", "0", value100k[:1000]), "-OOM"},
		"string of Lua's": {encode("EVAL", "redis.call('set', 0, 'v') return #string.rep('x', 2^23)", "0"), "-ERR"},
	} {
		t.Run(name, func(t *testing.T) {
			withBudget(t, func(t *testing.T, b *budgeted) {
				p := b.connect(encode("SET", "big", value100k), c.requests, "EXISTS 0\r\n", msetOf(2000))
				p.expectPrefixes(strings.Fields("+OK " + c.replies + " :0 +OK")...)
				if text := p.do("INFO memory"); !strings.Contains(text, "mem_budget_refusals:1") {
					t.Error(text)
				}
			})
		})
	}
}

// R29: a command that fits later waits, and is not refused.
func TestLargeCommandWaitsForMemory(t *testing.T) {
	for name, c := range map[string]struct {
		requests string
		replies  int
	}{
		"request":     {"INCR n\r\n" + encode("SET", "k", value100k), 2},
		"record":      {"INCR n\r\n" + msetOf(200), 2},
		"reply":       {"INCR n\r\nGET big\r\n", 2},
		"transaction": {"MULTI\r\nINCR n\r\nGET big\r\nEXEC\r\n", 4},
		"script":      {encode("EVAL", "redis.call('incr', 'n') return #redis.call('get', 'big')", "0"), 1},
	} {
		t.Run(name, func(t *testing.T) {
			withBudget(t, func(t *testing.T, b *budgeted) {
				small := b.connect(encode("SET", "big", value100k))
				small.expectPrefixes("+OK")
				passTime(3 * time.Second)
				b.others.Set(3600 << 10)
				p := b.connect(c.requests, "INCR n\r\n")
				if u := b.usage(); u.Waiting != 1 || small.do("INCR other") != ":1" {
					t.Fatalf("only the large command must wait: %+v", u)
				}
				b.others.Set(0)
				for range c.replies {
					if got := p.reply(); strings.HasPrefix(got, "-") {
						t.Error(got)
					}
				}
				p.expectPrefixes(":2")
			})
		})
	}
}

// R29: the replies to slow readers stay within the budget together.
func TestSlowReadersShareTheBudget(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		b.connect(encode("SET", "big", value100k)).expectPrefixes("+OK")
		const clients, gets = 10, 10
		var readers []*peer
		for range clients {
			readers = append(readers, b.connect(strings.Repeat("GET big\r\n", gets)))
		}
		if u := b.usage(); u.Output < 2*mib || u.Used() > u.Working {
			t.Errorf("%+v", u)
		}
		done := make(chan error)
		for _, p := range readers {
			go func() {
				_, err := p.r.Discard(gets * len("$102400\r\n"+value100k+"\r\n"))
				done <- err
			}()
		}
		for range readers {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}

// R29: a subscriber that reads nothing is closed before it exceeds the budget.
func TestLargestConsumerIsClosed(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		deaf := b.connect("SUBSCRIBE news\r\n")
		deaf.reply()
		publisher := b.connect()
		for range 600 {
			publisher.args("PUBLISH", "news", value100k[:8000])
		}
		deaf.expectClosed()
		if text := publisher.do("INFO stats"); !strings.Contains(text, "evicted_clients:1") {
			t.Error(text)
		}
	})
}

func TestConnectionsAreLimitedByMemory(t *testing.T) {
	withBudget(t, func(_ *testing.T, b *budgeted) {
		open := b.opts.Memory.Open(nil).NewCharge(membudget.Connections)
		open.Set(3 * mib)
		b.connect().expectPrefixes("-ERR max number of clients")
		open.Set(0)
		b.connect("PING\r\n").expectPrefixes("+PONG")
	})
}

// R29: connections that never log in give their memory to one that does.
func TestSilentConnectionsYieldTheirMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		budget := membudget.New(membudget.Options{Total: 16 * mib})
		others := budget.Open(nil).NewCharge(membudget.Connections)
		others.Set(3*mib - 2*connectionBytes)
		s := newUnlistenedServer(t, Options{Backend: newFake(t), Memory: budget, Password: "secret"})
		connect := func() *peer {
			near, far := net.Pipe()
			go s.startSession(far, true, false)
			bubble.Settle()
			return peerOf(t, near)
		}
		silent := []*peer{connect(), connect()}
		for _, oldest := range silent {
			if got := connect().do("AUTH secret"); got != "+OK" {
				t.Fatal(got)
			}
			oldest.expectClosed()
		}
		connect().expectPrefixes("-ERR max number of clients")
		if n := budget.Usage().Refusals; n != 1 {
			t.Errorf("%d refusals were counted, want 1", n)
		}
	})
}

// R29: a client with an idle timeout frees its buffers too, which does not postpone the timeout.
func TestClientWithIdleTimeoutFreesBuffers(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		b.conns.SetIdleTimeout(10 * time.Second)
		b.connect(encode("ECHO", value100k[:40<<10])).reply()
		passTime(9 * time.Second)
		if u := b.usage(); u.Input+u.Output > 0 || u.Connections == 0 {
			t.Errorf("before the timeout: %+v", u)
		}
		passTime(2 * time.Second)
		if n := b.Stats().IdleTimeouts; n != 1 {
			t.Errorf("%d idle timeouts, want 1", n)
		}
	})
}

// R29: a blocked client returns its memory.
func TestBlockedClientFreesBuffers(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		p := b.connect(encode("ECHO", value100k[:40<<10]), "BLPOP jobs 0\r\n")
		p.reply()
		if u := b.usage(); u.Input+u.Output > 0 {
			t.Errorf("%+v", u)
		}
		b.connect(encode("ECHO", value100k[:40<<10]), "RPUSH jobs first\r\n").expectPrefixes("", ":1")
		if got := p.reply(); !strings.Contains(got, "first") {
			t.Error(got)
		}
	})
}

// A larger budget, which the warning recommends, admits more clients.
func TestMaxClientsIsTheLimitThatApplies(t *testing.T) {
	for _, c := range []struct {
		total            int64
		configured, want int
	}{{mib, 100, 12}, {2 * mib, 100, 24}, {2 * mib, 20, 20}} {
		bubble.Test(t, func(t *testing.T) {
			budget := membudget.New(membudget.Options{Total: c.total})
			o := Options{Backend: newFake(t), Memory: budget, MaxClients: c.configured}
			s := newUnlistenedServer(t, o)
			want := strconv.Itoa(c.want)
			for range c.want {
				p := peerOf(t, pipeTo(s))
				info, config := p.do("INFO clients"), p.do("CONFIG GET maxclients")
				if !strings.Contains(info, "maxclients:"+want) || !strings.Contains(config, want) {
					t.Fatalf("want %s: %s, %s", want, config, info)
				}
			}
			peerOf(t, pipeTo(s)).expectPrefixes("-ERR max number of clients")
		})
	}
}

// R29: a command with a short reply waits before it reads or copies a large value.
func TestReadsAndCopiesWaitForMemory(t *testing.T) {
	for request, want := range map[string]string{
		"HSTRLEN hash f":               ":307200",
		"HSETNX hash f v":              ":0",
		"SORT_RO list ALPHA LIMIT 0 0": "[",
		`EVAL "return #redis.pcall('sort', 'list', 'alpha', 'limit', 0, 0)" 0`: ":0",
	} {
		withBudget(t, func(t *testing.T, b *budgeted) {
			b.connect(encode("HSET", "hash", "f", strings.Repeat(value100k, 3)),
				encode("RPUSH", "list", value100k)).expectPrefixes(":1", ":1")
			passTime(3 * time.Second)
			b.others.Set(3600 << 10)
			p := b.connect(request + "\r\n")
			if u := b.usage(); u.Waiting != 1 {
				t.Errorf("%s does not wait: %+v", request, u)
			}
			b.others.Set(0)
			p.expectPrefixes(want)
		})
	}
}
