//go:build integration

package server

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// TestReplies checks replies that cannot be compared with Redis, because Redis lacks the command or
// the reply differs by design. Each row has a command line and its reply. The rows of a block share
// one connection.
func TestReplies(t *testing.T) {
	fake := newFake(t)
	fake.set(func(f *fakeBackend) {
		f.knobs.status.Committed, f.knobs.status.Durable = 41, 42
		f.knobs.status.Standbys = []backend.StandbyStatus{
			{Name: "b", Host: "10.0.0.2", Port: 7001, State: backend.LinkConnected, Durable: 40, LastAck: time.Now()},
			{Name: "c", Host: "10.0.0.3", Port: 7001, State: backend.LinkSync},
		}
		f.knobs.acked = func(_ context.Context, _ wal.LSN, n int) int { return min(n, 1) }
	})
	_, path := startServer(t, Options{Backend: fake})
	for _, block := range []struct{ name, rows string }{
		{"range", `
MSET a 1 b 2 ba 3 c 4         => +OK
KV.RANGE - +                  => ["a" "1" "b" "2" "ba" "3" "c" "4"]
KV.RANGE b c                  => ["b" "2" "ba" "3"]
KV.RANGE b c REV              => ["ba" "3" "b" "2"]
KV.RANGE - + LIMIT 1 REV      => ["c" "4"]
KV.RANGE b + LIMIT 2          => ["b" "2" "ba" "3"]
KV.RANGE - + LIMIT 0          => []
KV.RANGE c b                  => []
KV.RANGE - + LIMIT -1         => -ERR LIMIT can't be negative
KV.RANGE - + LIMIT x          => -ERR value is not an integer or out of range
KV.RANGE - + LIMIT            => -ERR syntax error
KV.RANGE -                    => -ERR wrong number of arguments for 'kv.range' command
HELLO 3 FOO                   => -ERR Syntax error in HELLO option 'FOO'
HELLO 3                       => {"server" "redis" "version" "7.4.0" "proto" :3 "id" ID "mode" "standalone" "role" "master" "modules" []}
KV.RANGE b c                  => [["b" "2"] ["ba" "3"]]`},
		{"expiry", `
SET k v PX 100000             => +OK
SET k w EXAT 1                => +OK
GET k                         => nil
SET k v                       => +OK
GETEX k PXAT 1                => "v"
EXISTS k                      => :0
SET k v                       => +OK
PEXPIRE k -5                  => :1
EXISTS k                      => :0
DBSIZE                        => :4`},
		{"group", `
ROLE                          => ["master" :41 [["10.0.0.2" "7001" "40"] ["10.0.0.3" "7001" "0"]]]
WAIT 0 0                      => :2
WAIT 5 0                      => :1
WAIT x 0                      => -ERR value is not an integer or out of range
WAITAOF 1 5 10                => [:1 :1]
WAITAOF 2 0 0                 => -ERR value is out of range, value must between 0 and 1
WAITAOF 1 0 -1                => -ERR timeout is negative
FAILOVER TO 10.0.0.2 7001     => +OK
FAILOVER TO c 0 TIMEOUT 100   => +OK
FAILOVER                      => +OK
FAILOVER TO 10.0.0.9 7001     => -ERR FAILOVER target HOST and PORT is not a replica.
FAILOVER TO 10.0.0.2 7001 FORCE => -ERR FAILOVER FORCE is not supported because it could lose writes: see replctl promote
FAILOVER ABORT                => -ERR No failover in progress.
FAILOVER TIMEOUT 0            => -ERR FAILOVER timeout must be greater than 0
CLUSTER INFO                  => -ERR This instance has cluster support disabled
MULTI                         => +OK
WAIT 2 0                      => +QUEUED
ROLE                          => +QUEUED
FAILOVER                      => -ERR Command not allowed inside a transaction
EXEC                          => -EXECABORT Transaction discarded because of previous errors.
MULTI                         => +OK
SET x 1                       => +QUEUED
WAIT 3 0                      => +QUEUED
EXEC                          => [+OK :2]`},
		{"server", `
SHUTDOWN                      => -ERR SHUTDOWN is disabled here: stop the service instead
SHUTDOWN ABORT                => -ERR No shutdown in progress.
DEBUG SLEEP 0.001             => +OK
DEBUG SLEEP x                 => -ERR value is not a valid float
DEBUG LOG hi                  => +OK
DEBUG SEGFAULT                => -ERR DEBUG command not allowed. DEBUG HELP lists the supported subcommands.
DEBUG SET-ACTIVE-EXPIRE 0     => +OK
DEBUG PROTOCOL attrib         => "Some real reply following the attribute"
DEBUG OBJECT a                => +Value at:0x0 refcount:1 encoding:int serializedlength:1 lru:0 lru_seconds_idle:0
FUNCTION FLUSH                => +OK
LATENCY RESET                 => :0
LATENCY HISTOGRAM nosuch      => []
MEMORY USAGE a                => :58
OBJECT ENCODING a             => "int"
CONFIG SET databases 2        => -ERR CONFIG SET failed (possibly related to argument 'databases') - can't set immutable config
CONFIG SET maxmemory 1kb      => -ERR CONFIG SET failed (possibly related to argument 'maxmemory') - data is stored on disk: set limits.size and evict in the configuration file, or maxmemory in redis.conf
CONFIG SET maxmemory-policy allkeys-lru => -ERR CONFIG SET failed (possibly related to argument 'maxmemory-policy') - data is stored on disk: set limits.size and evict in the configuration file, or maxmemory in redis.conf
CONFIG SET maxmemory 0 maxmemory-policy noeviction repl-backlog-size 1kb hz 3 => +OK
CONFIG SET databases 16       => +OK
CONFIG SET maxmemory-clients 200% => -ERR CONFIG SET failed (possibly related to argument 'maxmemory-clients') - percentage argument must be less or equal to 100
CONFIG SET maxmemory-clients 5% => -ERR CONFIG SET failed (possibly related to argument 'maxmemory-clients') - set the output buffer limit with client.output_limit in the configuration file
CONFIG SET min-replicas-to-write 1 => -ERR CONFIG SET failed (possibly related to argument 'min-replicas-to-write') - set the number of synchronous standbys with sync.k in the configuration file
CONFIG SET min-replicas-to-write 0 latency-monitor-threshold 0 appendonly no appendfsync no => +OK
CONFIG GET append* => ["appendfsync" "always" "appendonly" "yes"]
CONFIG GET key-*              => []
CONFIG GET key-load-delay     => ["key-load-delay" "0"]
CONFIG GET repl-backlog-size hz => ["hz" "3" "repl-backlog-size" "1024"]
CONFIG SET appendonly maybe   => -ERR CONFIG SET failed (possibly related to argument 'appendonly') - argument must be 'yes' or 'no'
CONFIG RESETSTAT              => +OK
SLOWLOG RESET                 => +OK
CONFIG SET slowlog-log-slower-than 0 => +OK
AUTH a b                      => -WRONGPASS invalid username-password pair or user is disabled.
CONFIG SET slowlog-log-slower-than -1 => +OK
SLOWLOG LEN                   => :2
CLIENT SETINFO lib-name me    => +OK
CLIENT SETINFO lib-foo me     => -ERR Unrecognized option 'lib-foo'
CLIENT NO-EVICT on            => +OK
CLIENT NO-TOUCH maybe         => -ERR syntax error
COMMAND GETKEYS MSET a 1 b 2  => ["a" "b"]
COMMAND GETKEYS PING x        => -ERR The command has no key arguments
COMMAND LIST FILTERBY ACLCAT transaction => ["multi" "exec" "discard" "watch" "unwatch"]
COMMAND LIST FILTERBY PATTERN *set => ["reset" "set" "getset" "mset" "hset" "hmset" "lset" "config|set" "slowlog|reset" "latency|reset"]
COMMAND INFO nosuch           => [nil]
QUIT                          => +OK`},
	} {
		t.Run(block.name, func(t *testing.T) {
			p := dial(t, path)
			for _, row := range strings.Split(strings.TrimSpace(block.rows), "\n") {
				line, want, _ := strings.Cut(row, "=>")
				want = strings.TrimSpace(want)
				got := p.do(line)
				if i := strings.Index(want, "ID"); i > 0 {
					got = got[:i] + "ID" + got[i+strings.IndexByte(got[i:], ' '):]
				}
				if got != want {
					t.Errorf("%s: got %s, want %s", strings.TrimSpace(line), got, want)
				}
			}
		})
	}
	fake.set(func(f *fakeBackend) {
		if got := fmt.Sprint(f.knobs.handed); got != "[b c ]" {
			t.Errorf("handed over to %s, want b, c and any", got)
		}
	})
}

func TestKeysExpire(t *testing.T) {
	var ahead atomic.Int64
	agreed := func(host time.Time) time.Time { return host.Add(time.Duration(ahead.Load())) }
	_, path := startServer(t, Options{Backend: newFake(t), AgreedTime: agreed})
	p := dial(t, path)
	p.do("SET k v EX 600")
	p.do("WATCH k")
	ahead.Store(int64(time.Hour))
	eventually(t, "k expires", func() bool { return dial(t, path).do("GET k") == "nil" })
	p.do("MULTI")
	p.do("SET k w")
	if got := p.do("EXEC"); got != "nil" {
		t.Errorf("EXEC after a watched key expired: %s, want nil", got)
	}
	if got := p.do("SET k w NX"); got != "+OK" {
		t.Errorf("SET NX of an expired key: %s", got)
	}
	if got := p.do("TTL k"); got != ":-1" {
		t.Errorf("the new key inherits an expiry: TTL %s", got)
	}
}

func TestInfo(t *testing.T) {
	fake := newFake(t)
	_, path := startServer(t, Options{Backend: fake})
	p := dial(t, path)
	p.do("SET a 1")
	has := func(line string, want ...string) {
		t.Helper()
		got := p.do(line)
		for _, w := range want {
			if !strings.Contains(got, w+`\r\n`) && !strings.Contains(got, w) {
				t.Errorf("%s lacks %q", line, w)
			}
		}
	}
	has("INFO", "# Server", "redis_version:7.4.0", "connected_clients:1", "used_memory:", "loading:0", "aof_enabled:1", "total_commands_processed:",
		"keyspace_hits:", "role:master", "connected_slaves:0", "master_replid:", "master_repl_offset:", "# CPU", "cluster_enabled:0", "db0:keys=1,", "epoch:7")
	has("INFO commandstats", "cmdstat_set:calls=1,")
	if got := p.do("INFO keyspace"); strings.Contains(got, "# Server") {
		t.Errorf("INFO keyspace has other sections: %s", got)
	}
	fake.set(func(f *fakeBackend) {
		f.knobs.status.Role, f.knobs.status.ActiveHost, f.knobs.status.ActivePort = backend.RoleStandby, "10.0.0.1", 7001
		f.knobs.status.Link, f.knobs.status.Durable, f.knobs.status.Applied = backend.LinkConnected, 9, 8
	})
	has("INFO replication", "role:slave", "master_host:10.0.0.1", "master_port:7001", "master_link_status:up", "slave_repl_offset:8", "slave_read_only:1", "master_last_io_seconds_ago:-1")
	if got, want := p.do("ROLE"), `["slave" "10.0.0.1" :7001 "connected" :9]`; got != want {
		t.Errorf("ROLE: %s, want %s", got, want)
	}
	if got := p.do("WAIT 1 1"); !strings.HasPrefix(got, "-ERR WAIT cannot be used with replica instances.") {
		t.Errorf("WAIT on a standby: %s", got)
	}
	if got := p.do("FAILOVER"); got != "-ERR FAILOVER is not valid when server is a replica." {
		t.Errorf("FAILOVER on a standby: %s", got)
	}
}

// TestScanSeesEveryKeyThatStays scans in small steps while other keys are added and deleted, and
// the server loses its cursors.
func TestScanSeesEveryKeyThatStays(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	want := map[string]bool{}
	for i := range 500 {
		key := fmt.Sprintf("common-prefix-%04d", i)
		want[key] = true
		p.args("SET", key, "v")
	}
	cursor, calls := "0", 0
	for {
		got := p.args("SCAN", cursor, "COUNT", "7", "MATCH", "common*")
		calls++
		fields := strings.Fields(strings.Trim(got, "[]"))
		cursor = strings.Trim(fields[0], `"`)
		for _, f := range fields[1:] {
			delete(want, strings.Trim(f, `[]"`))
		}
		if cursor == "0" {
			break
		}
		if len(cursor) > 16 || parseMust(cursor) >= 1<<53 {
			t.Fatalf("cursor %s does not fit a floating-point number", cursor)
		}
		p.args("SET", fmt.Sprintf("common-%04d", calls), "v")
		p.args("DEL", fmt.Sprintf("common-%04d", calls-3))
		if calls == 20 { // as after a restart or a failover
			s.shared.Cursors.Forget()
		}
		if calls > 1000 {
			t.Fatal("the scan does not end")
		}
	}
	if len(want) > 0 {
		t.Fatalf("%d keys were there all the time and not seen", len(want))
	}
	if got := p.do("SCAN 0 MATCH nosuch* COUNT 100"); got != `["0" []]` {
		t.Errorf("scan of a prefix that is not there: %s", got)
	}
}

func parseMust(s string) uint64 {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		panic(err)
	}
	return v
}

func TestRandomKeyReachesAll(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	for _, n := range []int{3, 60} {
		p := dial(t, path)
		p.do("FLUSHALL")
		missing := map[string]bool{}
		for i := range n {
			p.args("SET", fmt.Sprintf("key:%03d", i), "v")
			missing[fmt.Sprintf("%q", fmt.Sprintf("key:%03d", i))] = true
		}
		for range 20000 {
			delete(missing, p.do("RANDOMKEY"))
			if len(missing) == 0 {
				break
			}
		}
		if len(missing) > 0 {
			t.Errorf("of %d keys, never came: %v", n, missing)
		}
	}
}
