//go:build integration

package server

import (
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/base/slots"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
	"repld/test/support/difftest"
)

// fakeCluster has groups with equal shares of the slots. The first is the server's own. With two
// groups, it owns the key "b" (slot 3300) and not the key "a" (slot 15495).
type fakeCluster struct {
	slotMap   slots.Map
	err       atomic.Pointer[error]
	active    atomic.Pointer[fakeActive]
	checks    atomic.Int64 // calls of Owned
	broadcast chan string
}

// newFakeCluster returns a cluster in which the first node is the active of each group.
func newFakeCluster(groups int, nodes ...string) *fakeCluster {
	c := &fakeCluster{broadcast: make(chan string, 100)}
	for i, r := range slots.Split(groups) {
		s := slots.Shard{Group: []string{"default", "other", "third"}[i], Slots: slots.NewSet(r)}
		for _, n := range nodes {
			s.Replicas = append(s.Replicas,
				slots.Node{Name: n, ID: slots.NodeID("c", s.Group, n), Host: n, Port: 7000 + i, Health: slots.Online})
		}
		s.Master, s.Replicas = &s.Replicas[0], s.Replicas[1:]
		c.slotMap.Shards = append(c.slotMap.Shards, s)
	}
	c.setActive(c.slotMap.Shards[0].Master.Endpoint(), true)
	return c
}

// fakeActive is the result of Active.
type fakeActive struct {
	endpoint string
	serving  bool
}

func (c *fakeCluster) setActive(endpoint string, serving bool) {
	c.active.Store(&fakeActive{endpoint, serving})
}

func (c *fakeCluster) Active() (string, bool) {
	a := c.active.Load()
	return a.endpoint, a.serving
}

func (c *fakeCluster) Map() *slots.Map { return &c.slotMap }

func (c *fakeCluster) Offsets(string) map[string]uint64 { return nil }

func (c *fakeCluster) Owned() (owned *slots.Set, err error) {
	defer c.checks.Add(1)
	if stored := c.err.Load(); stored != nil {
		err = *stored
	}
	return c.slotMap.Shards[0].Slots, err
}

// awaitHeld waits until a session checks its route again and again.
func (c *fakeCluster) awaitHeld(t *testing.T) {
	t.Helper()
	c.checks.Store(0)
	eventually(t, "the command waits", func() bool { return c.checks.Load() > 3 })
}

func (c *fakeCluster) Broadcast(channel, _ []byte) { c.broadcast <- string(channel) }

func TestClusterEqualsRedis(t *testing.T) {
	redis := dialPeer(t, difftest.RedisCluster(t))
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: newFakeCluster(1, "a"), RedisVersion: difftest.RedisVersion})
	p := dial(t, path)
	varying := regexp.MustCompile(`[0-9a-f]{40}|@\d+`) // node ids and the bus port
	for line := range strings.SplitSeq(`CLUSTER SLOTS; CLUSTER SHARDS; CLUSTER NODES; CLUSTER MYID;
		CLUSTER LINKS; CLUSTER REPLICAS nobody; CLUSTER SLAVES nobody;
		CLUSTER KEYSLOT a; CLUSTER KEYSLOT x{}{y}; CLUSTER KEYSLOT {{ä}}; READONLY;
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
	c := newFakeCluster(2, "b", "a")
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

// changingCluster is a fakeCluster whose map can be replaced.
type changingCluster struct {
	*fakeCluster
	current atomic.Pointer[slots.Map]
}

func (c *changingCluster) Map() *slots.Map { return c.current.Load() }

// R29: a client that waits for one group does not queue behind those that wait for another.
func TestWaitersOfEachGroupHaveTheirOwnQueue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := &changingCluster{fakeCluster: newFakeCluster(3, "a")}
		c.err.Store(&backend.ErrSlotsPending)
		c.slotMap.Shards[1].Master = nil
		before := &slots.Map{Shards: slices.Clone(c.slotMap.Shards)}
		before.Shards[2].Master = nil
		c.current.Store(before)
		s := newUnlistenedServer(t, Options{Backend: newFake(t), Cluster: c, ForwardWait: time.Minute})
		var last *peer
		for _, key := range append(slices.Repeat([]string{"c"}, 50), "a") { // slots 7365 and 15495
			near, far := net.Pipe()
			go s.startSession(far, false, false)
			last = peerOf(t, near)
			if _, err := near.Write([]byte(encode("GET", key))); err != nil {
				t.Fatal(err)
			}
			bubble.Settle()
		}
		began := time.Now()
		c.current.Store(&c.slotMap)
		last.expectPrefixes("-MOVED 15495")
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("redirected after %v", took)
		}
	})
}

func TestClusterWaitsForOwnership(t *testing.T) {
	c := newFakeCluster(2, "a")
	c.err.Store(&backend.ErrSlotsPending)
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: c, ForwardWait: time.Millisecond})
	expect(t, dial(t, path).pipeline("GET b", "PING"), "-TRYAGAIN "+backend.ErrSlotsPending.Error(), "+PONG")
	expect(t, dial(t, path).pipeline("GET a"), "-MOVED 15495 a:7001")

	_, path = startServer(t, Options{Backend: newFake(t), Cluster: c})
	p := dial(t, path)
	p.send(encode("INCR", "b"))
	c.awaitHeld(t)
	c.err.Store(nil)
	expect(t, []string{p.reply()}, ":1")

	c.err.Store(new(errors.New("mismatch")))
	expect(t, p.pipeline("GET b", "FLUSHALL", "SCAN 0"), "-ERR mismatch", "-ERR mismatch", "-ERR mismatch")
}

// SORT may read other keys only if its patterns keep them in the slot of its key.
func TestClusterSortPatterns(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), Cluster: newFakeCluster(1, "a")})
	p := dial(t, path)
	p.pipeline("RPUSH {t}l 1 2", "MSET {t}w1 9 {t}w2 3", "HSET {t}h2 f two")
	expect(t, p.pipeline("SORT {t}l BY {t}w* GET # GET {t}h*->f", "SORT_RO {t}l BY {t}w*"), `["2" "two" "1" nil]`, `["2" "1"]`)
	for _, option := range []string{"BY {u}w*", "BY *{t}", "BY {t*}", "BY {}{t}*", "GET {t}w* GET w*", "GET {t->*}"} {
		want := "-ERR " + strings.Fields(option)[0] +
			" option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots."
		expect(t, p.pipeline("SORT {t}l "+option), want)
	}
}
