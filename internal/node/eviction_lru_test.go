package node

import (
	"strings"
	"testing"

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
