//go:build integration

package server

import (
	"errors"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/base/slots"
	"repld/internal/redis/backend"
	"repld/internal/testutil/difftest"
)

// fakeCluster has groups with equal shares of the slots. The first is the server's own. With two
// groups, it owns the key "b" (slot 3300) and not the key "a" (slot 15495).
type fakeCluster struct {
	slotMap   slots.Map
	err       atomic.Pointer[error]
	checks    atomic.Int64 // calls of Owned
	broadcast chan string
}

func newFakeCluster(groups int, nodes ...string) *fakeCluster {
	c := &fakeCluster{broadcast: make(chan string, 100)}
	for i, r := range slots.Split(groups) {
		s := slots.Shard{Group: []string{"default", "other"}[i], Slots: slots.NewSet(r), Active: nodes[0]}
		for _, n := range nodes {
			s.Nodes = append(s.Nodes,
				slots.Node{Name: n, ID: slots.NodeID("c", s.Group, n), Host: n, Port: 7000 + i, Online: true})
		}
		c.slotMap.Shards = append(c.slotMap.Shards, s)
	}
	return c
}

func (c *fakeCluster) Map() *slots.Map { return &c.slotMap }

func (c *fakeCluster) Owned() (*slots.Set, error) {
	defer c.checks.Add(1)
	if err := c.err.Load(); err != nil {
		return nil, *err
	}
	return c.slotMap.Shards[0].Slots, nil
}

func (c *fakeCluster) Broadcast(channel, _ []byte) { c.broadcast <- string(channel) }

func TestClusterEqualsRedis(t *testing.T) {
	redis := dialPeer(t, difftest.RedisCluster(t))
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: newFakeCluster(1, "a")})
	p := dial(t, path)
	varying := regexp.MustCompile(`[0-9a-f]{40}|@\d+`) // node ids and the bus port
	for line := range strings.SplitSeq(`CLUSTER SLOTS; CLUSTER SHARDS; CLUSTER NODES; CLUSTER MYID;
		CLUSTER LINKS; CLUSTER KEYSLOT a; CLUSTER KEYSLOT x{}{y}; CLUSTER KEYSLOT {{ä}}; READONLY;
		READWRITE; INFO cluster; CONFIG GET cluster-enabled; SELECT 0; SELECT 1; SWAPDB 0 1; MOVE a 1;
		MSET a 1 b 2; MSET a 1 {a}b 2; MGET a {a}b; DEL a b; COPY a {a}c DB 1; COPY a {a}c DB 0;
		RENAME a b; WATCH a b; BLPOP a b 1; LMPOP 2 a b LEFT; ZUNIONSTORE a 1 b; BITOP NOT a b;
		XREAD STREAMS a b 0 0; GEORADIUS a 0 0 1 m STORE b; SORT l STORE b; SORT l BY w*; SORT l GET w*;
		SORT l BY nosort; EVAL return 2 a b; SSUBSCRIBE a b; SPUBLISH a m;
		MULTI; SET a 3; SET b 3; EXEC; GET a; MULTI; MGET a b; EXEC; MULTI; INCR a; INCR {a}b; EXEC`, ";") {
		line = strings.TrimSpace(line)
		if got, want := p.do(line), redis.do(line); varying.ReplaceAllString(got, "") != varying.ReplaceAllString(want, "") {
			t.Errorf("%s:\n got %s\nwant %s", line, got, want)
		}
	}
}

func TestClusterServesOnlyOwnSlots(t *testing.T) {
	c := newFakeCluster(2, "a", "b")
	c.slotMap.Shards[1].Nodes[0].Online = false // its standby holds commands during the failover
	s, path := startServer(t, Options{Backend: newFake(t), Cluster: c, Events: "KA"})
	p := dial(t, path)
	const moved = "-MOVED 15495 b:7001"
	expect(t, p.pipeline("SET a 1", "GET a", "REPLD.ONCE id 1000 INCR a", "REPLD.RECEIPT INCR a",
		"SSUBSCRIBE a", "SPUBLISH a m", "SET b 1"), moved, moved, moved, moved, moved, moved, "+OK")
	for script, want := range map[string]string{
		"redis.call('set', 'a', 1)":                        "non local key",
		"redis.call('get', 'b') redis.call('set', 'c', 1)": "same slot",
		"#!lua flags=no-cluster\nreturn 1":                 "no-cluster",
		"return redis.call('get', '{b}undeclared') or 7":   ":7",
	} {
		if got := p.args("EVAL", script, "0"); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
	expect(t, p.pipeline("KEYS *", "SPUBLISH b m"), `["b"]`, ":0")

	subscriber := dial(t, path)
	subscriber.do("SUBSCRIBE remote")
	s.PublishFromGroup([]byte("remote"), []byte("m"))
	expect(t, []string{subscriber.reply()}, `["message" "remote" "m"]`)
	p.do("PUBLISH local m")
	expect(t, []string{<-c.broadcast}, "local") // and no event, shard message or remote message
}

func TestClusterWaitsForOwnership(t *testing.T) {
	c := newFakeCluster(2, "a")
	c.err.Store(&backend.ErrSlotsPending)
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: c, ForwardWait: time.Millisecond})
	expect(t, dial(t, path).pipeline("GET b", "PING"), "-TRYAGAIN "+backend.ErrSlotsPending.Error(), "+PONG")

	_, path = startServer(t, Options{Backend: newFake(t), Cluster: c})
	p := dial(t, path)
	c.checks.Store(0)
	p.send(encode("INCR", "b"))
	eventually(t, "the command waits", func() bool { return c.checks.Load() > 3 })
	c.err.Store(nil)
	expect(t, []string{p.reply()}, ":1")

	c.err.Store(new(errors.New("mismatch")))
	expect(t, p.pipeline("GET b", "FLUSHALL", "SCAN 0"), "-ERR mismatch", "-ERR mismatch", "-ERR mismatch")
}

func TestClusterStandby(t *testing.T) {
	c, b := newFakeCluster(2, "b", "a"), newFake(t)
	active := activeNodeOf(t, Options{Backend: newFake(t), Cluster: c})
	f := &fakeForwarder{changed: make(chan struct{}), open: active}
	makeStandby(b)
	b.set(func(b *fakeBackend) { b.knobs.status.Link = backend.LinkConnected })
	s, path := startServer(t, Options{Backend: b, Messages: f, Cluster: c})
	tcp := serveTCP(t, s, false)
	const moved = "-MOVED 3300 b:7000"

	// The unix socket forwards. TCP clients are redirected, unless the command has no key.
	expect(t, dial(t, path).pipeline("INCR b", "GET a"), ":1", "-MOVED 15495 b:7001")
	redirected, reader := tcp(), tcp()
	expect(t, redirected.pipeline("GET b", "DBSIZE", "INCR b"), moved, ":1", moved)
	expect(t, reader.pipeline("READONLY", "GET b"), "+OK", moved)
	b.set(func(b *fakeBackend) { b.knobs.status.ReadsAllowed, b.knobs.viewErr = true, nil })
	expect(t, reader.pipeline("GET b", "READWRITE", "GET b"), "nil", "+OK", moved)

	// During a failover a command waits, and then runs on the new active.
	var attempts atomic.Int64
	held := tcp()
	b.set(func(b *fakeBackend) { b.knobs.status.Link = backend.LinkConnect })
	f.set(false, func() (net.Conn, error) { attempts.Add(1); return dialNoActive() })
	s.links.DropIdle()
	held.send(encode("INCRBY", "b", "5"))
	eventually(t, "the command waits", func() bool { return attempts.Load() > 1 })
	makeActive(b)
	f.set(true, dialNoActive)
	expect(t, []string{held.reply()}, ":5")

	// No write overtakes the one that was redirected (R17).
	if got := redirected.do("INCR b"); !strings.HasPrefix(got, "-TRYAGAIN") {
		t.Errorf("write after a redirected write: %s", got)
	}
	redirected.expectClosed()
}
