//go:build integration

package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/forward"
	"repld/internal/redis/resp"

	"repld/internal/redis/backend"
)

// TestMessages checks which subscribers receive which messages, in both protocols.
func TestMessages(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	two, three, writer := dial(t, path), dial(t, path), dial(t, path)
	three.do("HELLO 3")
	for _, x := range []struct {
		c          *peer
		send, want string
	}{
		{two, "SUBSCRIBE news", `["subscribe" "news" :1]`},
		{two, "PSUBSCRIBE n*", `["psubscribe" "n*" :2]`},
		{two, "GET k", "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"},
		{two, "PING x", `["pong" "x"]`},
		{three, "SUBSCRIBE news", `["subscribe" "news" :1]`},
		{three, "SET k v", "+OK"},
		{writer, "PUBSUB NUMSUB news none", `["news" :2 "none" :0]`},
		{writer, "PUBSUB CHANNELS n*", `["news"]`},
		{writer, "PUBSUB NUMPAT", `:1`},
		{writer, "CLIENT KILL TYPE normal ID 999", ":0"},
		{writer, "PUBLISH news hello", ":3"},
		{two, "", `["message" "news" "hello"]`},
		{two, "", `["pmessage" "n*" "news" "hello"]`},
		{three, "", `["message" "news" "hello"]`},
		{two, "UNSUBSCRIBE", `["unsubscribe" "news" :1]`},
		{two, "PUNSUBSCRIBE n*", `["punsubscribe" "n*" :0]`},
		{two, "UNSUBSCRIBE", `["unsubscribe" nil :0]`},
		{two, "GET k", `"v"`},
		{two, "SSUBSCRIBE news", `["ssubscribe" "news" :1]`},
		{writer, "SPUBLISH news shard", ":1"},
		{two, "", `["smessage" "news" "shard"]`},
		{two, "RESET", "+RESET"},
		{writer, "SPUBLISH news shard", ":0"},
		{writer, "EVAL return{redis.call('publish','news','script')} 0", "[:1]"},
		{three, "", `["message" "news" "script"]`},
	} {
		got := ""
		if x.send == "" {
			got = x.c.reply()
		} else {
			got = x.c.do(x.send)
		}
		if got != x.want {
			t.Errorf("%s: %s, want %s", x.send, got, x.want)
		}
	}
	if got := writer.do("CLIENT LIST TYPE pubsub"); strings.Count(got, "id=") != 1 || !strings.Contains(got, " sub=1 psub=0 ssub=0 ") {
		t.Errorf("who listens: %s", got)
	}
}

// A message published after a write is sent when the write commits, and is dropped if the write is
// refused.
func TestMessagesFollowWrites(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	listener, writer := dial(t, path), dial(t, path)
	listener.do("SUBSCRIBE c")
	writer.send(encode("MULTI") + encode("SET", "k", "1") + encode("PUBLISH", "c", "done") + encode("EXEC"))
	for range 3 {
		writer.reply()
	}
	if got := writer.reply(); got != "[+OK :1]" {
		t.Errorf("transaction: %s", got)
	}
	if got := listener.reply(); got != `["message" "c" "done"]` {
		t.Errorf("after the transaction: %s", got)
	}
	writer.do("WATCH k")
	writer.do("SET k 2")
	writer.send(encode("MULTI") + encode("PUBLISH", "c", "never") + encode("EXEC"))
	for range 3 {
		writer.reply()
	}
	f.set(func(f *fakeBackend) { f.knobs.result = backend.ErrUnknown })
	writer.send(encode("SET", "k", "3") + encode("PUBLISH", "c", "unknown"))
	for range 2 {
		if got := writer.reply(); !strings.HasPrefix(got, "-UNKNOWN") {
			t.Errorf("behind a write with an unknown outcome: %s", got)
		}
	}
	f.set(func(f *fakeBackend) { f.knobs.result = nil })
	writer.do("PUBLISH c next")
	if got := listener.reply(); got != `["message" "c" "next"]` {
		t.Errorf("after a transaction that was given up: %s", got)
	}
}

// A subscriber that does not read is disconnected and does not block other clients.
func TestSlowSubscriber(t *testing.T) {
	f := newFake(t)
	s, path := startServer(t, Options{Backend: f})
	slow, writer := dial(t, path), dial(t, path)
	slow.do("SUBSCRIBE c")
	text := strings.Repeat("x", 1<<20)
	for i := 0; ; i++ {
		writer.send(encode("PUBLISH", "c", text))
		if writer.reply() == ":0" {
			break
		}
		if i > 200 {
			t.Fatal("a listener that reads nothing is kept")
		}
	}
	eventually(t, "it is counted", func() bool { return s.Stats().WriteTimeouts == 1 })
}

// No message is lost or reordered while subscribers come and go.
func TestManyMessages(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	writer := dial(t, path)
	listeners := make([]*peer, 8)
	for i := range listeners {
		listeners[i] = dial(t, path)
		listeners[i].do("SUBSCRIBE c")
	}
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() {
		for range 50 {
			c := dial(t, path)
			c.do("SUBSCRIBE c other")
			_ = c.conn.Close()
		}
	})
	const n = 2000
	for i := range n {
		writer.send(encode("PUBLISH", "c", fmt.Sprint(i)))
	}
	for i := range n {
		for j, c := range listeners {
			if got, want := c.reply(), fmt.Sprintf(`["message" "c" "%d"]`, i); got != want {
				t.Fatalf("listener %d got %s, want %s", j, got, want)
			}
		}
	}
}

// answerLosingLink loses an answer of the active.
type answerLosingLink struct {
	net.Conn
	lose *atomic.Bool
}

func (l answerLosingLink) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	if l.lose.CompareAndSwap(true, false) {
		return 0, errors.New("the link broke")
	}
	return n, err
}

// TestPublishedOnce: a message whose answer is lost on the way is not sent again.
func TestPublishedOnce(t *testing.T) {
	f, _, path := standby(t, 5*time.Second)
	active, activePath := startServer(t, Options{Backend: newFake(t)})
	defer active.Close() // its links are open
	var lose atomic.Bool
	open := linksTo(t, active)
	f.set(false, func() (net.Conn, error) {
		link, err := open()
		return answerLosingLink{link, &lose}, err
	})
	listener, writer := dial(t, activePath), dial(t, path)
	listener.do("SUBSCRIBE c")
	for _, text := range []string{"one", "two", "three"} {
		lose.Store(text == "two")
		if got, want := writer.do("PUBLISH c "+text), map[bool]string{true: ":1", false: ":0"}[text != "two"]; got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
		if got, want := listener.reply(), fmt.Sprintf(`["message" "c" "%s"]`, text); got != want {
			t.Errorf("heard %s, want %s", got, want)
		}
	}
}

// relayPair is an active and a standby that relays its messages.
type relayPair struct {
	active                  *Server
	activePath, standbyPath string
	forwarder               *fakeForwarder
	cut                     func() // closes the links, and refuses new ones until connect
}

func startRelayPair(t *testing.T) *relayPair {
	p := &relayPair{forwarder: &fakeForwarder{changed: make(chan struct{})}}
	p.active, p.activePath = startServer(t, Options{Backend: newFake(t), MaxOutputBytes: 1 << 20, Limits: resp.Limits{MaxBulk: 1 << 20}})
	p.connect()
	t.Cleanup(func() { p.cut() })
	b := newFake(t)
	makeStandby(b)
	_, p.standbyPath = startServer(t, Options{Backend: b, Messages: p.forwarder, Limits: resp.Limits{MaxBulk: 1024}})
	return p
}

func (p *relayPair) connect() {
	var mu sync.Mutex
	var links []net.Conn
	isCut := false
	// The links are closed when cut returns. Otherwise one of them could begin another poll, and
	// the active would notice its end only after relayPollTimeout.
	p.cut = func() {
		mu.Lock()
		defer mu.Unlock()
		isCut = true
		for _, link := range links {
			_ = link.Close()
		}
	}
	p.forwarder.set(false, func() (net.Conn, error) {
		mu.Lock()
		defer mu.Unlock()
		if isCut {
			return dialNoActive()
		}
		near, far := net.Pipe()
		links = append(links, far)
		return linkOver(near, far, new(sync.WaitGroup), func(c *forward.Channel) {
			_ = p.active.ServeForwarded(c, "a")
		})
	})
}

func TestClientLimitsDoNotStopTheRelay(t *testing.T) {
	p := startRelayPair(t)
	listener, large := dial(t, p.standbyPath), strings.Repeat("x", 1<<20)
	listener.do("SUBSCRIBE c")
	dial(t, p.activePath).args("PUBLISH", "c", large)
	if got := listener.reply(); got != `["message" "c" "`+large+`"]` {
		t.Errorf("got %.100s", got)
	}
}

// R25: a standby that cannot work with the active's release keeps no subscriber.
func TestSubscriberBesideOtherReleaseIsDisconnected(t *testing.T) {
	p := startRelayPair(t)
	p.forwarder.set(false, func() (net.Conn, error) { return nil, forward.ErrOtherRelease })
	listener := dial(t, p.standbyPath)
	listener.send(encode("SUBSCRIBE", "c"))
	_ = listener.conn.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(listener.conn); err != nil {
		t.Errorf("the connection has not ended: %v", err)
	}
}

// On a standby, every reply keeps its place among the confirmations that wait for the active.
func TestRepliesKeepTheirOrderWithConfirmations(t *testing.T) {
	p := startRelayPair(t)
	requests := []string{
		"PING", "SUBSCRIBE a", "SUBSCRIBE", "PING", "UNSUBSCRIBE a", "UNSUBSCRIBE", "PING", "PSUBSCRIBE b",
		"ECHO x", "RESET", "HELLO 3", "SUBSCRIBE a", "ECHO y", "MULTI", "UNSUBSCRIBE a", "SUBSCRIBE b", "EXEC",
		"UNSUBSCRIBE", "QUIT",
	}
	want := dial(t, p.activePath).pipeline(requests...)
	for range 20 {
		got := dial(t, p.standbyPath).pipeline(requests...)
		hello := slices.Index(requests, "HELLO 3")
		got[hello] = want[hello] // it describes the node
		expect(t, got, want...)
	}
}

// While its links are down, a standby's subscriber keeps its connection if the active still has the
// messages, and loses it otherwise (R25).
func TestSubscriberThatMissesMessagesIsDisconnected(t *testing.T) {
	p := startRelayPair(t)
	listener, writer := dial(t, p.standbyPath), dial(t, p.activePath)
	listener.do("SUBSCRIBE c")
	whileCutOff := func(megabytes int) {
		eventually(t, "it is counted", func() bool { return writer.do("PUBSUB NUMSUB c") == `["c" :1]` })
		p.cut()
		eventually(t, "it is not counted", func() bool { return writer.do("PUBSUB NUMSUB c") == `["c" :0]` })
		writer.do("PUBLISH c first") // also ends the poll
		eventually(t, "the links are closed", func() bool { return len(p.active.sessions()) == 1 })
		for range megabytes {
			writer.send(encode("PUBLISH", "other", strings.Repeat("x", 1<<20)))
			writer.reply()
		}
		p.connect()
	}
	whileCutOff(1)
	if got := listener.reply(); got != `["message" "c" "first"]` {
		t.Fatalf("after a short interruption: %s", got)
	}
	whileCutOff(33)
	expectEnd(t, listener)
}

// No message follows the confirmation of UNSUBSCRIBE, where a client would take it for a reply.
func TestNoMessageAfterUnsubscribe(t *testing.T) {
	p := startRelayPair(t)
	listener, writer := dial(t, p.standbyPath), dial(t, p.activePath)
	for range 200 {
		listener.send(encode("SUBSCRIBE", "c") + encode("UNSUBSCRIBE") + encode("PING"))
		writer.send(strings.Repeat(encode("PUBLISH", "c", "x")+encode("CLIENT", "INFO"), 20))
		for listener.reply() != `["unsubscribe" "c" :0]` {
		}
		if got := listener.reply() + listener.do("PING"); got != "+PONG+PONG" {
			t.Fatalf("after UNSUBSCRIBE: %s", got)
		}
		for range 40 {
			writer.reply()
		}
	}
}

// A subscription inside a transaction holds once EXEC has replied. If the transaction fails, the
// client could not tell whether it is subscribed, so its connection is closed.
func TestSubscribeInTransaction(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	listener, writer := dial(t, path), dial(t, path)
	const refused = "-ERR Can't execute 'multi'"
	expect(t, listener.pipeline("MULTI", "SET k v", "SUBSCRIBE c", "EXEC", "MULTI", "SUBSCRIBE d"),
		"+OK", "+QUEUED", "+QUEUED", `[+OK ["subscribe" "c" :1]]`, refused+subscribedContext, `["subscribe" "d" :2]`)
	expect(t, []string{writer.do("PUBLISH c x"), listener.reply()}, ":1", `["message" "c" "x"]`)

	f.set(func(f *fakeBackend) { f.knobs.result = backend.ErrUnknown })
	if got := writer.pipeline("MULTI", "SET k w", "SUBSCRIBE c", "EXEC")[3]; !strings.HasPrefix(got, "-UNKNOWN") {
		t.Errorf("EXEC: %s", got)
	}
	expectEnd(t, writer)
}

const subscribedContext = ": only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"

func expectEnd(t *testing.T, p *peer) {
	t.Helper()
	_ = p.conn.SetReadDeadline(time.Now().Add(time.Minute))
	if n, err := p.conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Fatalf("read %d bytes, %v; want a closed connection", n, err)
	}
}
