package info

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"repld/internal/redis/backend"
	"repld/internal/redis/outbox"
)

// Usage is what a session holds at a point at which it waits. Sizes are in bytes.
type Usage struct {
	Input, InputCap   int // the incomplete request, and the buffer for requests
	Args              int // of the commands in progress
	Queued            int // of the commands that wait for EXEC
	Output, OutputCap int // replies that the session holds back, and the buffer for replies
	Replies           int // in that buffer, whether held back or about to be sent
	Watcher           *backend.Watcher
	ReadOnly          bool // the client has sent READONLY
}

// Wait describes a command that is blocked on keys.
type Wait struct {
	Keys       []string // see [backend.Waiter.Keys]
	HasTimeout bool
	NeedsKey   bool // deleting a key also ends the wait
}

// gauge is written by one goroutine at a time and read by any. It rarely changes, and a load is
// much cheaper than a store.
type gauge struct{ v atomic.Int64 }

func (g *gauge) get() int64 { return g.v.Load() }

func (g *gauge) set(n int) {
	if g.v.Load() != int64(n) {
		g.v.Store(int64(n))
	}
}

// publishedUsage is the latest Usage of a client, for other sessions.
type publishedUsage struct {
	input, inputCap, args, queued, output, outputCap, outputPeak gauge

	watcher  atomic.Pointer[backend.Watcher]
	readOnly atomic.Bool
	queue    atomic.Pointer[outbox.Queue]
	wait     struct {
		sync.Mutex
		Wait
	}
}

// RecordUsage publishes u.
func (c *Client) RecordUsage(u *Usage) {
	p := &c.usage
	p.input.set(u.Input)
	p.inputCap.set(u.InputCap)
	p.args.set(u.Args)
	p.queued.set(u.Queued)
	p.output.set(u.Output)
	p.outputCap.set(u.OutputCap)
	p.outputPeak.set(max(u.Replies, min(int(p.outputPeak.get()), u.OutputCap)))
	if p.watcher.Load() != u.Watcher {
		p.watcher.Store(u.Watcher)
	}
	if p.readOnly.Load() != u.ReadOnly {
		p.readOnly.Store(u.ReadOnly)
	}
}

// SetWait records what the session's command is blocked on, or the zero value when it no longer is.
func (c *Client) SetWait(w Wait) {
	c.usage.wait.Lock()
	defer c.usage.wait.Unlock()
	c.usage.wait.Wait = w
}

// SetOutputQueue records the queue of the replies that the client has not read.
func (c *Client) SetOutputQueue(q *outbox.Queue) { c.usage.queue.Store(q) }

// OutputQueue returns the value of [Client.SetOutputQueue], or nil.
func (c *Client) OutputQueue() *outbox.Queue { return c.usage.queue.Load() }

// SetSocket records the file descriptor of conn, if it has one. Call it before the session is
// registered.
func (c *Client) SetSocket(conn net.Conn) {
	if secure, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = secure.NetConn()
	}
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { c.fd = int(fd) }) // fails only if already closed
		}
	}
}

func (p *publishedUsage) currentWait() Wait {
	p.wait.Lock()
	defer p.wait.Unlock()
	return p.wait.Wait
}

func (p *publishedUsage) watchedKeys() int {
	if w := p.watcher.Load(); w != nil {
		return w.Keys()
	}
	return 0
}

func (p *publishedUsage) watchFailed() bool {
	w := p.watcher.Load()
	return w != nil && w.Dirty()
}

// memory returns the bytes of all buffers, given those in the output queue.
func (p *publishedUsage) memory(unsent int) int64 {
	return p.inputCap.get() + p.queued.get() + p.outputCap.get() + int64(unsent)
}

// clientSums holds what INFO reports about all clients together.
type clientSums struct {
	connected, blocked, withTimeout, subscribed, watching int
	blockingKeys, neededKeys                              int   // different keys; see Wait
	maxInput, maxOutput                                   int64 // bytes of one client
	memory, replicaMemory                                 int64
}

func sumClients(clients []*Client) (s clientSums) {
	needed := map[string]bool{}
	for _, c := range clients {
		_, unsent := c.usage.queue.Load().Unsent()
		s.maxInput, s.maxOutput = max(s.maxInput, c.usage.inputCap.get()), max(s.maxOutput, int64(unsent))
		if c.Replica.Load() {
			s.replicaMemory += c.usage.memory(unsent)
			continue
		}
		s.memory += c.usage.memory(unsent)
		s.connected++
		s.blocked += oneIf(c.Blocked())
		s.subscribed += oneIf(c.Subscribed())
		s.watching += oneIf(c.usage.watchedKeys() > 0)
		w := c.usage.currentWait()
		s.withTimeout += oneIf(w.HasTimeout)
		for _, key := range w.Keys {
			needed[key] = needed[key] || w.NeedsKey
		}
	}
	s.blockingKeys = len(needed)
	for _, is := range needed {
		s.neededKeys += oneIf(is)
	}
	return s
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
