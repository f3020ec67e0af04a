package link

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/redis/aof"
	"repld/internal/reshard/protocol"
	"repld/test/support/memnet"
)

// fakeGroup is the client ports of a group, in simulated time. Its fields are set between calls.
type fakeGroup struct {
	t       *testing.T
	active  string
	members []string          // that the nodes list
	broken  map[string]string // by address: "down", "paused", or what it sends instead of a reply
	tls     *tls.Config
	login   string // user and password

	mu       sync.Mutex
	conns    []net.Conn
	requests []string // their addresses
}

func withFakeGroup(t *testing.T, test func(*fakeGroup)) {
	synctest.Test(t, func(t *testing.T) {
		g := &fakeGroup{t: t, active: "b:1", members: []string{"a:1", "b:1", "c:1"}, broken: map[string]string{}}
		defer g.disconnect()
		test(g)
	})
}

func nodesAt(addrs ...string) (nodes []protocol.Node) {
	for _, addr := range addrs {
		nodes = append(nodes, protocol.Node{Addr: addr})
	}
	return nodes
}

func (g *fakeGroup) connect(credentials string, addrs ...string) protocol.Caller {
	c, err := New(protocol.Cluster{Name: "old", Credentials: credentials, Groups: []protocol.Group{{Name: "g", Nodes: nodesAt(addrs...)}}}, g.dial)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(c.Close)
	return c
}

func (g *fakeGroup) dial(ctx context.Context, addr string) (net.Conn, error) {
	if g.broken[addr] == "down" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	delay := func(int) time.Duration { return time.Millisecond }
	near, far := memnet.Pipe(memnet.Addr{Name: "caller"}, memnet.Addr{Name: addr}, delay, delay)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.conns = append(g.conns, far)
	if g.tls != nil {
		go g.serve(addr, tls.Server(far, g.tls))
	} else {
		go g.serve(addr, far)
	}
	return near, nil
}

func (g *fakeGroup) disconnect() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.conns {
		_ = c.Close()
	}
}

func (g *fakeGroup) serve(addr string, c net.Conn) {
	login := ""
	for r := bufio.NewReader(c); ; {
		args, _, err := aof.ReadCommand(r)
		switch {
		case err != nil:
			return
		case string(args[0]) == "AUTH":
			login = fmt.Sprintf("%s %s", args[1], args[2])
			fmt.Fprint(c, map[bool]string{true: "+OK\r\n", false: "-WRONGPASS no\r\n"}[login == g.login])
		case login != g.login:
			fmt.Fprint(c, "-NOAUTH no\r\n")
		default:
			fmt.Fprint(c, g.answer(addr, args[1]))
		}
	}
}

func (g *fakeGroup) answer(addr string, request []byte) string {
	var req protocol.Request
	if err := json.Unmarshal(request, &req); err != nil || req.Cluster != "old" || req.Group != "g" {
		g.t.Errorf("request %s: %v", request, err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.requests = append(g.requests, addr)
	reply := protocol.Reply{Nodes: nodesAt(g.members...)}
	switch broken := g.broken[addr]; {
	case broken != "":
		return strings.TrimPrefix(broken, "paused")
	case addr != g.active:
		reply.Error = &protocol.Error{Code: protocol.CodeNotActive, Message: "standby"}
	case req.Kind == protocol.KindSeal:
		reply.Error = &protocol.Error{Code: protocol.CodeRefused, Message: "no"}
	}
	text, _ := json.Marshal(reply)
	return fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$4\r\npage\r\n", len(text), text)
}

// asked returns the addresses that have got a request since the last call.
func (g *fakeGroup) asked() (addrs []string) {
	synctest.Wait()
	addrs, g.requests = g.requests, nil
	return addrs
}

func (g *fakeGroup) call(c protocol.Caller) error {
	reply, err := c.Call(g.t.Context(), "g", protocol.Request{Kind: protocol.KindPull})
	if err == nil && string(reply.Data) != "page" {
		g.t.Errorf("reply %+v", reply)
	}
	return err
}

// mustReach makes a call, which must succeed after it has asked these addresses.
func (g *fakeGroup) mustReach(c protocol.Caller, want ...string) {
	g.t.Helper()
	err := g.call(c)
	if got := g.asked(); err != nil || !slices.Equal(got, want) {
		g.t.Fatalf("asked %v, want %v: %v", got, want, err)
	}
}
