//go:build integration

package server

import (
	"fmt"
	"testing"
)

// Commands that change the TTL of hash fields emit keyspace events for the hash.
func TestFieldEvents(t *testing.T) {
	_, path := startNotifiedServer(t, Options{})
	listener, writer := dial(t, path), dial(t, path)
	listener.do("PSUBSCRIBE __keyevent@0__:*")
	writer.do("CONFIG SET notify-keyspace-events EA")
	for _, x := range []struct{ line, want string }{
		{"HSETEX h EX 100 FIELDS 3 a 1 b 2 c 3", "[hset h hexpire h]"},
		{"HSETEX h FNX FIELDS 1 a 1", "[]"},
		{"HPERSIST h FIELDS 2 a b", "[hpersist h]"},
		{"HPERSIST h FIELDS 1 a", "[]"},
		{"HEXPIRE h 50 FIELDS 1 a", "[hexpire h]"},
		{"HGETEX h PERSIST FIELDS 1 a", "[hpersist h]"},
		{"HGETEX h FIELDS 1 a", "[]"},
		{"HPEXPIREAT h 1 FIELDS 1 a", "[hdel h]"},
		{"HGETDEL h FIELDS 1 b", "[hdel h]"},
		{"HGETEX h PX 0 FIELDS 1 c", "[hdel h del h]"},
	} {
		writer.do(x.line)
		if got := fmt.Sprint(listener.receivedMessages()); got != x.want {
			t.Errorf("%s: %s, want %s", x.line, got, x.want)
		}
	}
}
