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

	"repld/wal"
)

// populatedServer has n channels, waiters or scripts that an operation does not touch.
type populatedServer struct {
	*peer // sends the operation
	t     *testing.T
	n     int
	path  string
	state *fakeBackend // of the active
}

func newPopulatedServer(t *testing.T, n int, throughStandby bool) *populatedServer {
	s := &populatedServer{t: t, n: n, state: newFake(t)}
	active, path := startServer(t, Options{Backend: s.state})
	s.state.onApplied(active.Applied)
	if s.path = path; throughStandby {
		own, link := newFake(t), &fakeForwarder{changed: make(chan struct{}), open: linksTo(t, active)}
		makeStandby(own)
		var standby *Server
		standby, s.path = startServer(t, Options{Backend: own, Forward: link, Messages: link, ForwardWait: time.Minute})
		s.state.onApplied(func(frames []*wal.Frame) {
			active.Applied(frames)
			standby.Applied(frames)
		})
	}
	s.peer = dial(t, s.path)
	return s
}

// must sends a command that must not fail.
func (s *populatedServer) must(p *peer, args ...string) string {
	s.t.Helper()
	reply := p.args(args...)
	if reply[0] == '-' {
		s.t.Fatalf("%.60q: %s", args, reply)
	}
	return reply
}

// commandLine splits a command line, and replaces # with i.
func commandLine(line string, i int) []string {
	return strings.Fields(strings.ReplaceAll(line, "#", fmt.Sprint(i)))
}

// repeat returns an operation that sends the command lines, with # replaced by a new number.
func (s *populatedServer) repeat(lines ...string) func() {
	i := 0
	return func() {
		i++
		for _, line := range lines {
			s.must(s.peer, commandLine(line, i)...)
		}
	}
}

// subscribe makes one client subscribe to ten times n names.
func (s *populatedServer) subscribe(command, name string) {
	p, args := dial(s.t, s.path), []string{command}
	for i := range 10 * s.n {
		args = append(args, commandLine(name, i)...)
	}
	p.send(encode(args...))
	for range args[1:] {
		p.reply()
	}
}

// block makes n clients block in a command.
func (s *populatedServer) block(line string) (clients []*peer) {
	for i := range s.n {
		clients = append(clients, dial(s.t, s.path))
		clients[i].send(encode(commandLine(line, i)...))
		s.state.awaitBlocked(i + 1)
	}
	return clients
}

// serveInTurn returns an operation that serves the first of n clients, which then blocks again.
func (s *populatedServer) serveInTurn(waiter, writer string) func() {
	clients, next := s.block(waiter), 0
	return func() {
		s.must(s.peer, strings.Fields(writer)...)
		if reply := clients[next].reply(); reply[0] != '[' {
			s.t.Fatal(reply)
		}
		clients[next].send(encode(commandLine(waiter, next)...))
		s.state.awaitBlocked(s.n)
		next = (next + 1) % s.n
	}
}

// track makes n clients enable tracking and read the key "shared".
func (s *populatedServer) track(options string) {
	for i := range s.n {
		p := dial(s.t, s.path)
		s.must(p, "HELLO", "3")
		s.must(p, commandLine("CLIENT TRACKING ON "+options, i)...)
		s.must(p, "GET", "shared")
	}
}

// loadLibrary loads a library with ten times n functions below the given line, which all run body.
func (s *populatedServer) loadLibrary(top, body string) {
	source := fmt.Sprintf("#!lua name=large\n%s\nfor i = 1, %d do redis.register_function('f' .. i, function() %s end) end", top, 10*s.n, body)
	s.must(s.peer, "FUNCTION", "LOAD", source)
}

func (s *populatedServer) loadLibraries() {
	for i := range s.n {
		s.must(s.peer, "FUNCTION", "LOAD", fmt.Sprintf("#!lua name=l%d\nlocal t = {} redis.register_function('f%[1]d', function() return #t end)", i))
	}
}

// workFamilies populate a server, and return the operation to measure.
var workFamilies = map[string]func(s *populatedServer) func(){
	"channels": func(s *populatedServer) func() {
		s.subscribe("SUBSCRIBE", "user:#")
		return s.repeat("PUBLISH news x", "PUBSUB NUMSUB news", "INFO stats")
	},
	"subscribing": func(s *populatedServer) func() {
		s.subscribe("SUBSCRIBE", "user:#")
		return s.repeat("SUBSCRIBE news", "UNSUBSCRIBE news")
	},
	"shard channels": func(s *populatedServer) func() {
		s.subscribe("SSUBSCRIBE", "user:#")
		return s.repeat("SPUBLISH news x", "PUBSUB SHARDNUMSUB news")
	},
	"patterns": func(s *populatedServer) func() {
		s.subscribe("PSUBSCRIBE", "user:#:*")
		return s.repeat("PUBSUB NUMPAT", "SPUBLISH news x")
	},
	"events with channels": func(s *populatedServer) func() {
		s.subscribe("SUBSCRIBE", "user:#")
		s.repeat("CONFIG SET notify-keyspace-events KEA")()
		return s.repeat("SET k v")
	},
	"list waiters":       func(s *populatedServer) func() { return s.serveInTurn("BLPOP jobs 0", "RPUSH jobs x") },
	"sorted set waiters": func(s *populatedServer) func() { return s.serveInTurn("BZPOPMIN jobs 0", "ZADD jobs 1 x") },
	"waiters that leave": func(s *populatedServer) func() {
		s.block("BLPOP jobs 0")
		return s.repeat("BLPOP jobs 0.002")
	},
	"consumers with events": func(s *populatedServer) func() {
		s.repeat("XGROUP CREATE s g $ MKSTREAM", "CONFIG SET notify-keyspace-events KEA")()
		return s.serveInTurn("XREADGROUP GROUP g worker# BLOCK 0 COUNT 1 NOACK STREAMS s >", "XADD s MAXLEN 1 * f v")
	},
	"stream readers": func(s *populatedServer) func() {
		s.repeat("XGROUP CREATE s g $ MKSTREAM")()
		s.block("XREAD BLOCK 0 STREAMS s $")
		return s.repeat("XGROUP CREATECONSUMER s g c", "XGROUP DELCONSUMER s g c")
	},
	"tracking clients": func(s *populatedServer) func() {
		s.track("")
		s.repeat("HELLO 3", "CLIENT TRACKING ON")()
		return s.repeat("GET shared", "SET k v", "INFO stats")
	},
	"broadcast prefixes": func(s *populatedServer) func() {
		s.track("BCAST PREFIX user:#:")
		return s.repeat("SET k v")
	},
	"scripts": func(s *populatedServer) func() {
		for i := range 3 * s.n {
			s.must(s.peer, "SCRIPT", "LOAD", fmt.Sprint("return ", i))
			s.must(s.peer, "EVAL", fmt.Sprint("return -", i), "0")
		}
		return s.repeat("EVAL return(#) 0")
	},
	"library with constants": func(s *populatedServer) func() {
		s.loadLibrary("local limits = {small = 10, large = {100}}", "return limits.small")
		return s.repeat("FCALL f1 0")
	},
	"library with variables": func(s *populatedServer) func() {
		s.loadLibrary("local calls, seen = 0, {}", "calls = calls + 1 seen[calls] = true return calls")
		return s.repeat("FCALL f1 0")
	},
	"calls of many libraries": func(s *populatedServer) func() {
		s.loadLibraries()
		for i := range s.n {
			s.must(s.peer, commandLine("FCALL f# 0", i)...)
		}
		i := 0
		return func() { i++; s.must(s.peer, commandLine("FCALL f# 0", i%s.n)...) }
	},
	"replacing a library": func(s *populatedServer) func() {
		s.loadLibraries()
		return func() {
			s.must(s.peer, "FUNCTION", "LOAD", "REPLACE", "#!lua name=own\nredis.register_function('own', function() end)")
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
					t.Run(fmt.Sprint(n), func(t *testing.T) { w = leastWork(prepare(newPopulatedServer(t, n, throughStandby))) })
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
