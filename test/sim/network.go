package sim

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"repld/test/support/memnet"
)

// network connects the nodes with latencies that it draws from the seed.
type network struct {
	*memnet.Network
	delay, jitter time.Duration

	mu    sync.Mutex
	rng   *rand.Rand
	noisy map[string]int // how many faults make this node's links noisy

	detours map[string]time.Duration // in each direction; a link has the longer one of its ends
}

func newNetwork(c Config) *network {
	n := &network{rng: rand.New(rand.NewPCG(c.Seed, 0x0e7)), delay: c.Delay, jitter: c.Jitter, noisy: map[string]int{}}
	n.detours = map[string]time.Duration{}
	n.Network = memnet.NewNetwork(memnet.Options{Latency: n.latency, Kind: socketKind})
	return n
}

// latency returns how long a chunk takes from one node to another.
func (n *network) latency(from, to string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.delay + max(n.detours[from], n.detours[to])
	if n.jitter > 0 {
		d += time.Duration(n.rng.Int64N(int64(n.jitter)))
	}
	if n.noisy[from]+n.noisy[to] > 0 {
		d += time.Duration(n.rng.IntN(20)) * time.Millisecond
		if n.rng.IntN(8) == 0 { // lost and retransmitted
			d += 200 * time.Millisecond << n.rng.IntN(3)
		}
	}
	return d
}

// noise turns random delays on a node's links on or off.
func (n *network) noise(node string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if on {
		n.noisy[node]++
	} else {
		n.noisy[node]--
	}
}

// setDetour adds to the latency of one node's links.
func (n *network) setDetour(node string, detour time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.detours[node] = max(detour, 0)
}

// dialFrom implements node.Options.Dial.
func dialFrom(e *memnet.Endpoint) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		host, _, _ := strings.Cut(addr, ":") // a host has one port
		return e.Dial(ctx, host)
	}
}

// socketKind lets clients appear to use the Unix socket, so that a standby may forward their
// commands.
func socketKind(name string) string {
	if name == clients {
		return "unix"
	}
	return "sim"
}
