// The race detector empties pools at random, which changes the allocations.
//go:build integration && !race

package server

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/forward"
	"repld/wal"
)

// crowd is a server with n channels, waiters or scripts that an operation does not touch.
type crowd struct {
	*peer // sends the operation
	t     *testing.T
	n     int
	path  string
	state *fakeBackend // of the active
}

func newCrowd(t *testing.T, n int, throughStandby bool) *crowd {
	c := &crowd{t: t, n: n, state: newFake(t)}
	active, path := startServer(t, Options{Backend: c.state})
	c.state.onApplied(active.Applied)
	if c.path = path; throughStandby {
		own, link := newFake(t), &fakeForwarder{changed: make(chan struct{}), open: linksTo(t, active, forward.VersionOutcomes)}
		makeStandby(own)
		var standby *Server
		standby, c.path = startServer(t, Options{Backend: own, Forward: link, Messages: link, ForwardWait: time.Minute})
		c.state.onApplied(func(frames []*wal.Frame) {
			active.Applied(frames)
			standby.Applied(frames)
		})
	}
	c.peer = dial(t, c.path)
	return c
}

// must sends a command that must not fail.
func (c *crowd) must(p *peer, args ...string) string {
	c.t.Helper()
	reply := p.args(args...)
	if reply[0] == '-' {
		c.t.Fatalf("%.60q: %s", args, reply)
	}
	return reply
}

// commandLine splits a command line, and replaces # with i.
func commandLine(line string, i int) []string {
	return strings.Fields(strings.ReplaceAll(line, "#", fmt.Sprint(i)))
}

// repeat returns an operation that sends the command lines, with # replaced by a new number.
func (c *crowd) repeat(lines ...string) func() {
	i := 0
	return func() {
		i++
		for _, line := range lines {
			c.must(c.peer, commandLine(line, i)...)
		}
	}
}

// subscribe makes one client subscribe to ten times n names.
func (c *crowd) subscribe(command, name string) {
	p, args := dial(c.t, c.path), []string{command}
	for i := range 10 * c.n {
		args = append(args, commandLine(name, i)...)
	}
	p.send(encode(args...))
	for range args[1:] {
		p.reply()
	}
}

// block makes n clients block in a command.
func (c *crowd) block(line string) (clients []*peer) {
	for i := range c.n {
		clients = append(clients, dial(c.t, c.path))
		clients[i].send(encode(commandLine(line, i)...))
		c.state.awaitBlocked(i + 1)
	}
	return clients
}

// serveInTurn returns an operation that serves the first of n clients, which then blocks again.
func (c *crowd) serveInTurn(waiter, writer string) func() {
	clients, next := c.block(waiter), 0
	return func() {
		c.must(c.peer, strings.Fields(writer)...)
		if reply := clients[next].reply(); reply[0] != '[' {
			c.t.Fatal(reply)
		}
		clients[next].send(encode(commandLine(waiter, next)...))
		c.state.awaitBlocked(c.n)
		next = (next + 1) % c.n
	}
}

// track makes n clients enable tracking and read the key "shared".
func (c *crowd) track(options string) {
	for i := range c.n {
		p := dial(c.t, c.path)
		c.must(p, "HELLO", "3")
		c.must(p, commandLine("CLIENT TRACKING ON "+options, i)...)
		c.must(p, "GET", "shared")
	}
}

// loadLibrary loads a library with ten times n functions below the given line, which all run body.
func (c *crowd) loadLibrary(top, body string) {
	source := fmt.Sprintf("#!lua name=large\n%s\nfor i = 1, %d do redis.register_function('f' .. i, function() %s end) end", top, 10*c.n, body)
	c.must(c.peer, "FUNCTION", "LOAD", source)
}

func (c *crowd) loadLibraries() {
	for i := range c.n {
		c.must(c.peer, "FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\nlocal t = {} redis.register_function('f%[1]d', function() return #t end)", i))
	}
}

// workFamilies prepare a crowd, and return the operation to measure.
var workFamilies = map[string]func(c *crowd) func(){
	"channels": func(c *crowd) func() {
		c.subscribe("SUBSCRIBE", "user:#")
		return c.repeat("PUBLISH news x", "PUBSUB NUMSUB news", "INFO stats")
	},
	"subscribing": func(c *crowd) func() {
		c.subscribe("SUBSCRIBE", "user:#")
		return c.repeat("SUBSCRIBE news", "UNSUBSCRIBE news")
	},
	"shard channels": func(c *crowd) func() {
		c.subscribe("SSUBSCRIBE", "user:#")
		return c.repeat("SPUBLISH news x", "PUBSUB SHARDNUMSUB news")
	},
	"patterns": func(c *crowd) func() {
		c.subscribe("PSUBSCRIBE", "user:#:*")
		return c.repeat("PUBSUB NUMPAT", "SPUBLISH news x")
	},
	"events with channels": func(c *crowd) func() {
		c.subscribe("SUBSCRIBE", "user:#")
		c.repeat("CONFIG SET notify-keyspace-events KEA")()
		return c.repeat("SET k v")
	},
	"list waiters":       func(c *crowd) func() { return c.serveInTurn("BLPOP jobs 0", "RPUSH jobs x") },
	"sorted set waiters": func(c *crowd) func() { return c.serveInTurn("BZPOPMIN jobs 0", "ZADD jobs 1 x") },
	"waiters that leave": func(c *crowd) func() {
		c.block("BLPOP jobs 0")
		return c.repeat("BLPOP jobs 0.002")
	},
	"consumers with events": func(c *crowd) func() {
		c.repeat("XGROUP CREATE s g $ MKSTREAM", "CONFIG SET notify-keyspace-events KEA")()
		return c.serveInTurn("XREADGROUP GROUP g worker# BLOCK 0 COUNT 1 NOACK STREAMS s >", "XADD s MAXLEN 1 * f v")
	},
	"stream readers": func(c *crowd) func() {
		c.repeat("XGROUP CREATE s g $ MKSTREAM")()
		c.block("XREAD BLOCK 0 STREAMS s $")
		return c.repeat("XGROUP CREATECONSUMER s g c", "XGROUP DELCONSUMER s g c")
	},
	"tracking clients": func(c *crowd) func() {
		c.track("")
		c.repeat("HELLO 3", "CLIENT TRACKING ON")()
		return c.repeat("GET shared", "SET k v", "INFO stats")
	},
	"broadcast prefixes": func(c *crowd) func() {
		c.track("BCAST PREFIX user:#:")
		return c.repeat("SET k v")
	},
	"scripts": func(c *crowd) func() {
		for i := range 3 * c.n {
			c.must(c.peer, "SCRIPT", "LOAD", fmt.Sprint("return ", i))
			c.must(c.peer, "EVAL", fmt.Sprint("return -", i), "0")
		}
		return c.repeat("EVAL return(#) 0")
	},
	"library with constants": func(c *crowd) func() {
		c.loadLibrary("local limits = {small = 10, large = {100}}", "return limits.small")
		return c.repeat("FCALL f1 0")
	},
	"library with variables": func(c *crowd) func() {
		c.loadLibrary("local calls, seen = 0, {}", "calls = calls + 1 seen[calls] = true return calls")
		return c.repeat("FCALL f1 0")
	},
	"calls of many libraries": func(c *crowd) func() {
		c.loadLibraries()
		for i := range c.n {
			c.must(c.peer, commandLine("FCALL f# 0", i)...)
		}
		i := 0
		return func() { i++; c.must(c.peer, commandLine("FCALL f# 0", i%c.n)...) }
	},
	"replacing a library": func(c *crowd) func() {
		c.loadLibraries()
		return func() {
			c.must(c.peer, "FUNCTION", "LOAD", "REPLACE", "#!lua name=own\nredis.register_function('own', function() end)")
		}
	},
}

// work is what the process allocates for one operation. Every attempt of a command allocates, so
// this counts retries too.
type work struct{ objects, bytes uint64 }

// leastWork returns the lowest counts of several rounds, which leaves out background work.
func leastWork(operation func()) work {
	const rounds, operations = 6, 10
	least := work{math.MaxUint64, math.MaxUint64}
	for range rounds {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range operations {
			operation()
		}
		runtime.ReadMemStats(&after)
		least.objects = min(least.objects, (after.Mallocs-before.Mallocs)/operations)
		least.bytes = min(least.bytes, (after.TotalAlloc-before.TotalAlloc)/operations)
	}
	return least
}

// R27: the cost of a command does not grow with the channels, clients and scripts that it does not
// touch.
func TestWorkIsBounded(t *testing.T) {
	const few, many = 2, 200
	for name, prepare := range workFamilies {
		for via, throughStandby := range map[string]bool{"active": false, "standby": true} {
			t.Run(name+"/"+via, func(t *testing.T) {
				measure := func(n int) (w work) {
					t.Run(fmt.Sprint(n), func(t *testing.T) { w = leastWork(prepare(newCrowd(t, n, throughStandby))) })
					return w
				}
				small, large := measure(few), measure(many)
				t.Logf("%+v with %d, %+v with %d", small, few, large, many)
				margin := work{40, 2 << 10} // for searches of logarithmic cost, and an eviction
				if throughStandby {
					margin = work{120, 12 << 10} // the polls for messages vary
				}
				if large.objects > small.objects*3/2+margin.objects || large.bytes > small.bytes*3/2+margin.bytes {
					t.Error("the cost grows")
				}
			})
		}
	}
}
