//go:build integration

package server

import (
	"strings"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
)

func TestMonitor(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t), ACL: readACL(t, "user shop on >s ~cart:* +@all -@dangerous +monitor\nuser root on >r ~* +@all")})
	root, shop, p := dial(t, path), dial(t, path), dial(t, path)
	root.do("AUTH root r")
	shop.do("AUTH shop s")
	for _, m := range []*peer{root, shop} {
		if got := m.do("MONITOR"); got != "+OK" {
			t.Fatalf("MONITOR: %s", got)
		}
	}
	p.do("AUTH root r")
	p.args("SET", "cart:1", "a\"\n\x01"+strings.Repeat("x", 1000))
	p.do("CONFIG GET maxclients")
	p.do("MULTI")
	p.do("SET other 1")
	p.do("EXEC")
	p.do("GET cart:2")
	for _, want := range []string{`"AUTH" "(redacted)" "(redacted)"`, `"SET" "cart:1" "a\"\n\x01xxx`, `"MULTI"`, `"SET" "other" "1"`, `"EXEC"`, `"GET" "cart:2"`} {
		if got := root.reply(); !strings.Contains(got, " [0 unix:/") || !strings.Contains(got, want) {
			t.Errorf("shown %s, want %s", got, want)
		}
	}
	// others' keys are not shown.
	for _, want := range []string{`"AUTH"`, `"cart:1"`, `"MULTI"`, `"EXEC"`, `"cart:2"`} {
		if got := shop.reply(); !strings.Contains(got, want) {
			t.Errorf("shop is shown %s, want %s", got, want)
		}
	}
	if got := p.do("CLIENT LIST"); !strings.Contains(got, "flags=OU") {
		t.Errorf("the monitor is listed as %s", got)
	}
	_ = root.conn.Close()
	_ = shop.conn.Close()
	eventually(t, "nobody monitors", func() bool { return s.monitors.count.Load() == 0 })
}

func TestClientPause(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p, q := dial(t, path), dial(t, path)
	for _, mode := range []string{"WRITE", "ALL"} {
		if got := p.do("CLIENT PAUSE 100000 " + mode); got != "+OK" {
			t.Fatal(got)
		}
		if mode == "WRITE" {
			if got := q.do("GET k"); strings.HasPrefix(got, "-") {
				t.Errorf("a read is answered %s", got)
			}
		}
		q.send(encode("SET", "k", mode))
		if got := dial(t, path).do("CLIENT UNPAUSE"); got != "+OK" {
			t.Fatal(got)
		}
		if got := q.reply(); got != "+OK" {
			t.Errorf("afterwards: %s", got)
		}
	}
	// A pause also ends when its timeout expires.
	began := time.Now()
	p.do("CLIENT PAUSE 50")
	if q.do("GET k") != `"ALL"` || time.Since(began) < 45*time.Millisecond {
		t.Errorf("answered after %v", time.Since(began))
	}
}

func TestACLIntrospection(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), ACL: readACL(t, "user u on >p ~a* %R~b* +get +set &ch*\nuser root on >r +@all")})
	p := dial(t, path)
	p.do("AUTH root r")
	for line, want := range map[string]string{
		"ACL GETUSER u":          `["flags" ["on"] "passwords" ["***"] "commands" "-@all +get +set" "keys" "~a* %R~b*" "channels" "&ch*" "selectors" []]`,
		"ACL GETUSER default":    `["flags" ["on" "nopass"] "passwords" [] "commands" "+@all" "keys" "~*" "channels" "&*" "selectors" []]`,
		"ACL GETUSER none":       "nil",
		"ACL DRYRUN u GET b":     "+OK",
		"ACL DRYRUN u DEL a":     `"This user has no permissions to run the 'del' command"`,
		"ACL DRYRUN u SET b 1":   `"This user has no permissions to access one of the keys used as arguments"`,
		"ACL DRYRUN default DEL": "-ERR wrong number of arguments for 'del' command",
		"ACL DRYRUN none GET a":  "-ERR User 'none' not found",
		"ACL GENPASS 0":          "-ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
		"MODULE LIST":            "[]",
	} {
		if got := p.do(line); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	a, b := p.do("ACL GENPASS"), p.do("ACL GENPASS 10")
	if len(a) != 66 || len(b) != 5 || a == p.do("ACL GENPASS") {
		t.Errorf("passwords %s and %s", a, b)
	}
}

// A script that declares that it does not write can run on a standby.
func TestReadOnlyScriptsOnStandby(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	p := dial(t, path)
	const reads, plain = "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])", "return redis.call('get', KEYS[1])"
	p.do("SET k v")
	sha := strings.Trim(p.args("SCRIPT", "LOAD", reads), `"`)
	p.args("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function{function_name='r', callback=function(k) return redis.call('get', k[1]) end, flags={'no-writes'}}\nredis.register_function('w', function() return 1 end)")
	f.set(func(f *fakeBackend) {
		f.knobs.status.Role, f.knobs.refuse = backend.RoleStandby, backend.ReadOnlyError(7, "b")
	})
	for _, x := range []struct {
		want string
		args []string
	}{
		{`"v"`, []string{"EVAL", reads, "1", "k"}}, {`"v"`, []string{"EVALSHA", sha, "1", "k"}}, {`"v"`, []string{"FCALL", "r", "1", "k"}},
		{"-READONLY", []string{"EVAL", plain, "1", "k"}}, {"-READONLY", []string{"FCALL", "w", "0"}}, {"-READONLY", []string{"SET", "k", "w"}},
	} {
		if got := dial(t, path).args(x.args...); !strings.HasPrefix(got, x.want) {
			t.Errorf("%q: %s, want %s", x.args, got, x.want)
		}
	}
}

// A script that calls SORT on a set with sorting disabled gets a deterministic order.
func TestSortInScripts(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.do("SADD s b d a c e")
	if got := p.args("EVAL", "return redis.call('sort', 's', 'by', 'nothing')", "0"); got != `["a" "b" "c" "d" "e"]` {
		t.Errorf("in order: %s", got)
	}
	if got := p.args("EVAL", "return redis.call('sort', 's', 'by', 'nothing', 'desc', 'limit', 0, 2)", "0"); got != `["e" "d"]` {
		t.Errorf("from the end: %s", got)
	}
}

// A RESP3 connection receives redirected invalidations even if it neither subscribes nor tracks.
func TestTrackingRedirectToPlainConnection(t *testing.T) {
	f := newFake(t)
	s, path := startServer(t, Options{Backend: f})
	f.onApplied(s.Applied)
	told, keeper, writer := dial(t, path), dial(t, path), dial(t, path)
	told.do("HELLO 3")
	id := strings.TrimPrefix(told.do("CLIENT ID"), ":")
	keeper.do("CLIENT TRACKING ON REDIRECT " + id)
	for range 3 {
		keeper.do("GET k")
		writer.do("SET k v")
		if got := told.reply(); !strings.Contains(got, "invalidate") || !strings.Contains(got, `"k"`) {
			t.Fatalf("told %s", got)
		}
		if got := told.do("PING"); got != "+PONG" {
			t.Fatalf("answered %s", got)
		}
	}
	if got := writer.do("CLIENT LIST"); !strings.Contains(got, "flags=Ut") || !strings.Contains(got, "redir="+id+" ") {
		t.Errorf("listed as %s", got)
	}
	if got := writer.do("INFO"); !strings.Contains(got, "tracking_clients:1") || !strings.Contains(got, "tracking_total_keys:0") {
		t.Errorf("INFO says %s", got)
	}
}

// A write pause holds only what may write, and a held client counts as blocked.
func TestClientPauseWrite(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t)})
	p, writer, publisher := dial(t, path), dial(t, path), dial(t, path)
	publisher.pipeline("MULTI", "PUBLISH c m")
	p.do("CLIENT PAUSE 100000 WRITE")
	writer.send(encode("EVAL", "return 1", "0"))
	publisher.send(encode("EXEC"))
	eventually(t, "both are held", func() bool { return s.Stats().Blocked == 2 })
	expect(t, []string{p.args("EVAL", "#!lua flags=no-writes\nreturn 7", "0"), p.do("WATCH k")}, ":7", "+OK")
	expect(t, []string{p.do("CLIENT UNPAUSE"), writer.reply(), publisher.reply()}, "+OK", ":1", "[:0]")
}

func TestRedisVersionInScripts(t *testing.T) {
	for version, want := range map[string]string{"": `["7.4.0" :459776]`, "7.0.15": `["7.0.15" :458767]`} {
		_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: version})
		expect(t, dial(t, path).pipeline("EVAL return{redis.REDIS_VERSION,redis.REDIS_VERSION_NUM} 0"), want)
	}
}

func TestMemoryStats(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	got := dial(t, path).pipeline("MSET a 1 b 2", "SELECT 1", "MEMORY STATS", "MULTI", "MEMORY STATS", "SET a 1", "EXEC", "DBSIZE")
	if want := `"keys.count" :2 `; !strings.Contains(got[2], want) || !strings.Contains(got[6], want) || got[7] != ":1" {
		t.Error(got)
	}
}

func TestOutputOverflowIsCounted(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t), Limits: resp.Limits{MaxBulk: 1 << 16}, MaxOutputBytes: 1 << 20})
	dial(t, path).pipeline("SETRANGE k 60000 x", "MGET"+strings.Repeat(" k", 20))
	if n := s.Stats().OutputOverflows; n != 1 {
		t.Errorf("%d overflows, want 1", n)
	}
}
