//go:build integration

package introspection

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/difftest"
	"repld/test/support/respclient"
	"repld/test/support/testenv"
)

const patience = 30 * time.Second

// server is a process of Redis or a node of repld.
type server struct {
	*conn // the observer, which asks for the descriptions
	addr  string
	stop  func()
}

// group is a master with two replicas, or an active with two standbys.
type group struct {
	master   *server
	replicas []*server
}

func (g *group) servers() []*server { return append([]*server{g.master}, g.replicas...) }

// startGroups returns a group of repld and one of Redis. repld reports the version of that Redis.
func startGroups(t *testing.T) (repld, redis *group) {
	redis = &group{master: startRedis(t)}
	host, port, _ := net.SplitHostPort(redis.master.addr)
	for range 2 {
		redis.replicas = append(redis.replicas, startRedis(t, "--replicaof", host, port))
	}
	repld, _ = startRepld(t, cluster.Spec{RedisVersion: redis.master.info()["redis_version"]})
	cluster.Until(t, patience, func() error {
		for _, r := range redis.replicas {
			if link := r.info()["master_link_status"]; link != "up" {
				return fmt.Errorf("the link of a Redis replica is %s", link)
			}
		}
		return nil
	})
	return repld, redis
}

func startRedis(t *testing.T, options ...string) *server {
	addr := cluster.FreeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	options = append(options, "--bind", host, "--port", port, "--appendonly", "yes", "--appendfsync", "no",
		"--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600", "--repl-timeout", "7200")
	program, err := exec.LookPath(cmp.Or(os.Getenv("NEWER"), "redis-server"))
	if err != nil {
		testenv.Missing(t, "redis-server", "apt-get install redis-server (7.0)")
	}
	difftest.Start(t, program, options...)
	s := &server{conn: dial(t, addr), addr: addr}
	s.stop = func() { s.send("SHUTDOWN", "NOSAVE", "NOW", "FORCE") }
	return s
}

func startRepld(t *testing.T, spec cluster.Spec) (*group, *cluster.Cluster) {
	spec.Nodes, spec.K, spec.Sentinel = cluster.Hot("a", "b", "c"), 1, true
	c := cluster.InProcess(t, spec)
	active := c.Node("a")
	active.MustPromote()
	observe := func(n *cluster.Node) *server { return &server{conn: dial(t, n.TCP), addr: n.TCP, stop: n.Stop} }
	g := &group{master: observe(active)}
	for _, n := range c.Others("a") {
		n.WaitCaughtUp(active, patience)
		g.replicas = append(g.replicas, observe(n))
	}
	return g, c
}

// conn is a RESP2 connection that sends nothing but what the test asks for.
type conn struct {
	t *testing.T
	*respclient.Conn
}

func dial(t *testing.T, addr string) *conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		testenv.SetupFailed(t, "connect to %s: %v", addr, err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return &conn{t, respclient.New(c, patience)}
}

func (c *conn) send(args ...string) {
	c.t.Helper()
	c.write(respclient.Encode(args...))
}

func (c *conn) write(text string) {
	c.t.Helper()
	if err := c.Send(text); err != nil {
		c.t.Fatal(err)
	}
}

// reply returns the [replyValue] of the next reply.
func (c *conn) reply() any {
	c.t.Helper()
	r, err := c.Receive()
	if err != nil {
		c.t.Fatal(err)
	}
	return replyValue(r)
}

// replyValue returns a string, a [respclient.Error], a []any or nil. An integer becomes a string.
func replyValue(r respclient.Reply) any {
	switch {
	case r.Kind == '-':
		return respclient.Error(r.Line)
	case r.Null():
		return nil
	case r.Bulk():
		return r.Text()
	case !r.Aggregate():
		return r.Line
	}
	list := make([]any, len(r.Items))
	for i, item := range r.Items {
		list[i] = replyValue(item)
	}
	return list
}

func (c *conn) call(args ...string) any {
	c.t.Helper()
	c.send(args...)
	return c.reply()
}

// do sends commands that are separated by ";" one by one, and returns the last reply.
// None may fail.
func (c *conn) do(lines string) (reply any) {
	c.t.Helper()
	for line := range strings.SplitSeq(lines, ";") {
		reply = c.call(strings.Fields(line)...)
		if text, failed := reply.(respclient.Error); failed {
			c.t.Fatalf("%.80s: %s", line, text)
		}
	}
	return reply
}

// fields maps the names in a description to their values.
type fields map[string]string

// parseFields splits text at sep, and each part at the first assign.
func parseFields(text, sep, assign string) fields {
	f := fields{}
	for part := range strings.SplitSeq(text, sep) {
		if name, value, ok := strings.Cut(part, assign); ok {
			f[name] = value
		}
	}
	return f
}

// number returns the value of a field, or -1 if it is not a number.
func (f fields) number(name string) float64 {
	v, err := strconv.ParseFloat(strings.TrimSuffix(f[name], "%"), 64)
	if err != nil {
		return -1
	}
	return v
}

// info returns the fields of INFO. The parts of a value such as "keys=1,expires=0" become fields
// such as "db0.keys".
func (c *conn) info() fields {
	c.t.Helper()
	all := fields{}
	for name, value := range parseFields(c.do("INFO everything").(string), "\r\n", ":") {
		parts := parseFields(value, ",", "=")
		for part, value := range parts {
			all[name+"."+part] = value
		}
		if len(parts) == 0 {
			all[name] = value
		}
	}
	return all
}

// clients returns the lines of CLIENT LIST that have a name, by name.
func (c *conn) clients() map[string]fields {
	c.t.Helper()
	all := map[string]fields{}
	for line := range strings.SplitSeq(c.do("CLIENT LIST").(string), "\n") {
		if f := parseFields(line, " ", "="); f["name"] != "" {
			all[f["name"]] = f
		}
	}
	return all
}

func (c *conn) memoryStats() fields {
	c.t.Helper()
	f, list := fields{}, c.do("MEMORY STATS").([]any)
	for i := 0; i < len(list); i += 2 {
		f[list[i].(string)] = fmt.Sprint(list[i+1])
	}
	return f
}
