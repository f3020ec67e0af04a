//go:build integration

package server

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/test/support/difftest"
	"repld/test/support/faultfs"
	"repld/wal"
)

// coldServer is a server whose data is in tables and in no cache.
type coldServer struct {
	*fakeBackend
	fs   *faultfs.FS
	path string
}

// startCold executes the commands, in which PAD stands for a value that fills a block, and then
// moves their data to the disk.
func startCold(t *testing.T, lines ...string) coldServer {
	t.Helper()
	c := coldServer{fs: faultfs.New(vfs.NewMem(), 1)}
	c.fakeBackend = newFakeWith(t, kv.Options{FS: c.fs})
	_, c.path = startServer(t, Options{Backend: c.fakeBackend})
	p := dial(t, c.path)
	for _, line := range lines {
		if got := p.do(strings.ReplaceAll(line, "PAD", strings.Repeat("x", 5000))); got[0] == '-' {
			t.Fatalf("%s: %s", line, got)
		}
	}
	if err := c.store.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := c.store.Warm(); err != nil {
		t.Fatal(err)
	}
	c.startSequencer()
	return c
}

// blockReads makes every read of a table wait until release is called.
func (c coldServer) blockReads(t *testing.T) (rule *faultfs.ActiveRule, release func()) {
	released := make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return c.fs.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpRead}, Path: "*.sst", Fault: func(call *faultfs.Call) (int, error) {
		<-released
		return call.Do()
	}}), release
}

// sendAll sends commands that are separated by semicolons, and returns a function that reads their
// replies.
func (p *peer) sendAll(lines string) (replies func() string) {
	var request string
	all := strings.Split(lines, ";")
	for _, line := range all {
		request += encode(strings.Fields(line)...)
	}
	p.send(request)
	return func() string {
		for i := range all {
			all[i] = p.reply()
		}
		return strings.Join(all, " ")
	}
}

// numbered repeats format, with each # replaced by the numbers below n.
func numbered(n int, format string) (text string) {
	for i := range n {
		text += " " + strings.ReplaceAll(format, "#", fmt.Sprint(i))
	}
	return text
}

// While a command waits for the disk, 16 other connections read and write (R22).
func TestSlowReadDelaysNobodyElse(t *testing.T) {
	for lines, want := range map[string]string{
		"GET n":                        `"1"`,
		"MGET n link":                  `["1" "n"]`,
		"SET n 2;GET n":                `+OK "2"`,
		"PING;INCR n;INCR n;GET n":     `+PONG :2 :3 "3"`,
		"HSTRLEN table 7":              ":5000",
		"HSET table 7 x":               ":0",
		"ZRANGEBYSCORE scores 150 151": `["150" "151"]`,
		"BZPOPMIN scores 0":            `["scores" "0" "0"]`,
		"WATCH n;MULTI;INCR n;EXEC":    "+OK +OK +QUEUED [:2]",
		"MULTI;GET n;EXEC":             `+OK +QUEUED ["1"]`,
		"MULTI;INCR zz;INCR n;EXEC":    "+OK +QUEUED +QUEUED [:1 :2]",
		"REPLD.ONCE id 1000 INCR n":    ":2",
		"MULTI;CLIENT GETNAME;CLIENT SETNAME x;INCR n;EXEC":            "+OK +QUEUED +QUEUED +QUEUED [nil +OK :2]",
		"MULTI;CLIENT GETNAME;CLIENT SETNAME x;GET n;EXEC":             `+OK +QUEUED +QUEUED +QUEUED [nil +OK "1"]`,
		"EVAL return(redis.pcall('incr',redis.pcall('get','link'))) 0": ":2",
		"EVAL_RO return(redis.pcall('get','n')) 0":                     `"1"`,
	} {
		t.Run("", func(t *testing.T) {
			t.Log(lines)
			c := startCold(t, "MSET a PAD hot 0 i PAD j PAD link n m PAD mm PAD n 1 o PAD", "HSET table"+numbered(20, "# PAD"), "ZADD scores"+numbered(300, "# #"))
			slow := dial(t, c.path)
			slow.sendAll("INCR hot;GET hot")()
			rule, release := c.blockReads(t)
			replies := slow.sendAll(lines)
			eventually(t, "a read waits", func() bool { return rule.Hits() > 0 })
			sameBlock := dial(t, c.path).sendAll("EXISTS n")
			for i := range 16 {
				p := dial(t, c.path)
				if got, want := p.do("PING")+p.do("INCR hot")+p.do("GET hot"), fmt.Sprintf(`+PONG:%d"%[1]d"`, i+2); got != want {
					t.Fatalf("connection %d: %s, want %s", i, got, want)
				}
			}
			release()
			if got := replies(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			if got := sameBlock(); got != ":1" {
				t.Errorf("EXISTS: %s", got)
			}
		})
	}
}

func TestKeysOfBatchAreReadInParallel(t *testing.T) {
	for _, lines := range []string{numbered(8, "SET k# v;") + "PING", "EXISTS" + numbered(8, "k#"), "MULTI;" + numbered(8, "DEL k#;") + "EXEC"} {
		c := startCold(t, "MSET a PAD b PAD"+numbered(8, "k# PAD k#x PAD"))
		p := dial(t, c.path)
		p.do("EXISTS a b") // fetches the index and the filter into the block cache
		rule, release := c.blockReads(t)
		replies := p.sendAll(lines)
		eventually(t, "8 reads wait for"+lines, func() bool { return rule.Hits() >= 8 })
		release()
		replies()
	}
}

func TestElementsAreReadInParallel(t *testing.T) {
	for _, lines := range []string{"HMGET h" + numbered(16, "#"), numbered(16, "HGET h #;") + "PING", numbered(16, "HSET h # v;") + "PING"} {
		c := startCold(t, "HSET h a PAD"+numbered(40, "# PAD"))
		p := dial(t, c.path)
		p.do("HMGET h a 39") // fetches the key, the index and the filter into the caches
		rule, release := c.blockReads(t)
		replies := p.sendAll(lines)
		eventually(t, "8 reads wait for "+lines, func() bool { return rule.Hits() >= 8 })
		release()
		replies()
	}
}

// A restarted transaction sees the writes that were made while it waited.
func TestWriteDuringRestart(t *testing.T) {
	for lines, want := range map[string]string{
		"WATCH zs;MULTI;INCR n;EXEC":           "+OK +OK +QUEUED nil",
		"WATCH zs;MULTI;UNWATCH;INCR n;EXEC":   "+OK +OK +QUEUED +QUEUED nil",
		"MULTI;XREAD STREAMS zs $;INCR n;EXEC": "+OK +QUEUED +QUEUED [nil :2]",
		"MULTI;XLEN zs;INCR n;EXEC":            "+OK +QUEUED +QUEUED [:2 :2]",
	} {
		c := startCold(t, "MSET a PAD b PAD n 1 o PAD p PAD q PAD")
		other := dial(t, c.path)
		other.sendAll("XADD zs 1 f v;XRANGE zs - +")()
		rule, release := c.blockReads(t)
		replies := dial(t, c.path).sendAll(lines)
		eventually(t, "a read waits", func() bool { return rule.Hits() > 0 })
		other.do("XADD zs 2 f v")
		release()
		if got := replies(); got != want {
			t.Errorf("%s: %s, want %s", lines, got, want)
		}
	}
}

// Only a long chain of dependent reads is made under the lock, and it is counted.
func TestRestartsAreBounded(t *testing.T) {
	const n = 4 * kv.MaxRestarts
	c := startCold(t, "MSET"+numbered(n, "k# PAD"), "HSET h"+numbered(n, "# PAD"), "RPUSH l"+numbered(n, "PAD"))
	p := dial(t, c.path)
	got := p.sendAll("HSET h" + numbered(n, "# v") + ";LREM l 0 y")()
	if m := c.store.Metrics(); got != ":0 :0" || m.Misses == 0 || m.BlockingRecords != 0 {
		t.Errorf("commands: %s, %+v", got, m)
	}
	got = p.args("EVAL", "for i = 0, ARGV[1] - 1 do redis.call('incrby', 'sum', redis.call('strlen', 'k' .. i)) end return redis.call('get', 'sum')", "0", fmt.Sprint(n))
	if m := c.store.Metrics(); got != fmt.Sprintf(`"%d"`, n*5000) || m.BlockingRecords != 1 {
		t.Errorf("script: %s, %+v", got, m)
	}
}

// Replies match those of Redis when the data moves to new tables all the time.
// Rule: R22.
func TestRestartsAsRedis(t *testing.T) {
	f := newFakeWith(t, kv.Options{FS: vfs.NewMem(), CacheBytes: 1, MemTableBytes: 64 << 10})
	f.onApplied(func(frames []*wal.Frame) {
		if frames[0].First%8 != 0 {
			return
		}
		if err := f.store.Flush(); err != nil {
			t.Error(err)
		}
	})
	_, path := startServer(t, Options{Backend: f, RedisVersion: difftest.RedisVersion})
	redis := difftest.Redis(t)
	difftest.Run(t, dialer(path), redis, difftest.Options{Seed: 2, Commands: 2500, Time: time.Minute})
	if m := f.store.Metrics(); m.Misses < 1000 {
		t.Errorf("only %d restarts", m.Misses)
	}
}
