//go:build integration

package server

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/wal"
)

// fakeForwarder connects a test standby to its active.
type fakeForwarder struct {
	mu      sync.Mutex
	active  bool
	changed chan struct{}
	open    func() (net.Conn, error)
}

func (f *fakeForwarder) Active() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.active
}

func (f *fakeForwarder) Open(context.Context) (net.Conn, error) {
	f.mu.Lock()
	open := f.open
	f.mu.Unlock()
	return open()
}

func (f *fakeForwarder) IsStaleLink(net.Conn) bool { return f.Active() }

func (f *fakeForwarder) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func (f *fakeForwarder) set(active bool, open func() (net.Conn, error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active, f.open = active, open
	close(f.changed)
	f.changed = make(chan struct{})
}

func dialNoActive() (net.Conn, error) { return nil, errors.New("no active") }

// standby starts a forwarding server whose Backend refuses writes.
func standby(t *testing.T, wait time.Duration) (*fakeForwarder, *fakeBackend, string) {
	t.Helper()
	f := &fakeForwarder{changed: make(chan struct{}), open: dialNoActive}
	b := newFake(t)
	makeStandby(b)
	_, path := startServer(t, Options{Backend: b, Forward: f, ForwardWait: wait})
	return f, b, path
}

// makeStandby turns a node into a standby; makeActive reverses that.
func makeStandby(b *fakeBackend) {
	b.knobs.Lock()
	defer b.knobs.Unlock()
	b.knobs.refuse, b.knobs.viewErr = backend.ReadOnlyError(8, "b"), backend.MasterDownError()
	b.knobs.status.Role, b.knobs.status.Epoch, b.knobs.status.Active = backend.RoleStandby, 8, "b"
}

func makeActive(b *fakeBackend) {
	b.knobs.Lock()
	defer b.knobs.Unlock()
	b.knobs.refuse, b.knobs.viewErr = nil, nil
	b.knobs.status.Role, b.knobs.status.Epoch = backend.RoleActive, 7
}

// activeNode starts a server that executes forwarded commands.
func activeNode(t *testing.T) (*fakeBackend, func() (net.Conn, error)) {
	t.Helper()
	b := newFake(t)
	return b, activeNodeOf(t, Options{Backend: b})
}

func activeNodeOf(t *testing.T, o Options) (open func() (net.Conn, error)) {
	t.Helper()
	s, _ := startServer(t, o)
	open, _ = channelsTo(t, s)
	return open
}

// linksTo returns a function that opens links to s, each on a stream of its own.
func linksTo(t *testing.T, s *Server) (open func() (net.Conn, error)) {
	var all sync.WaitGroup
	t.Cleanup(func() { _ = s.Close(); all.Wait() })
	return func() (net.Conn, error) {
		near, far := net.Pipe()
		return linkOver(near, far, &all, func(c *forward.Channel) { serveLink(t, s, c) })
	}
}

// linkOver opens the only link of a stream, which ends when the link has been served.
func linkOver(near, far net.Conn, running *sync.WaitGroup, serve func(*forward.Channel)) (net.Conn, error) {
	running.Go(func() {
		// The client notices any error.
		_ = forward.ServeMux(far, forward.MuxOptions{}, func(c *forward.Channel) {
			serve(c)
			c.Flush()
			_ = far.Close()
		})
	})
	return forward.NewMux(near, forward.MuxOptions{}).Open()
}

// rawLink opens a link to s and reads the greeting. ended gets the result of ServeForwarded.
func rawLink(t *testing.T, s *Server) (l *forward.Link, ended <-chan error) {
	t.Helper()
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	done := make(chan error, 1)
	conn, err := linkOver(near, far, new(sync.WaitGroup), func(c *forward.Channel) {
		done <- s.ServeForwarded(c, "a")
		_ = c.Close()
	})
	if err == nil {
		l, err = forward.New(t.Context(), conn)
	}
	if err != nil {
		t.Fatal(err)
	}
	return l, done
}

// channelsTo returns a function that opens links to s on one stream, and that stream.
func channelsTo(t *testing.T, s *Server) (open func() (net.Conn, error), stream net.Conn) {
	var served sync.WaitGroup
	near, far := net.Pipe()
	t.Cleanup(func() { _, _ = s.Close(), near.Close(); served.Wait() })
	served.Go(func() {
		_ = forward.ServeMux(far, forward.MuxOptions{}, func(c *forward.Channel) { serveLink(t, s, c) })
	})
	mux := forward.NewMux(near, forward.MuxOptions{})
	return func() (net.Conn, error) { return mux.Open() }, near
}

func serveLink(t *testing.T, s *Server, c *forward.Channel) {
	defer c.Close()
	err, expected := s.ServeForwarded(c, "a"), []error{nil, io.ErrClosedPipe, net.ErrClosed, forward.ErrNotSent, backend.ErrClosed}
	if !slices.ContainsFunc(expected, func(target error) bool { return errors.Is(err, target) }) {
		t.Errorf("link ended: %v", err)
	}
}

// dialDyingActive connects to an active that reads a request and dies.
func dialDyingActive() (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		_, _ = far.Write(forward.Identity{Epoch: 1}.Append(nil))
		_, _ = io.ReadFull(far, make([]byte, forward.RequestHead+4))
		_ = far.Close()
	}()
	return near, nil
}

// TestForward covers the kinds of commands that a client may send to a standby's socket.
func TestForward(t *testing.T) {
	f, own, path := standby(t, 30*time.Second)
	_, open := activeNode(t)
	f.set(false, open)
	p := dial(t, path)
	for _, x := range []struct{ send, want string }{
		{"SET k 1", "+OK"}, {"INCR k", ":2"}, {"GET k", `"2"`}, {"PING", "+PONG"}, {"MULTI", "+OK"}, {"INCR k", "+QUEUED"}, {"GET k", "+QUEUED"},
		{"EXEC", `[:3 "3"]`}, {"EXEC", "-ERR EXEC without MULTI"}, {"WATCH k", "+OK"}, {"MULTI", "+OK"}, {"INCR k", "+QUEUED"}, {"EXEC", "[:4]"},
		{"WATCH k", "+OK"}, {"SET k 9", "+OK"}, {"MULTI", "+OK"}, {"INCR k", "+QUEUED"}, {"EXEC", "[nil]"}, {"GET k", `"9"`},
		{"WATCH k", "+OK"}, {"SET k 9", "+OK"}, {"UNWATCH", "+OK"}, {"MULTI", "+OK"}, {"INCR k", "+QUEUED"}, {"EXEC", "[:10]"},
		{"MULTI", "+OK"}, {"NONSENSE", "-ERR unknown command 'NONSENSE', with args beginning with:"}, {"EXEC", "-EXECABORT Transaction discarded because of previous errors."},
		{"NOSUCH", "-ERR unknown command 'NOSUCH', with args beginning with:"}, {"GET", "-ERR wrong number of arguments for 'get' command"},
		{"DBSIZE", ":1"}, {"REPLD.ONCE id 60000 INCR k", ":11"}, {"REPLD.ONCE id 60000 INCR k", ":11"},
	} {
		if got := strings.TrimSpace(p.do(x.send)); got != x.want && !(x.want == "[nil]" && strings.Contains(got, "nil")) {
			t.Errorf("%s: got %s, want %s", x.send, got, x.want)
		}
	}
	p.send(encode("SET", "a", "1") + encode("PING") + encode("CLIENT", "REPLY", "SKIP") + encode("INCR", "a") + encode("GET", "a") + encode("MULTI") + encode("INCR", "a") + encode("EXEC"))
	var got []string
	for range 6 {
		got = append(got, p.reply())
	}
	if s := strings.Join(got, " "); s != `+OK +PONG "2" +OK +QUEUED [:3]` {
		t.Errorf("pipeline: %s", s)
	}
	// This node becomes the active. The connection stays open, and keys watched on the other node
	// count as changed.
	p.do("WATCH k")
	makeActive(own)
	f.set(true, dialNoActive)
	if got := p.do("SET here 1") + p.do("MULTI") + p.do("SET here 2"); got != "+OK+OK+QUEUED" {
		t.Error(got)
	}
	if got := p.do("EXEC"); !strings.Contains(got, "nil") {
		t.Errorf("EXEC of a watch on another node: %s", got)
	}
	if got := p.do("GET here"); got != `"1"` {
		t.Error(got)
	}
}

// Commands wait for an active. An unanswered write has an unknown outcome if no active can tell,
// while an unanswered read or a refused command is sent again. If forward_wait expires before a
// request is sent, nothing was executed.
//
// Faults: P1 (the active dies after it took a forwarded request)
func TestForwardOutcomes(t *testing.T) {
	_, _, path := standby(t, 300*time.Millisecond)
	p := dial(t, path)
	if got := p.do("SET k 1"); got != "-READONLY You can't write against a read only replica. This node is stopping, or cannot reach the active. Nothing was done: send it again. (epoch 8, active b)" {
		t.Error(got)
	}
	if got := p.do("GET k"); got != "-"+backend.MasterDownError().Error() {
		t.Error(got)
	}

	f, own, path := standby(t, 30*time.Second)
	theirs, open := activeNode(t)
	p = dial(t, path)
	p.send(encode("SET", "k", "1")) // waits for an active
	f.set(false, open)
	if got := p.reply(); got != "+OK" {
		t.Errorf("parked: %s", got)
	}
	var tries atomic.Int64
	once := func() (net.Conn, error) {
		if tries.Add(1) == 1 {
			return dialDyingActive()
		}
		return open()
	}
	q := dial(t, path)
	drop := func() { // links that are idle lead to the old active
		makeStandby(theirs)
		f.set(false, dialNoActive)
		p.send(encode("GET", "k"))
		makeActive(theirs)
		tries.Store(0)
		f.set(false, once)
		if got := p.reply(); got != `"1"` {
			t.Errorf("read over a refusal and a broken link: %s", got)
		}
	}
	drop()
	tries.Store(0)
	makeStandby(theirs)
	q.send(encode("SET", "k", "2") + encode("GET", "k"))
	f.set(false, once)
	makeActive(theirs)
	a, b := q.reply(), q.reply()
	unknown := a == "-"+unknownWrite && b == "-"+unknownRead
	if !unknown && !(a == "+OK" && b == `"2"`) {
		t.Errorf("got %s %s", a, b)
	}
	// If the link breaks after a request was sent, and no active answers the query, the outcome is
	// unknown and the connection stays open.
	f2, _, path2 := standby(t, time.Second)
	f2.set(false, dialDyingActive)
	r := dial(t, path2)
	if got := r.do("SET k 3"); got != "-"+unknownWrite {
		t.Errorf("broken link: %s", got)
	}
	f2.set(false, open)
	if got := r.do("SET k 1"); got != "+OK" {
		t.Errorf("after it: %s", got)
	}
	// The node itself becomes the active while commands wait.
	f.set(false, dialNoActive)
	makeStandby(theirs)
	q.send(encode("SET", "mine", "1") + encode("GET", "mine"))
	makeActive(own)
	f.set(true, dialNoActive)
	if a, b := q.reply(), q.reply(); a != "+OK" || b != `"1"` {
		t.Errorf("executed here: %s %s", a, b)
	}
	makeActive(theirs)
}

// failingLink is a link whose writes fail once err is set.
type failingLink struct {
	net.Conn
	err atomic.Pointer[error]
}

func (l *failingLink) Write(b []byte) (int, error) {
	if err := l.err.Load(); err != nil {
		return 0, *err
	}
	return l.Conn.Write(b)
}

// A request that was not sent completely is retried on another link, and keys watched on the first
// link count as changed. After any other failure, the standby first asks what it did (R13).
func TestForwardNotSent(t *testing.T) {
	f, _, path := standby(t, 30*time.Second)
	_, open := activeNode(t)
	var newest atomic.Pointer[failingLink]
	f.set(false, func() (net.Conn, error) {
		conn, err := open()
		l := &failingLink{Conn: conn}
		newest.Store(l)
		return l, err
	})
	p := dial(t, path)
	expect(t, p.pipeline("SET k 1"), "+OK")
	newest.Load().err.Store(&forward.ErrNotSent)
	expect(t, p.pipeline("INCR k", "WATCH k"), ":2", "+OK")
	newest.Load().err.Store(&forward.ErrNotSent)
	expect(t, p.pipeline("MULTI", "INCR k", "EXEC", "INCR k"), "+OK", "+QUEUED", "nil", ":3")
	other := io.ErrClosedPipe
	newest.Load().err.Store(&other)
	expect(t, p.pipeline("INCR k", "GET k"), ":4", `"4"`)
}

// Other clients reuse a transaction's link, so commands that would change the link's connection
// state are refused.
func TestForwardedTransactionLeavesNoTrace(t *testing.T) {
	f, _, path := standby(t, 30*time.Second)
	_, open := activeNode(t)
	f.set(false, open)
	a, b := dial(t, path), dial(t, path)
	expect(t, b.pipeline("SET a 1", "SET b 2"), "+OK", "+OK")
	for _, line := range []string{"HELLO 3", "AUTH default x", "CLIENT REPLY SKIP", "CLIENT REPLY OFF"} {
		expect(t, a.pipeline("MULTI", line, "GET a", "EXEC"), "+OK", "-ERR Command not allowed inside a transaction", "+QUEUED", "-EXECABORT Transaction discarded because of previous errors.")
		expect(t, b.pipeline("GET a", "GET b"), `"1"`, `"2"`)
	}
}

// A forwarded request is validated before anything is executed.
func TestForwardedRequestLimits(t *testing.T) {
	s, _ := startServer(t, Options{Backend: newFake(t)})
	for name, head := range map[string][]byte{
		"version":  append([]byte{9, 2}, make([]byte, forward.RequestHead-2)...),
		"protocol": append([]byte{3, 7}, make([]byte, forward.RequestHead-2)...),
		"none":     append([]byte{3, 2}, make([]byte, forward.RequestHead-2)...),
		"many":     {3, 2, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 1},
	} {
		l, done := rawLink(t, s)
		if _, err := l.Conn.Write(head); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// A link that closes during a request must not report that nothing was executed, because the
// standby would send the write again.
func TestNoFinalRefusalAfterExecution(t *testing.T) {
	for _, reason := range []ending.Reason{ending.InputClosed, ending.Unanswered} {
		f := newFake(t)
		s, _ := startServer(t, Options{Backend: f})
		f.onApplied(func([]*wal.Frame) { s.sessions()[0].end.Record(reason) })
		l, done := rawLink(t, s)
		body := encode("SET", "k", strings.Repeat("x", 128<<10)) + encode("GET", "k")
		oneTooMany := forward.Request{Proto: 2, Commands: 3}
		if err := l.Send(oneTooMany, func(b []byte) []byte { return append(b, body...) }); err != nil {
			t.Fatal(err)
		}
		said, err := io.ReadAll(l.Conn)
		findsWrongCount := reason == ending.InputClosed
		if ended := <-done; err != nil || len(said) > 0 || (ended != nil) != findsWrongCount {
			t.Fatalf("%v: said %q, %v; ended with %v", reason, said, err, ended)
		}
	}
}

// If a link ends before its first request, or reaches a closed server, the standby gets a
// well-formed refusal that says that nothing was executed.
func TestFinalRefusalBeforeAnyRequest(t *testing.T) {
	s, _ := startServer(t, Options{Backend: newFake(t)})
	refused := func(when string, l *forward.Link) {
		head, err := l.ReceiveHeader(nil)
		if err != nil || len(head.Lengths) > 0 || !strings.HasPrefix(head.Refusal, "READONLY") {
			t.Errorf("%s: %+v, %v", when, head, err)
		}
	}
	idle, _ := rawLink(t, s)
	eventually(t, "a link to end", func() bool { return s.DisconnectClients("test") == 1 })
	refused("before a request", idle)
	_ = s.Close()
	late, _ := rawLink(t, s)
	refused("at a closed server", late)
}
