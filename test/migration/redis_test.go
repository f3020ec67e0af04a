//go:build e2e

package migration

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/proc/redisproc"
	"repld/test/support/testenv"
)

// figures holds measurements that are printed after all tests.
var figures string

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.Cleanup()
	if code == 0 {
		fmt.Print(figures)
	}
	os.Exit(code)
}

// server is a redis-server with a directory of its own.
type server struct {
	t       testing.TB
	dir     string
	addr    string
	args    []string
	process *proc.Process
	*redis.Client
}

// needRedis skips the test if Redis is not installed, or fails it if CI is set.
func needRedis(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		testenv.Missing(t, "redis-server", "apt-get install redis-server (7.0)")
	}
}

func newServer(t testing.TB, args ...string) *server {
	t.Helper()
	needRedis(t)
	s := &server{t: t, dir: t.TempDir(), addr: cluster.FreeAddr(t), args: args}
	s.Client = redis.NewClient(&redis.Options{Addr: s.addr, MaxRetries: -1, DisableIdentity: true, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = s.Close() })
	s.start()
	return s
}

func (s *server) start() {
	s.t.Helper()
	options := append([]string{"--repl-diskless-sync-delay", "0", "--logfile", filepath.Join(s.dir, "log")}, s.args...)
	s.process = proctest.RedisServer(s.t, "redis-server", redisproc.Server{Dir: s.dir, Addr: s.addr, Options: options})
	cluster.Until(s.t, time.Minute, func() error { return s.Ping(context.Background()).Err() })
}

func (s *server) version() string {
	return s.InfoMap(s.t.Context(), "server").Item("Server", "redis_version")
}

func (s *server) kill() { s.process.Kill() }

// fill creates keys of all types and Redis encodings in several databases.
func fill(t testing.TB, c *redis.Client, n int) {
	t.Helper()
	long := strings.Repeat("long text ", 200)
	far := time.Now().Add(time.Hour).UnixMilli()
	var list [][]any
	add := func(args ...any) { list = append(list, args) }
	add("SET", "text", "a\x00b")
	add("SET", "number", "-12345")
	add("SET", "large", "123456789012")
	add("SET", "empty", "")
	add("SET", "packed", long, "PXAT", far)
	add("SET", "huge", strings.Repeat("0123456789abcdef", 1<<17))
	add("SETBIT", "bits", 40000, 1)
	add("PFADD", "sketch", "a", "b", "c")
	add("RPUSH", "list", "a", "1", "-300", long, "70000", "-9000000000", "")
	// Where a listpack needs a third byte for an element's size.
	for size := 16376; size < 16381; size++ {
		add("RPUSH", "edge", strings.Repeat("e", size))
		add("XADD", "edges", size, "f", strings.Repeat("e", size), "behind", "it")
	}
	add("SADD", "integers", "1", "-2", "70000", "9000000000")
	add("SADD", "set", "a", "b", "12")
	add("HSET", "hash", "f", "v", "n", "17", long, long)
	add("ZADD", "zset", "1.5", "a", "-inf", "b", "3", "c", "inf", "d")
	add("PEXPIREAT", "hash", far+5)
	add("XGROUP", "CREATE", "nothing", "g", "0", "MKSTREAM")
	for i := range n {
		s := strconv.Itoa(i)
		add("SET", "k:"+s, s)
		add("RPUSH", "longlist", s+long[:i%200])
		add("SADD", "longset", "m"+s)
		add("HSET", "longhash", "f"+s, s)
		add("ZADD", "longzset", s+".25", "m"+s)
		add("XADD", "stream", s+"-1", "n", s, "same", "x")
	}
	add("PEXPIREAT", "longzset", far+7)
	add("XDEL", "stream", "5-1", "0-1")
	add("XGROUP", "CREATE", "stream", "g", "0")
	add("XGROUP", "CREATE", "stream", "idle", "$")
	add("XREADGROUP", "GROUP", "g", "ann", "COUNT", "3", "STREAMS", "stream", ">")
	add("XREADGROUP", "GROUP", "g", "bob", "COUNT", "2", "STREAMS", "stream", ">")
	add("XACK", "stream", "g", "2-1")
	add("FUNCTION", "LOAD", "REPLACE", "#!lua name=lib\nredis.register_function('twice', function(keys, args) return args[1] * 2 end)")
	add("SELECT", "3")
	add("SET", "third", "3")
	add("HSET", "text", "another", "type")
	add("SELECT", "0")
	p := c.Pipeline()
	for _, args := range list {
		p.Do(context.Background(), args...)
	}
	if all, err := p.Exec(context.Background()); err != nil {
		for _, c := range all {
			if c.Err() != nil {
				t.Fatalf("%.100s: %v", fmt.Sprint(c.Args()...), c.Err())
			}
		}
	}
}

// readCommands lists the commands that read a whole key of each type.
var readCommands = map[string][][]string{
	"string": {{"GET", ""}}, "list": {{"LRANGE", "", "0", "-1"}}, "set": {{"SMEMBERS", ""}}, "zset": {{"ZRANGE", "", "0", "-1", "WITHSCORES"}}, "hash": {{"HGETALL", ""}},
	"stream": {{"XRANGE", "", "-", "+"}, {"XINFO", "STREAM", "", "FULL", "COUNT", "0"}},
}

// content returns a server's data by database and key, including types and TTLs.
func content(t testing.TB, c *redis.Client) map[string]string {
	t.Helper()
	return contentOfDatabases(t, c, 16)
}

func contentOfDatabases(t testing.TB, c *redis.Client, databases int) map[string]string {
	t.Helper()
	ctx := context.Background()
	conn := c.Conn()
	defer conn.Close()
	out := map[string]string{}
	for db := range databases {
		if err := conn.Select(ctx, db).Err(); err != nil {
			t.Fatal(err)
		}
		keys, err := conn.Keys(ctx, "*").Result()
		if err != nil {
			t.Fatal(err)
		}
		p := conn.Pipeline()
		for _, k := range keys {
			p.Type(ctx, k)
			p.Do(ctx, "PEXPIRETIME", k)
		}
		about, err := p.Exec(ctx)
		if err != nil && len(keys) > 0 {
			t.Fatal(err)
		}
		p = conn.Pipeline()
		var whose []string
		for i, k := range keys {
			kind := about[2*i].(*redis.StatusCmd).Val()
			out[fmt.Sprintf("%d %s", db, k)] = fmt.Sprint(kind, " ", about[2*i+1].(*redis.Cmd).Val())
			for _, words := range readCommands[kind] {
				args := []any{}
				for _, w := range words {
					if w == "" {
						w = k
					}
					args = append(args, w)
				}
				p.Do(ctx, args...)
				whose = append(whose, k)
			}
		}
		all, _ := p.Exec(ctx) // errors are compared, too
		for i, one := range all {
			cmd := one.(*redis.Cmd)
			v := cmd.Val()
			if members, ok := v.([]any); ok && cmd.Args()[0] == "SMEMBERS" {
				slices.SortFunc(members, func(a, b any) int { return strings.Compare(a.(string), b.(string)) })
			}
			out[fmt.Sprintf("%d %s", db, whose[i])] += " " + replyText(v) + fmt.Sprint(cmd.Err())
		}
	}
	if err := conn.Select(ctx, 0).Err(); err != nil { // the connection returns to the pool
		t.Fatal(err)
	}
	libraries, err := c.FunctionList(ctx, redis.FunctionListQuery{WithCode: true}).Result()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range libraries {
		out["library "+l.Name] = l.Code
	}
	return out
}

// unstableXInfoFields are fields of XINFO that two servers with the same stream need not agree on.
var unstableXInfoFields = []any{"radix-tree-keys", "radix-tree-nodes", "seen-time", "active-time", "lag",
	"idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked", "iids-added", "iids-duplicates", "nacked-count"}

// replyText formats a reply as text.
func replyText(v any) string {
	switch v := v.(type) {
	case map[any]any:
		var all []string
		for k, item := range v {
			if !slices.Contains(unstableXInfoFields, k) {
				all = append(all, fmt.Sprintf("%q:%s", k, replyText(item)))
			}
		}
		slices.Sort(all)
		return strings.Join(all, ",")
	case []any:
		var all []string
		for _, item := range v {
			all = append(all, replyText(item))
		}
		return "[" + strings.Join(all, ",") + "]"
	}
	return fmt.Sprintf("%q", fmt.Sprint(v))
}

// requireEqual fails the test unless both hold the same.
func requireEqual(t testing.TB, what string, got, want map[string]string) {
	t.Helper()
	wrong := 0
	for _, k := range slices.Sorted(maps.Keys(want)) {
		if got[k] != want[k] {
			if wrong++; wrong < 6 {
				t.Errorf("%s: %q\n got  %.300q\n want %.300q", what, k, got[k], want[k])
			}
		}
	}
	for k := range got {
		if _, ok := want[k]; !ok {
			if wrong++; wrong < 6 {
				t.Errorf("%s: %q is there, and should not be", what, k)
			}
		}
	}
	if wrong > 0 {
		t.Fatalf("%s: %d of %d keys differ", what, wrong, len(want))
	}
}

// replctl runs replctl against a node.
func replctl(t testing.TB, n *cluster.Node, args ...string) (out string, err error) {
	t.Helper()
	cmd := exec.Command(cluster.Binary(t, "replctl"), append([]string{"--socket", n.AdminSocket()}, args...)...)
	var said strings.Builder
	cmd.Stderr = &said
	b, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("replctl %v: %w\n%s%s", args, err, b, said.String())
	}
	return string(b), err
}
