//go:build integration

package server

import (
	"strings"
	"testing"

	"repld/internal/redis/resp"
)

// A script that is restarted for each key on the disk counts once.
func TestRestartsCountOnce(t *testing.T) {
	c := startCold(t, "MSET"+numbered(10, "k# PAD"))
	p := dial(t, c.path)
	p.do("CONFIG RESETSTAT")
	p.args("EVAL", "for i = 1, 9 do redis.call('GET', 'k' .. i) end redis.call('GET', 'none') return redis.call('INCR', 'n')", "0")
	stats := p.do("INFO everything")
	for _, want := range []string{"cmdstat_get:calls=10,", `keyspace_hits:9\r`, `keyspace_misses:1\r`} {
		if !strings.Contains(stats, want) {
			t.Errorf("INFO lacks %s", want)
		}
	}
}

// A write beside a read-only script must not make it run again after it was killed.
func TestKilledScriptStaysKilled(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	busy, p := dial(t, path), dial(t, path)
	busy.send(encode("EVAL_RO", "while true do redis.call('GET', 'k') end", "0"))
	eventually(t, "the script is killed", func() bool {
		p.do("INCR n")
		return p.do("SCRIPT KILL") == "+OK"
	})
	if got := busy.reply(); !strings.Contains(got, "killed") {
		t.Errorf("the script's client got %s", got)
	}
}

// A command behind a slow one in the same batch sees the time at which it begins.
func TestTimeAdvancesInABatch(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	const slow = `local function ms() local t = redis.call('TIME') return t[1] * 1000 + math.floor(t[2] / 1000) end
		local from = ms() while ms() < from + 50 do end return ms()`
	p := dial(t, path)
	p.send(encode("EVAL", slow, "0") + encode("SET", "lock", "v", "PX", "100000") + encode("PEXPIRETIME", "lock"))
	ended, _, expires := parseInt(t, p.reply()), p.reply(), parseInt(t, p.reply())
	if expires < ended+100000-2 {
		t.Errorf("the TTL began %d ms before the previous command ended", ended+100000-expires)
	}
	p.send(encode("SET", "short", "v", "PX", "25"))
	p.reply()
	p.send(encode("GET", "lock") + encode("EVAL_RO", slow, "0") + encode("GET", "short"))
	p.reply()
	p.reply()
	expect(t, []string{p.reply()}, "nil")
}

func parseInt(t *testing.T, reply string) int64 {
	t.Helper()
	n, ok := resp.ParseInt([]byte(reply[1:]))
	if !ok {
		t.Fatalf("%s is no integer", reply)
	}
	return n
}
