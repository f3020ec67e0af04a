//go:build integration

package server

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
)

// Writes sent after a retryable refusal are refused too, however late they arrive (R17). The first
// write that would be executed closes the connection.
// Faults: K8 (the refusal ends in the middle of a pipeline)
func TestWritesAreBlockedAfterRefusal(t *testing.T) {
	lease := func(b *fakeBackend, refusal *resp.Error) {
		b.set(func(f *fakeBackend) {
			f.knobs.viewErr, f.knobs.refuse = nil, nil
			if refusal != nil {
				f.knobs.viewErr, f.knobs.refuse = refusal, refusal
			}
		})
	}
	b := newFake(t)
	_, kinds := dialers(t, Options{Backend: b})
	active, open := activeNode(t)
	f, _, remote := standby(t, 30*time.Second)
	f.set(false, open)
	kinds["forwarded"] = func() *peer { return dial(t, remote) }
	for name, dial := range kinds {
		b := b
		if name == "forwarded" {
			b = active
		}
		for _, refusal := range []*resp.Error{backend.MasterDownError(), backend.LoadingError(), backend.ReadOnlyError(7, "b"), backend.NoReplicasError(), resp.Errorf("TRYAGAIN", "later"), resp.Errorf("CLUSTERDOWN", "later")} {
			for _, first := range []string{"GET k", "SET k 0"} {
				if name == "forwarded" && first != "GET k" {
					continue // the command is resent until it succeeds
				}
				p, other := dial(), dial()
				other.do("SET k 1")
				lease(b, refusal)
				before := b.refused.Load()
				p.send(encode(strings.Fields(first)...))
				// The client does not read the reply.
				eventually(t, first+" is refused", func() bool { return b.refused.Load() > before })
				lease(b, nil)
				p.send(encode("GET", "k") + encode("INCR", "k") + encode("INCR", "k"))
				if got := p.reply(); got != "-"+refusal.Error() {
					t.Fatalf("%s: %s is answered %s", name, first, got)
				}
				if got := p.reply(); got != `"1"` {
					t.Errorf("%s: a read behind %s is answered %s", name, refusal.Code, got)
				}
				for range 2 {
					if got := p.reply(); !strings.HasPrefix(got, "-"+refusal.Code+" ") {
						t.Errorf("%s: INCR behind %s is answered %s", name, refusal.Code, got)
					}
				}
				p.expectClosed()
				if got := other.do("GET k"); got != `"1"` {
					t.Errorf("%s: behind %s something was written: %s", name, refusal.Code, got)
				}
			}
		}
	}
}

// On a unix socket, a client that reads the refusal before it sends more can write again.
func TestWritesAfterARefusalWasRead(t *testing.T) {
	b := newFake(t)
	_, path := startServer(t, Options{Backend: b})
	pause := time.Millisecond
	eventually(t, "a write is executed on a connection that was refused", func() bool {
		p := dial(t, path)
		b.set(func(f *fakeBackend) { f.knobs.refuse = backend.NoReplicasError() })
		p.do("SET k 1")
		b.set(func(f *fakeBackend) { f.knobs.refuse = nil })
		pause *= 2
		<-time.After(pause)
		return p.do("SET k 2") == "+OK"
	})
}

// splitPipelineConn delays the second half of a client's first pipeline.
type splitPipelineConn struct {
	net.Conn
	once *sync.Once
	held func()
}

func (c splitPipelineConn) Write(b []byte) (int, error) {
	at := strings.Index(string(b), "*2\r\n$4\r\nincr")
	if at <= 0 {
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(b[:at])
	if err != nil {
		return n, err
	}
	c.once.Do(c.held)
	m, err := c.Conn.Write(b[at:])
	return n + m, err
}

// go-redis retries a whole pipeline if its first reply is retryable. The writes are still executed
// only once.
func TestGoRedisRepeatsARefusedPipeline(t *testing.T) {
	b := newFake(t)
	s, path := startServer(t, Options{Backend: b})
	b.set(func(f *fakeBackend) { f.knobs.viewErr = backend.MasterDownError() })
	var once sync.Once
	client := redis.NewClient(&redis.Options{Dialer: func(context.Context, string, string) (net.Conn, error) {
		conn, err := net.Dial("unix", path)
		return splitPipelineConn{conn, &once, func() {
			eventually(t, "the beginning is refused", func() bool { return s.shared.Table.ByName["get"].Stats.Failed.Load() > 0 })
			b.set(func(f *fakeBackend) { f.knobs.viewErr = nil })
		}}, err
	}})
	defer client.Close()
	p := client.Pipeline()
	p.Get(t.Context(), "x")
	n := p.Incr(t.Context(), "n")
	if _, err := p.Exec(t.Context()); err != nil && err != redis.Nil {
		t.Fatal(err)
	}
	if n.Val() != 1 {
		t.Errorf("INCR was executed %d times", n.Val())
	}
}

// A script's own error does not block writes, whatever its code.
func TestScriptErrorIsNoRefusal(t *testing.T) {
	s, _ := startServer(t, Options{Backend: newFake(t)})
	forwarded, _ := forwardedTo(t)
	for _, p := range []*peer{serveTCP(t, s, false)(), dial(t, forwarded)} {
		p.send(encode("EVAL", "return redis.error_reply('TRYAGAIN later')", "0") + encode("BLPOP", "q", "0.001") + encode("INCR", "n"))
		expect(t, []string{p.reply(), p.reply(), p.reply()}, "-TRYAGAIN later", "nil", ":1")
		once := p.args("REPLD.ONCE", "id", "1000", "EVAL", "return redis.error_reply('LOADING x')", "0")
		expect(t, []string{once, p.do("INCR n")}, "-LOADING x", ":2")
	}
}

// A TCP client that keeps writing to a standby is disconnected, so that it connects again through
// its proxy or DNS name. Other commands, and the unix socket, do not have that effect.
func TestStandbyClosesRepeatedWriter(t *testing.T) {
	b := newFake(t)
	makeStandby(b)
	s, path := startServer(t, Options{Backend: b})
	tcp, unix := serveTCP(t, s, false)(), dial(t, path)
	for _, p := range []*peer{tcp, unix} {
		for _, line := range []string{"SET k v", "GET k", "GET k", "SET k v"} {
			if got := p.do(line); got[0] != '-' {
				t.Errorf("%s: %s", line, got)
			}
		}
	}
	tcp.expectClosed()
	expect(t, []string{unix.do("PING")}, "+PONG")
}
