//go:build integration

package server

import (
	"fmt"
	"testing"
)

// The expected replies in this file are those of Redis 7.0.15, 7.2, 7.4, 8.6 and 8.8.

func TestNumbersFollowVersion(t *testing.T) {
	const script = "redis.call('zadd', 'z', '1.1', 'a') " +
		"return {redis.call('echo', 19.99), redis.call('echo', 1e17), redis.call('zscore', 'z', 'a'), {double=0.1}}"
	for version, want := range map[string]string{
		"7.0.15": `["19.989999999999998" "1e+17" "1.1000000000000001" "0.10000000000000001"] ["0" ["a" "1.1000000000000001"]]`,
		"7.2.0":  `["19.99" "100000000000000000" "1.1" "0.1"] ["0" ["a" "1.1"]]`,
	} {
		_, path := startServer(t, Options{Backend: newFake(t), RedisVersion: version})
		p := dial(t, path)
		if got := p.args("EVAL", script, "0") + " " + p.do("ZSCAN z 0"); got != want {
			t.Errorf("%s: %s, want %s", version, got, want)
		}
	}
}

func TestBlockedGroupReadLosesItsStream(t *testing.T) {
	const noGroup = "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option"
	for _, c := range []struct{ version, line, want string }{
		{"7.0.15", "DEL s", "-UNBLOCKED the stream key no longer exists"},
		{"7.2.0", "DEL s", noGroup},
		{"7.2.0", "FLUSHALL", noGroup},
		{"7.2.0", "XGROUP DESTROY s g", noGroup},
		{"7.2.0", "SET s x", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
	} {
		f := newFake(t)
		_, path := startServer(t, Options{Backend: f, RedisVersion: c.version})
		reader := dial(t, path)
		reader.do("XGROUP CREATE s g $ MKSTREAM")
		reader.send("XREADGROUP GROUP g c BLOCK 0 STREAMS s >\r\n")
		f.awaitBlocked(1)
		dial(t, path).do(c.line)
		if got := reader.reply(); got != c.want {
			t.Errorf("%s, %s: %s, want %s", c.version, c.line, got, c.want)
		}
	}
}

func TestEventsOfExpiryInThePast(t *testing.T) {
	for _, c := range []struct{ version, before, line, want string }{
		{"8.6.0", "PING", "SET k v PXAT 1", "[new k set k expire k expired k]"},
		{"8.6.0", "SET k v", "SET k v PXAT 1", "[set k expire k expired k]"},
		{"8.8.0", "PING", "SET k v PXAT 1", "[]"},
		{"8.8.0", "SET k v", "SET k v PXAT 1 GET", "[del k]"},
		{"8.8.0", "SET k v", "SET k v PXAT 1 NX", "[]"},
		{"8.8.0", "PING", "HSETEX k PXAT 1 FIELDS 1 f v", "[new k hset k hdel k del k]"},
		{"8.8.0", "HSET k f v", "HSETEX k PXAT 1 FIELDS 1 f v", "[hset k hdel k del k]"},
		{"8.8.0", "HSET k g v", "HSETEX k PXAT 1 FIELDS 1 f v", "[hset k hdel k]"},
	} {
		_, path := startNotifiedServer(t, Options{RedisVersion: c.version})
		listener, writer := dial(t, path), dial(t, path)
		writer.do(c.before)
		listener.do("PSUBSCRIBE __keyevent@0__:*")
		writer.do("CONFIG SET notify-keyspace-events EAn")
		writer.do(c.line)
		if got := fmt.Sprint(listener.receivedMessages()); got != c.want {
			t.Errorf("%s, %s, %s: %s, want %s", c.version, c.before, c.line, got, c.want)
		}
	}
}
