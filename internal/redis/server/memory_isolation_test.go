package server

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/test/support/bubble"
)

// pipeTo returns a connection to srv that has no buffer.
func pipeTo(srv *Server) net.Conn {
	near, far := net.Pipe()
	go srv.startSession(far, false, false)
	return near
}

// sendUnread returns when the server has read all requests.
func sendUnread(t *testing.T, c net.Conn, requests string) {
	t.Helper()
	if _, err := io.WriteString(c, requests); err != nil {
		t.Fatal(err)
	}
	bubble.Settle()
}

// sparedConsumer has stalled, but must not be evicted.
type sparedConsumer struct{ t *testing.T }

func (sparedConsumer) Stalled() bool { return true }
func (c sparedConsumer) Evict(int64) { c.t.Error("evicted") }

func TestPipelineProceedsWhenMemoryIsScarce(t *testing.T) {
	for name, c := range map[string]struct {
		part membudget.Part
		wait time.Duration
	}{
		"beside unread replies": {membudget.Output, time.Second},
		"as the largest client": {membudget.Scripts, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withBudget(t, func(t *testing.T, b *budgeted) {
				other := b.opts.Memory.Open(sparedConsumer{t}).NewCharge(c.part)
				other.Set(3200 << 10)
				defer other.Set(0)
				nc := pipeTo(b.Server)
				start := time.Now()
				sendUnread(t, nc, strings.Repeat(encode("ECHO", value100k[:1000]), 80))
				if waited := time.Since(start); waited > c.wait {
					t.Errorf("waited for %v", waited)
				}
				p := peerOf(t, nc)
				for range 80 {
					p.reply()
				}
			})
		})
	}
}

func TestPipelineThatCannotFitIsClosed(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		_, err := io.WriteString(pipeTo(b.Server), strings.Repeat(encode("ECHO", value100k[:1000]), 6000))
		if u := b.usage(); err == nil || u.Evictions != 1 {
			t.Errorf("%v, %+v", err, u)
		}
	})
}

func TestBackpressureExtendsPartialTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		budget := membudget.New(membudget.Options{Total: 16 * mib})
		nc := pipeTo(newUnlistenedServer(t, Options{Backend: newFake(t), Memory: budget, PartialTimeout: time.Second}))
		sendUnread(t, nc, encode("ECHO", value100k[:8000])+"PI")
		others := budget.Open(nil).NewCharge(membudget.Scripts)
		others.Set(3200 << 10)
		sendUnread(t, nc, "N")
		sendUnread(t, nc, "G\r\n")
		peerOf(t, nc).expectPrefixes("", "+PONG")
	})
}

func TestDeniedReadEndsScript(t *testing.T) {
	withBudget(t, func(t *testing.T, b *budgeted) {
		b.connect(encode("RPUSH", "list", value100k, "b")).expectPrefixes(":2")
		passTime(3 * time.Second)
		b.others.Set(3600 << 10)
		p := b.connect(encode("EVAL", "local n = 0 while redis.pcall('lindex', 'list', n) do n = n + 1 end return n", "0"))
		if u := b.usage(); u.Waiting != 1 {
			t.Errorf("%+v", u)
		}
		b.others.Set(0)
		p.expectPrefixes(":2")
	})
}

func TestRefusedTransactionReportsItsEffects(t *testing.T) {
	mget := "MGET" + strings.Repeat(" big", 50)
	script := `EVAL "redis.call('publish', 'news', 'refused') local t = {} for i = 1, 50 do t[i] = 'big' end ` +
		`return redis.pcall('mget', unpack(t))" 0`
	for name, c := range map[string]struct {
		outputLimit       int
		first, last, want string
	}{
		"memory":       {0, "PING", mget, "Nothing was done"},
		"output limit": {mib, "PING", mget, "Nothing was done"},
		"script":       {mib, "PING", script, "Nothing was done"},
		"irreversible": {0, "CLIENT SETNAME x", mget, "may have taken effect"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				budget := membudget.New(membudget.Options{Total: 16 * mib})
				b := &budgeted{t: t, Server: newUnlistenedServer(t, Options{Backend: newFake(t), Memory: budget, MaxOutputBytes: c.outputLimit})}
				subscriber := b.connect("SUBSCRIBE news\r\n")
				subscriber.reply()
				b.connect("SELECT 1\r\n", encode("SET", "big", value100k)).expectPrefixes("+OK", "+OK")
				p := b.connect(strings.Join([]string{"MULTI", c.first, "PUBLISH news refused", "SELECT 1", c.last, "EXEC\r\n"}, "\r\n"))
				p.expectPrefixes("+OK", "+QUEUED", "+QUEUED", "+QUEUED", "+QUEUED")
				if got := p.reply(); !strings.Contains(got, c.want) {
					t.Errorf("%.300s", got)
				}
				if p.do("EXISTS big") != ":0" {
					t.Error("SELECT took effect")
				}
				p.do("PUBLISH news next")
				if got := subscriber.reply(); !strings.Contains(got, "next") {
					t.Error(got)
				}
			})
		})
	}
}
