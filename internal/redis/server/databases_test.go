//go:build integration

package server

import (
	"strings"
	"testing"
	"time"

	"repld/internal/redis/resp"
)

// Each database has keys of its own, on the active and over a standby's socket.
func TestDatabases(t *testing.T) {
	f, _, remote := standby(t, 30*time.Second)
	_, open := activeNode(t)
	f.set(false, open)
	_, direct := startServer(t, Options{Backend: newFake(t)})
	for name, path := range map[string]string{"direct": direct, "forwarded": remote} {
		t.Run(name, func(t *testing.T) {
			p, other := dial(t, path), dial(t, path)
			expect(t, p.pipeline("SET k 0", "SELECT 1", "GET k", "SET k 1", "SADD s a", "DBSIZE", "SELECT 0", "GET k", "DBSIZE", "SELECT 16", "GET k"),
				"+OK", "+OK", "nil", "+OK", ":1", ":2", "+OK", `"0"`, ":1", "-ERR DB index is out of range", `"0"`)
			expect(t, p.pipeline("MULTI", "SELECT 1", "GET k", "EXEC", "GET k", "KEYS *", "RENAME k l", "MOVE l 0", "MOVE l 0", "SELECT 0", "GET l", "COPY l k DB 1", "COPY l k DB 1"),
				"+OK", "+QUEUED", "+QUEUED", `[+OK "1"]`, `"1"`, `["k" "s"]`, "+OK", ":1", ":0", "+OK", `"1"`, ":1", ":0")
			expect(t, p.pipeline("SWAPDB 0 1", "GET k", "SMEMBERS s", "SWAPDB 0 1", "GET k"), "+OK", `"1"`, `["a"]`, "+OK", `"0"`)
			expect(t, []string{p.args("EVAL", "redis.call('select', 1); return redis.call('get', 'k')", "0"), p.do("GET k")}, `"1"`, `"0"`)
			expect(t, p.pipeline("SELECT 1", "WATCH k", "SELECT 0", "MULTI", "PING"), "+OK", "+OK", "+OK", "+OK", "+QUEUED")
			expect(t, append(other.pipeline("SET k other", "SWAPDB 1 2"), p.do("EXEC")), "+OK", "+OK", "nil")
			expect(t, p.pipeline("SELECT 2", "FLUSHDB", "DBSIZE", "SELECT 0", "DBSIZE", "FLUSHALL", "DBSIZE"), "+OK", "+OK", ":0", "+OK", ":2", "+OK", ":0")
		})
	}
}

// A blocked client is served when SWAPDB brings its key into its database.
func TestWaiterIsServedBySwapDB(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p, other := dial(t, path), dial(t, path)
	p.do("SELECT 3")
	p.send(encode("BLPOP", "jobs", "0"))
	expect(t, other.pipeline("RPUSH jobs 0", "SELECT 4", "RPUSH jobs 4", "SWAPDB 3 4"), ":1", "+OK", ":1", "+OK")
	expect(t, []string{p.reply(), p.do("LLEN jobs"), other.do("LLEN jobs")}, `["jobs" "4"]`, ":0", ":0")
}

// CLIENT and INFO report databases, and RESET selects database 0.
func TestDatabasesAreReported(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.pipeline("SET k 0", "SELECT 7", "SET k 7", "SET l 7")
	if got := p.do("INFO keyspace"); !strings.Contains(got, `db0:keys=1,expires=0,avg_ttl=0\r\ndb7:keys=2,`) {
		t.Error(got)
	}
	if got := p.do("CLIENT INFO"); !strings.Contains(got, " db=7 ") {
		t.Error(got)
	}
	expect(t, p.pipeline("CONFIG GET databases", "RESET", "GET k"), `["databases" "16"]`, "+RESET", `"0"`)
}

// The reads of a refused batch are repeated in their original databases.
func TestRefusedBatchRereadsSameDatabase(t *testing.T) {
	b := newFake(t)
	_, path := startServer(t, Options{Backend: b})
	p := dial(t, path)
	p.pipeline("SET k 0", "SELECT 1", "SET k 1", "SELECT 0")
	b.knobs.Lock()
	b.knobs.result = resp.Errorf("NOREPLICAS", "no")
	b.knobs.Unlock()
	expect(t, p.pipeline("GET k", "SELECT 1", "GET k", "SET k 2", "MULTI", "SELECT 0", "SET k 2", "EXEC", "GET k"),
		`"0"`, "+OK", `"1"`, "-NOREPLICAS no", "+OK", "+QUEUED", "+QUEUED", "-NOREPLICAS no", `"1"`)
}
