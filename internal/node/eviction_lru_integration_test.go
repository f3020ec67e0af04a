//go:build integration

package node

import (
	"strings"
	"testing"
	"time"

	"repld/internal/group/eviction"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// A cache with room for 60 keys gets 100 from each of two actives. No write is refused, the keys in
// use stay, and so do those that the settings protect.
func TestLRUKeepsKeysInUse(t *testing.T) {
	for name, x := range map[string]struct {
		evict                settings.Evict
		ttl, reported, queue string
	}{
		"all":      {settings.Evict{Policy: "allkeys-lru"}, "", "allkeys-lru", ":0"},
		"volatile": {settings.Evict{Policy: "volatile-lru"}, "EX 9000", "volatile-lru", ":1"},
		"selected": {
			settings.Evict{Policy: "allkeys-lru", Keys: []string{"c:1*", "c:*"}},
			"", "noeviction", ":1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testLRU(t, x.evict, x.ttl, x.reported, x.queue) })
		})
	}
}

func testLRU(t *testing.T, evict settings.Evict, ttl, reported, queue string) {
	c, network := newAutoCluster(t, func(_ string, o *Options) {
		o.Limits.Size = 256 << 10
		o.Evict = evict
	})
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	client := c.nodes[active].inlineClient()
	client.retry("size_counting:0", "INFO repld")
	client.require("maxmemory_policy:"+reported, "INFO memory")
	client.require("262144 maxmemory-policy "+reported, "CONFIG GET maxmemory maxmemory-policy")
	client.require("+OK", "CONFIG SET maxmemory-policy %s", reported)
	client.require(":1", "RPUSH queue job")
	value := strings.Repeat("v", 4000)
	for _, key := range []string{"read", "touched", "scripted", "nx", "setnx", "msetnx"} {
		client.require("+OK", "SET c:%s %s %s", key, value, ttl)
	}
	use := func() {
		client.require(value, "GET c:read")
		client.require(":1", "TOUCH c:touched")
		client.require("$-1", "SET c:nx x NX")
		client.require(":0", "SETNX c:setnx x")
		client.require(":0", "MSETNX c:msetnx x")
		client.require(value, `EVAL "return redis.call('GET', KEYS[1])" 1 c:scripted`)
	}
	overflow := func(first int) {
		for i := first; i < first+100; i++ {
			use()
			client.require("+OK", "SET c:%d %s %s", i, value, ttl)
		}
		client.retry(":0", "EXISTS c:%d c:%d", first, first+10)
		client.require(":2", "EXISTS c:%d c:%d", first+80, first+99)
	}
	overflow(100)

	epoch := c.nodes[active].epoch()
	network.isolate(active, c.others(active)...)
	active = c.waitElected(epoch, active)
	network.heal()
	c.waitSettled(active)
	client = c.nodes[active].inlineClient()
	overflow(200)
	client.require(queue, "LLEN queue")

	if queue == ":1" { // protected keys can fill the limit
		client.retry("-OOM", "RPUSH queue %s", strings.Repeat(value, 10))
		c.nodes[active].waitForAlarm(eviction.AlarmFull, true)
		client.require(":1", "DEL queue")
		client.require("+OK", "SET c:1 x")
	}
	c.requireExactByteCount(active)
}

// A node restarts with a size that still counts a removed range, or keys that have expired.
func TestDeadDataEvictsNoLiveKey(t *testing.T) {
	const value = "string.rep('x', 100)"
	for name, script := range map[string]string{
		"expired": "for i = 1, 9000 do redis.call('SET', 'z' .. i, " + value + ", 'EX', 60) end",
		"trimmed": "for i = 1, 9000 do redis.call('RPUSH', 'z', " + value + ") end",
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testDeadData(t, script) })
		})
	}
}

func testDeadData(t *testing.T, script string) {
	c := newCluster(t, 0, func(_ string, o *Options) {
		o.Limits.Size = 1_300_000
		o.Evict.Policy = "volatile-ttl"
	}, "a")
	c.start()
	client := c.nodes["a"].inlineClient()
	client.retry("size_counting:0", "INFO repld")
	client.require("+OK", "SET live 1 EX 9000")
	client.require("$-1", `EVAL "%s" 0`, script)
	client.require("+OK", "LTRIM z -1 -1")
	c.stop("a")
	time.Sleep(2 * time.Minute) // of the bubble's clock
	c.start()
	client = c.nodes["a"].inlineClient()
	client.retry("+OK", `EVAL "return redis.call('SET', 'new', string.rep('x', 900000))" 0`)
	time.Sleep(5 * time.Second)
	client.require(":2", "EXISTS live new")
}
