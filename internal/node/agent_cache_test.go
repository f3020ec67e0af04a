package node

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// cachingClient keeps each value that it reads until that is invalidated.
type cachingClient struct {
	*client
	before string // precedes each read
	cache  map[string]string
}

func newCachingClient(c *client, options, before string) *cachingClient {
	c.send("HELLO 3\r\nCLIENT TRACKING ON" + options + "\r\nPING")
	requireNoError(c.t, c.skipTo("+PONG", waitTimeout))
	return &cachingClient{client: c, before: before, cache: map[string]string{}}
}

func (c *cachingClient) line() string {
	line, err := c.r.ReadString('\n')
	requireNoError(c.t, err)
	return strings.TrimSpace(line)
}

// do sends a command, and returns its reply after it has applied the invalidations before that.
func (c *cachingClient) do(command string) string {
	c.send(command)
	for {
		switch line := c.line(); {
		case line == "+OK":
		case line[0] == '$':
			return c.line()
		case line[0] == '>':
			c.invalidate()
		default:
			return line
		}
	}
}

func (c *cachingClient) invalidate() {
	c.line()
	c.line() // the word invalidate
	keys := 0
	if _, err := fmt.Sscanf(c.line(), "*%d", &keys); err != nil {
		clear(c.cache)
	}
	for range keys {
		c.line()
		delete(c.cache, c.line())
	}
}

// read fills the cache with key, unless it has that.
func (c *cachingClient) read(key string) {
	if c.do("PING"); c.cache[key] == "" {
		c.cache[key] = c.do(c.before + "GET " + key)
	}
}

// R25: over slow links and any fault of the active, no cache behind an agent keeps a value that has
// changed, and no client loses its connection. Each key changes once in a round, because a further
// change would hide a lost invalidation.
func TestAgentCacheModel(t *testing.T) {
	const keys = 20
	faults := slices.Sorted(maps.Keys(agentFaults))
	for run := range testenv.Size(1, 10) {
		bubble.Run(t, fmt.Sprint(run), func(t *testing.T) {
			s := newAgentSite(t)
			s.startSettled()
			one, other := s.startAgent("pw", "a", "b", "c"), s.startAgent("pw", "a", "b", "c")
			writer := other.client(other.socket)
			clients := []*cachingClient{
				newCachingClient(one.client(one.socket), "", ""),
				newCachingClient(one.client(one.socket), " OPTIN", "CLIENT CACHING YES\r\n"),
				newCachingClient(one.client(one.socket), " BCAST PREFIX k", ""),
			}
			s.slow.Store(true)
			random := rand.New(rand.NewPCG(seed.Seed(t), uint64(run)))
			for round, fault := range faults {
				var readers, writing sync.WaitGroup
				var done atomic.Bool
				var latest atomic.Int64
				for _, c := range clients {
					readers.Go(func() {
						for ; !done.Load(); time.Sleep(2 * time.Millisecond) {
							// So that a read races the write.
							delete(c.cache, fmt.Sprint("k", latest.Load()))
							c.read(fmt.Sprint("k", latest.Load()))
							c.read(fmt.Sprint("k", rand.N(keys)))
						}
					})
				}
				writing.Go(func() {
					for i := range int64(keys) {
						latest.Store(i)
						writer.ask(fmt.Sprint("INCR k", i), fmt.Sprint(":", round+1))
					}
				})
				time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
				active := s.waitElected(0)
				end := agentFaults[fault](s, active, active)
				writing.Wait()
				done.Store(true)
				readers.Wait()
				time.Sleep(time.Second)
				for i, c := range clients {
					for key := range keys {
						c.read(fmt.Sprint("k", key))
						if got := c.cache[fmt.Sprint("k", key)]; got != fmt.Sprint(round+1) {
							t.Fatalf("after %q, client %d has k%d = %s, want %d", fault, i, key, got, round+1)
						}
					}
				}
				end()
				time.Sleep(3 * time.Second)
				s.waitSettled(s.waitElected(0))
			}
		})
	}
}
