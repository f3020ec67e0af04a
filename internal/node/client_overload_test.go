//go:build integration

package node

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/base/unixsocket"
)

// TestOverload has many clients write continuously while the standby accepts nothing. QueueBytes
// bounds the pending writes regardless of the load. Clients are throttled or get a descriptive
// error, no acknowledged write is lost, and writes resume when the standby returns (R1, R12, R13).
// The test must not run in parallel with others, whose memory would count.
func TestOverload(t *testing.T) {
	realClocks(t)
	for _, x := range []struct {
		name  string
		limit time.Duration
	}{
		{"slowed", time.Minute},
		{"refused", 200 * time.Millisecond},
	} {
		t.Run(x.name, func(t *testing.T) { runOverload(t, x.limit) })
	}
}

const (
	overloadClients = 64
	overloadWrites  = 400 // per client
	overloadValue   = 1 << 10
	overloadQueue   = 32 << 10 // less than a first read of each client
)

func runOverload(t *testing.T, limit time.Duration) {
	f := newLAN()
	c := newCluster(t, 1, func(name string, o *Options) {
		o.Limits.QueueBytes, o.Limits.CommitTimeout = overloadQueue, limit
		o.Listen, o.Dial = f.listen(name), f.dialer(name)
	}, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	clients := pushClients(t, a)
	before := liveHeap()
	end := f.stall()
	defer end()
	for _, p := range clients {
		p.wg.Go(p.send)
	}
	held := func() int64 {
		return a.group.Seq.UnappliedBytes()
	}
	until(t, func() error {
		if held() <= overloadQueue || a.group.Seq.Ready() {
			return fmt.Errorf("%d bytes are in flight: not full", held())
		}
		return nil
	})
	refused := limit < waitTimeout
	if refused {
		readAll(clients)
		until(t, func() error {
			for _, code := range []string{"NOREPLICAS", "UNKNOWN"} {
				if !clients.seen(code) {
					return fmt.Errorf("nobody was answered %s", code)
				}
			}
			return nil
		})
	} else {
		clients.settle(t)
	}
	// One more batch is admitted while the queue has capacity. A batch is at most one read.
	const batch = 64 << 10
	if n := held(); n > overloadQueue+batch+4<<10 {
		t.Errorf("%d bytes of writes are in flight, the limit is %d", n, overloadQueue)
	}
	const offered = overloadClients * overloadWrites * overloadValue
	if !refused {
		if n := clients.written(); n > offered/2 {
			t.Errorf("%d of %d bytes were taken from clients though nothing can be committed", n, offered)
		}
	}
	if grown := liveHeap() - before; grown > offered/2 {
		t.Errorf("%d MiB more memory in use with %d MiB offered", grown>>20, offered>>20)
	}
	end()
	if !refused {
		readAll(clients)
	}
	for i, p := range clients {
		p.wg.Wait()
		if p.err != nil {
			t.Fatalf("client %d: %v", i, p.err)
		}
		if !refused && p.accepted != overloadWrites {
			t.Errorf("client %d: %d of %d writes were accepted, errors %v", i, p.accepted, overloadWrites, p.codes)
		}
		for code := range p.codes {
			if code != "NOREPLICAS" && code != "UNKNOWN" {
				t.Errorf("client %d was answered %s", i, code)
			}
		}
	}
	until(t, func() error { return a.set("after", "1") })
	for i, p := range clients {
		if got, _ := strconv.Atoi(strings.TrimRight(a.get(fmt.Sprintf("key%02d", i)), ".")); p.last > 0 && got < p.last {
			t.Errorf("client %d: write %d was acknowledged, %d is there", i, p.last, got)
		}
	}
}

func liveHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// pusher is a client that writes without waiting for replies, and reads them on demand.
type pusher struct {
	conn net.Conn
	key  string
	sent atomic.Int64
	wg   sync.WaitGroup

	// The reader's state.
	mu       sync.Mutex
	codes    map[string]int
	accepted int
	last     int // the newest accepted write, from 1
	err      error
}

type pushers []*pusher

func pushClients(t *testing.T, a *testNode) pushers {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := unixsocket.Listen(socket, 0o600)
	requireNoError(t, err)
	go func() { _ = a.server.Serve(l, false) }() // until the node stops
	var out pushers
	for i := range overloadClients {
		conn, err := net.Dial("unix", socket)
		requireNoError(t, err)
		p := &pusher{conn: conn, key: fmt.Sprintf("key%02d", i), codes: map[string]int{}}
		out = append(out, p)
		t.Cleanup(func() { _ = conn.Close(); p.wg.Wait() })
	}
	return out
}

func (p *pusher) send() {
	for i := 1; i <= overloadWrites; i++ {
		value := strconv.Itoa(i)
		value += strings.Repeat(".", overloadValue-len(value))
		n, err := fmt.Fprintf(p.conn, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(p.key), p.key, len(value), value)
		p.sent.Add(int64(n))
		if err != nil {
			return // the reader reports the error
		}
	}
}

func readAll(all pushers) {
	for _, p := range all {
		p.wg.Go(p.read)
	}
}

func (p *pusher) read() {
	in := bufio.NewReader(p.conn)
	for i := 1; i <= overloadWrites; i++ {
		line, err := in.ReadString('\n')
		p.mu.Lock()
		refused := p.codes["NOREPLICAS"] > 0
		switch {
		case err != nil && refused:
			p.mu.Unlock()
			return // after a rejection the connection closes instead of writing more (R17)
		case err != nil:
			p.err = fmt.Errorf("answer %d: %w", i, err)
		case line == "+OK\r\n" && refused:
			p.err = fmt.Errorf("answer %d: written behind a refusal", i)
		case line == "+OK\r\n":
			p.accepted++
			p.last = i
		case line[0] == '-':
			code, _, _ := strings.Cut(line[1:], " ")
			p.codes[code]++
		default:
			p.err = fmt.Errorf("answer %d: %q", i, line)
		}
		stop := p.err != nil
		p.mu.Unlock()
		if stop {
			return
		}
	}
}

func (all pushers) written() (n int64) {
	for _, p := range all {
		n += p.sent.Load()
	}
	return n
}

// settle waits until the clients cannot write any more.
func (all pushers) settle(t *testing.T) {
	last, same := int64(-1), 0
	until(t, func() error {
		if n := all.written(); n != last {
			last, same = n, 0
		} else {
			same++
		}
		if same < 20 {
			return errors.New("clients still write")
		}
		return nil
	})
}

func (all pushers) seen(code string) bool {
	for _, p := range all {
		p.mu.Lock()
		n := p.codes[code]
		p.mu.Unlock()
		if n > 0 {
			return true
		}
	}
	return false
}
