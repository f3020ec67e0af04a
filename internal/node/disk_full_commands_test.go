//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/group/writes"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
)

// startWithoutDiskWatcher returns a single node whose disk counts as full when the test says so.
func startWithoutDiskWatcher(t *testing.T) (*writes.Sequencer, inlineClient) {
	c := newCluster(t, 0, func(_ string, o *Options) { o.Disk.Reserve = 0 }, "a")
	c.start()
	a := c.nodes["a"]
	a.mustSet("started")
	return a.group.Seq, a.inlineClient()
}

var errTestDiskFull = backend.Errorf("OOM", "the disk is full")

// fillCollections creates a collection of each type with the elements 1 to n, and a few strings.
func fillCollections(c inlineClient, n int) {
	const script = `for i = 1, tonumber(ARGV[1]) do redis.call('RPUSH', 'list', i) redis.call('SADD', 'set', i) ` +
		`redis.call('HSET', 'hash', i, i) redis.call('ZADD', 'zset', i, i) redis.call('XADD', 'stream', i, 'f', i) end return 1`
	c.require(":1", `EVAL "%s" 0 %d`, script, n)
	c.require(":1", "ZADD zset 1.5 %s", strings.Repeat("m", 100)) // becomes a longer bound
	c.require("+OK", "MSET text abcdef once x counter 1")
	c.require("+OK", "XGROUP CREATE stream g 0")
	c.require("3-0", "XREADGROUP GROUP g worker COUNT 3 STREAMS stream >")
}

// Faults: D5 (commands that free space, and commands that do not)
func TestFullDiskAdmitsWhatFreesSpace(t *testing.T) {
	big := strings.Repeat("x", 500)
	refused := []string{
		"SET new 1", "SET text a", "APPEND text x", "INCR counter", "EXPIRE text 100", "SWAPDB 0 1",
		"RPUSH list x", "LSET list 0 x", "HSET hash 1 x", "SADD set x", "ZADD zset 2.5 2", "XADD stream * f v",
		"XREADGROUP GROUP g worker STREAMS stream >", "RENAME text a-longer-name",
		"MULTI;LPOP list;RPUSH list " + big, "MULTI;DEL text;HSET hash 1 " + big, "MULTI;RPUSH list x;RPOP list",
		"MULTI;SET new 1;DEL new", "MULTI;FLUSHALL;SET new 1",
		`EVAL "redis.call('LPOP', 'list') redis.call('SET', 'new', ARGV[1])" 0 ` + big,
	}
	admitted := []string{
		"LREM list 1 20", "LPOP list", "RPOP list 2", "BLPOP list 1", "BRPOP list 1", "LMPOP 1 list LEFT",
		"HDEL hash 1 2", "SREM set 1", "SPOP set", "GETDEL once",
		"ZPOPMIN zset", "BZPOPMAX zset 1", "ZREM zset 5", "ZREMRANGEBYSCORE zset 6 7", "XDEL stream 9", "XACK stream g 1",
		"XGROUP DELCONSUMER stream g worker", "XGROUP DESTROY stream g",
		"MULTI;LPOP list;HDEL hash 3;INCR counter",
		`EVAL "redis.call('SREM', 'set', 2, 3) return redis.call('LPOP', 'list')" 0`,
		"LTRIM list -10 -1", "LTRIM list 0 3", "ZREMRANGEBYRANK zset 0 -5", "XTRIM stream MAXLEN 5", "XTRIM stream MAXLEN 0",
		"DEL hash", "FLUSHALL",
	}
	// Packed collections, rows that are deleted one by one, and removed ranges.
	for _, n := range []int{30, 300, 4200} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				seq, c := startWithoutDiskWatcher(t)
				fillCollections(c, n)
				seq.SetDiskFull(errTestDiskFull)
				seq.SetDiskRoom(writes.DiskRoom{Bytes: 1 << 30})
				run := func(commands string) (reply string) {
					if strings.HasPrefix(commands, "MULTI") {
						commands += ";EXEC"
					}
					for command := range strings.SplitSeq(commands, ";") {
						reply = c.do("%s", command)
					}
					return reply
				}
				for _, commands := range refused {
					if reply := run(commands); !strings.HasPrefix(reply, "-OOM") {
						t.Errorf("%.80s: got %.80q, want -OOM", commands, reply)
					}
				}
				for _, commands := range admitted {
					if reply := run(commands); reply == "" || reply == ":0" || reply[0] == '-' {
						t.Errorf("%.80s: got %.80q, want a removal", commands, reply)
					}
				}
			})
		})
	}
}

// A pop from a packed list writes all other elements again. A loop of them must end before the next
// check of the disk, and leave the room for deletions.
func TestPopsLeaveRoomForDeletions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		seq, c := startWithoutDiskWatcher(t)
		c.require(":100", "RPUSH list%s", strings.Repeat(" element", 100))
		seq.SetDiskFull(errTestDiskFull)
		seq.SetDiskRoom(writes.DiskRoom{Bytes: 10_000, KeptForDeletions: 2000})
		pops := 0
		for c.do("LPOP list") == "element" {
			pops++
		}
		if pops == 0 || pops > 8000/700 {
			t.Errorf("%d pops of more than 700 bytes each were admitted", pops)
		}
		c.require("-OOM", "LPOP list")
		c.require(":1", "DEL list")
		seq.SetDiskRoom(writes.DiskRoom{})
		c.require("-OOM", "DEL started")
	})
}
