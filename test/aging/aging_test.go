package aging

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"repld/internal/redis/commands/hash"
	"repld/internal/redis/commands/list"
	"repld/internal/redis/commands/set"
	"repld/internal/redis/commands/str"
	"repld/internal/redis/commands/stream"
	"repld/internal/redis/commands/zset"
	"repld/test/support/commandtest"
	"repld/test/support/testenv"
)

// live is the number of elements that a workload keeps.
const live = 200

// workload adds an element in each round, and removes one once there are enough. In its commands, #
// is the round, % the round whose element is due, and ! is # counted down.
type workload struct{ name, setup, add, remove string }

const longPrefix = "https://shop.example/catalog/items/page/"

var workloads = []workload{
	{"list", "", "RPUSH k #", "LPOP k; LRANGE k 0 0"},
	{"list with a stuck head", "RPUSH k stuck", "RPUSH k #", "LREM k 1 %; LRANGE k 0 1"},
	{"capped list", "", "LPUSH k #", "LTRIM k 0 199"},
	{"urgent jobs", "", "ZADD k # #", "ZADD k 0 urgent#; ZPOPMIN k; ZPOPMIN k"},
	{"long members", "", "ZADD k 0 " + longPrefix + "#", "ZPOPMIN k"},
	{"highest first", "ZADD k inf stuck", "ZADD k ! #", "ZREVRANGE k 0 1; ZREM k %"},
	{"scheduler", "", "ZADD k # #", "ZRANGEBYSCORE k -inf % LIMIT 0 1; ZREM k %"},
	{"rate limiter", "", "ZADD k # #", "ZREMRANGEBYSCORE k 0 %; ZCOUNT k -inf +inf; ZRANK k #"},
	{"stream", "", "XADD k # f v", "XDEL k %; XRANGE k - + COUNT 1"},
	{"capped stream", "", "XADD k # f v", "XTRIM k MINID %"},
	{
		"stuck pending entry", "XGROUP CREATE k g 0 MKSTREAM; XADD k 1 f v; XREADGROUP GROUP g c STREAMS k >",
		"XADD k # f v; XREADGROUP GROUP g c STREAMS k >",
		"XACK k g %; XDEL k %; XPENDING k g - + 2; XREADGROUP GROUP g c COUNT 2 STREAMS k 0; XRANGE k - + COUNT 2",
	},
	{"keys", "", "SET job# v EX 100", "DEL job%; KV.RANGE job jok LIMIT 1"},
	{"hash", "", "HSET k # v", "HDEL k %; HGET k #"},
	{"hash with TTLs", "", "HSET k # v; HPEXPIREAT k 1900000# FIELDS 1 #", "HDEL k %; HLEN k"},
	{"set", "", "SADD k #", "SREM k %; SISMEMBER k #"},
}

// cost is the average of a round.
type cost struct{ skippedRows, logBytes, allocations float64 }

// run measures a workload after each number of rounds, beside a number of other keys.
func (w workload) run(t *testing.T, otherKeys int, ages ...int) (costs []cost) {
	const window = 250
	h := commandtest.New(t, str.Commands(), list.Commands(), hash.Commands(), set.Commands(), zset.Commands(), stream.Commands())
	do := func(commands string, round int) {
		const first = 100_000 // so that all numbers have the same length
		numbers := strings.NewReplacer("#", strconv.Itoa(first+round), "%", strconv.Itoa(first+round-live), "!", strconv.Itoa(9*first-round))
		for line := range strings.SplitSeq(numbers.Replace(commands), ";") {
			if words := strings.Fields(line); len(words) > 0 && strings.HasPrefix(h.Do(words...), "-") {
				t.Fatalf("%s: %s", line, h.Reply())
			}
			synctest.Wait() // for the write buffer to drain
		}
	}
	for i := 0; i < otherKeys; i += 10 {
		do("MSET a#0 v a#1 v a#2 v a#3 v a#4 v z#0 v z#1 v z#2 v z#3 v z#4 v", i)
	}
	do(w.setup, 0)
	total := func() cost {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return cost{float64(h.Store().Metrics().SkippedRows), float64(h.LogBytes()), float64(m.Mallocs)}
	}
	round := 0
	advance := func(end int) cost {
		for ; round < end; round++ {
			if do(w.add, round); round >= live {
				do(w.remove, round)
			}
		}
		return total()
	}
	for _, age := range ages {
		a, b := advance(age), advance(age+window)
		costs = append(costs, cost{(b.skippedRows - a.skippedRows) / window, (b.logBytes - a.logBytes) / window, (b.allocations - a.allocations) / window})
	}
	return costs
}

// R27: a round costs the same after eight times as many deletions, and beside 100 times the keys.
func TestCostAfterChurn(t *testing.T) {
	const young, old = live + 200, live + 8*200
	for _, w := range testenv.Size(workloads[:1], workloads) {
		t.Run(w.name, func(t *testing.T) {
			var few, many []cost
			synctest.Test(t, func(t *testing.T) { few = w.run(t, 50, young, old) })
			synctest.Test(t, func(t *testing.T) { many = w.run(t, 5000, young) })
			t.Log(few, many)
			for what, got := range map[string]cost{"when old": few[1], "beside more keys": many[0]} {
				if problem := got.exceeds(few[0]); problem != "" {
					t.Errorf("%s, a round %s", what, problem)
				}
			}
		})
	}
}

// exceeds allows for the phase of the write buffer, which is drained every few dozen rounds.
func (c cost) exceeds(base cost) string {
	switch {
	case c.skippedRows > 1.5*base.skippedRows+20:
		return fmt.Sprintf("skips %.0f rows instead of %.0f", c.skippedRows, base.skippedRows)
	case c.logBytes > 1.2*base.logBytes:
		return fmt.Sprintf("logs %.0f bytes instead of %.0f", c.logBytes, base.logBytes)
	case c.allocations > 1.5*base.allocations:
		return fmt.Sprintf("makes %.0f allocations instead of %.0f", c.allocations, base.allocations)
	}
	return ""
}
