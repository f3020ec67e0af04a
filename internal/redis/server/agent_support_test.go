package server

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/redis/acl"
	"repld/internal/redis/forward"
	"repld/test/support/memnet"
)

// agentUsers are the users of an [agentNode]. The password of each is "pw".
const agentUsers = `user app on >pw ~* &* +@all -@admin
user narrow on >pw ~own:* &own:* +@all -@admin -flushall
user root on >pw ~* &* +@all
`

// agentNode is an active that agents connect to, in a bubble.
type agentNode struct {
	*Server
	t     *testing.T
	state *fakeBackend
}

func newAgentNode(t *testing.T, o Options) *agentNode {
	n := &agentNode{t: t, state: newFake(t)}
	o.Backend, o.ACL = n.state, mustParseUsers(t, agentUsers)
	n.Server = newUnlistenedServer(t, o)
	n.state.onApplied(n.Applied)
	return n
}

// dial returns a TCP connection that has not logged in.
func (n *agentNode) dial() *memnet.Conn {
	delay := func(int) time.Duration { return time.Millisecond }
	near, far := memnet.Pipe(memnet.Addr{Kind: "tcp", Name: "192.0.2.1:1000"}, memnet.Addr{Kind: "tcp", Name: "192.0.2.2:6379"}, delay, delay)
	n.t.Cleanup(near.Break)
	n.startSession(far, true, false)
	return near
}

// client returns an ordinary client.
func (n *agentNode) client(user string) *peer {
	p := peerOf(n.t, n.dial())
	expect(n.t, p.pipeline("AUTH "+user+" pw"), "+OK")
	return p
}

// testStream is an agent's end of a stream. It implements [Remote].
type testStream struct {
	t      *testing.T
	conn   net.Conn
	mux    *forward.Mux
	report forward.Report
	ended  chan struct{}
}

func (n *agentNode) stream(user string) *testStream {
	p := n.client(user)
	return streamOf(n.t, p)
}

// streamOf turns the connection of p into a stream, and keeps asking for reports.
func streamOf(t *testing.T, p *peer) *testStream { return streamOfVersion(t, p, forward.AgentProtocol) }

func streamOfVersion(t *testing.T, p *peer, version int) *testStream {
	expect(t, p.pipeline(fmt.Sprintf("REPLD.LINKS %d test", version)), fmt.Sprint(":", version))
	_ = p.conn.SetDeadline(time.Time{})
	s := &testStream{t: t, conn: p.conn, ended: make(chan struct{})}
	s.mux = forward.NewMux(p.conn, forward.MuxOptions{})
	reports, err := s.mux.Open()
	if err == nil {
		s.report, err = forward.AskReport(reports, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	var asking sync.WaitGroup
	t.Cleanup(func() { _ = p.conn.Close(); asking.Wait() })
	asking.Go(func() {
		defer close(s.ended)
		for err == nil {
			_, err = forward.AskReport(reports, time.Second)
		}
	})
	return s
}

func (s *testStream) Active() bool              { return false }
func (s *testStream) IsStaleLink(net.Conn) bool { return false }
func (s *testStream) Changed() <-chan struct{}  { return nil }
func (s *testStream) Report() *forward.Report   { return &s.report }
func (s *testStream) Obstacle() error           { return nil }

func (s *testStream) Open(context.Context) (net.Conn, error) {
	c, err := s.mux.Open()
	return c, err
}

// testLink sends whatever a test wants.
type testLink struct {
	*forward.Link
	t *testing.T
}

func (s *testStream) link() testLink {
	s.t.Helper()
	l, err := forward.Open(s.t.Context(), s)
	if err != nil {
		s.t.Fatal(err)
	}
	return testLink{l, s.t}
}

func (l testLink) channel() string { return fmt.Sprint(l.Conn.(*forward.Channel).Number()) }

// send sends the lines as one request. It fills in the protocol and, unless r has one, the count.
func (l testLink) send(r forward.Request, lines ...string) {
	if r.Proto = 2; r.Commands == 0 {
		r.Commands = len(lines)
	}
	_ = l.Send(r, func(b []byte) []byte { // the answer shows a failure
		for _, line := range lines {
			b = append(b, encode(strings.Split(line, " ")...)...)
		}
		return b
	})
}

// answer returns the replies, followed by "refused: …" or "closed" if that is how they end.
func (l testLink) answer() (replies []string) {
	head, err := l.ReceiveHeader(nil)
	for i := 0; err == nil && i < len(head.Lengths); i++ {
		var reply []byte
		if reply, err = l.ReceiveReplies(head.Lengths[i:i+1], 1<<30); err == nil {
			text, _ := render(bufio.NewReader(strings.NewReader(string(reply))))
			replies = append(replies, text)
		}
	}
	switch {
	case err != nil:
		return append(replies, "closed")
	case head.Refusal != "":
		return append(replies, "refused: "+head.Refusal)
	}
	return replies
}

// do sends a numbered request, and returns its answer.
func (l testLink) do(lines ...string) []string {
	l.send(forward.Request{Number: l.NextRequestNumber()}, lines...)
	return l.answer()
}

// isClosed reports whether the node has closed the link. It discards what has arrived.
func (l testLink) isClosed() bool {
	_ = l.Conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	_, err := io.Copy(io.Discard, l.Conn)
	_ = l.Conn.SetReadDeadline(time.Time{})
	return err == nil
}

// expectStarts checks the number of replies, and how each begins.
func expectStarts(t *testing.T, got []string, want ...string) {
	t.Helper()
	ok := len(got) == len(want)
	for i := 0; ok && i < len(want); i++ {
		ok = strings.HasPrefix(got[i], want[i])
	}
	if !ok {
		t.Errorf("got %.300q, want %q", got, want)
	}
}

// newTestAgent returns the server of an agent, and a function that connects a client to it.
func newTestAgent(t *testing.T, r Remote) (*Server, func() *peer) {
	return newTestAgentWith(t, Options{ForwardWait: simulatedWait}, r)
}

func newTestAgentWith(t *testing.T, o Options, r Remote) (*Server, func() *peer) {
	s, err := NewAgent(o, r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s, func() *peer {
		near, far := simulatedPipe(0)
		s.startSession(far, false, true)
		return peerOf(t, near)
	}
}

func mustParseUsers(t *testing.T, text string) *acl.List {
	list, err := ParseACL(text)
	if err != nil {
		t.Fatal(err)
	}
	return list
}
