package outbox

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/bulk"
	"repld/internal/redis/commands"
)

// Queue are the replies that a client has not taken yet. They are kept and sent while its requests are read on, because many clients send a whole pipeline,
// however long it is, before they read the first reply: a server that waited for them would be waited for.
//
// Whoever takes its replies slowly is made to wait before more are made; so only a client that takes nothing and goes on sending has them pile up, as far as the
// output limit. One that neither takes nor sends anything for WriteTimeout is closed.
type Queue struct {
	conn    net.Conn
	limit   int           // MaxOutputBytes
	timeout time.Duration // WriteTimeout
	sent    func(n int)
	late    func(unsent int) // the client was closed
	Heard   atomic.Int64     // when it last sent something, unix ns
	sender  sync.WaitGroup   // a goroutine that lives as long as there are replies
	moved   chan struct{}    // capacity 1: something was sent, or nothing more will be

	mu struct {
		sync.Mutex
		queue   [][]byte
		spare   []byte // the last piece that was sent
		bytes   int    // of all that is not sent
		ahead   int    // so many may be kept before requests have to wait
		sending bool
		failed  bool
		watch   *time.Timer
		since   time.Time // when something was last sent
	}
}

const (
	keptAhead = 16 << 20               // is kept for every client without a second thought
	lull      = 250 * time.Millisecond // without any progress, until twice as much is kept
	OwnPiece  = 64 << 10               // replies from this length on are not copied
)

func New(conn net.Conn, limit int, timeout time.Duration, sent, late func(n int)) *Queue {
	u := &Queue{conn: conn, limit: limit, timeout: timeout, sent: sent, late: late, moved: make(chan struct{}, 1)}
	u.mu.ahead = min(keptAhead, limit)
	return u
}

// None reports whether everything was sent: then the connection may be written to by others.
func (u *Queue) None() bool {
	if u == nil {
		return true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return !u.mu.sending
}

// Add keeps replies and has them sent. With own, b is not used by the caller any more.
func (u *Queue) Add(b []byte, own bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.bytes += len(b)
	last := len(u.mu.queue) - 1
	switch {
	case own:
		u.mu.queue = append(u.mu.queue, b)
	case last >= 0 && len(u.mu.queue[last])+len(b) <= cap(u.mu.queue[last]):
		u.mu.queue[last] = append(u.mu.queue[last], b...)
	default:
		piece := u.mu.spare
		if u.mu.spare = nil; cap(piece) < len(b) {
			piece = make([]byte, 0, max(len(b), 4<<10))
		}
		u.mu.queue = append(u.mu.queue, append(piece[:0], b...))
	}
	if !u.mu.sending && !u.mu.failed {
		u.mu.sending, u.mu.since = true, time.Now()
		if u.mu.watch == nil {
			u.mu.watch = time.AfterFunc(u.timeout, u.overdue)
		} else {
			u.mu.watch.Reset(u.timeout)
		}
		u.sender.Go(u.send)
	}
}

// maxBehind is how many bytes wait at most for a client that listens to channels: publishers do not wait for it.
const maxBehind = 32 << 20

// Push adds a message that the client has not asked for just now. A client that is too far behind is closed.
func (u *Queue) Push(b []byte) {
	u.mu.Lock()
	behind := u.mu.bytes+len(b) > min(maxBehind, u.limit) && !u.mu.failed
	if behind {
		u.mu.failed = true
		u.late(u.mu.bytes)
	}
	u.mu.Unlock()
	if behind {
		_ = u.conn.Close() // wakes whoever reads
		return
	}
	u.Add(b, false)
}

// send sends what is kept until nothing is left or the connection breaks.
func (u *Queue) send() {
	for {
		u.mu.Lock()
		if len(u.mu.queue) == 0 || u.mu.failed {
			u.mu.sending = false
			u.mu.watch.Stop()
			u.mu.Unlock()
			u.signal()
			return
		}
		b := u.mu.queue[0]
		u.mu.queue[0] = nil // it may be large, and is sent soon
		u.mu.queue = u.mu.queue[1:]
		u.mu.Unlock()
		end := bulk.Begin(len(b))
		for rest := b; len(rest) > 0; {
			n, err := u.conn.Write(rest[:min(len(rest), commands.PieceBytes)]) // in pieces, so that progress is seen
			rest = rest[n:]
			u.progress(n, err)
			if err != nil {
				break
			}
		}
		end()
		u.mu.Lock()
		if cap(b) <= OwnPiece {
			u.mu.spare = b
		}
		u.mu.Unlock()
	}
}

func (u *Queue) progress(n int, err error) {
	u.sent(n)
	u.mu.Lock()
	u.mu.bytes -= n
	u.mu.since = time.Now()
	u.mu.ahead = min(keptAhead, u.limit)
	u.mu.failed = u.mu.failed || err != nil
	u.mu.Unlock()
	if err != nil {
		_ = u.conn.Close() // wakes whoever reads
	}
	u.signal()
}

func (u *Queue) signal() {
	select {
	case u.moved <- struct{}{}:
	default:
	}
}

// overdue closes the connection of a client that neither takes nor sends anything.
func (u *Queue) overdue() {
	if u.isOverdue() {
		_ = u.conn.Close()
	}
}

func (u *Queue) isOverdue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.mu.sending || u.mu.failed {
		return false
	}
	since := u.mu.since
	if heard := time.Unix(0, u.Heard.Load()); heard.After(since) {
		since = heard
	}
	if left := u.timeout - time.Since(since); left > 0 {
		u.mu.watch.Reset(left)
		return false
	}
	u.mu.failed = true
	u.late(u.mu.bytes)
	return true
}

// Pace waits until more replies may be made, but not beyond until, unless that is zero; false if the connection is broken.
func (u *Queue) Pace(until time.Time) bool {
	for {
		u.mu.Lock()
		ready, failed := u.mu.bytes <= u.mu.ahead, u.mu.failed
		u.mu.Unlock()
		if ready || failed || !until.IsZero() && time.Now().After(until) {
			return !failed
		}
		quiet := time.NewTimer(lull)
		select {
		case <-u.moved:
		case <-quiet.C:
			u.mu.Lock()
			u.mu.ahead = min(2*u.mu.ahead, u.limit)
			u.mu.Unlock()
		}
		quiet.Stop()
	}
}

// Drain waits until everything is sent or the connection is broken.
func (u *Queue) Drain() {
	if u != nil {
		u.sender.Wait()
	}
}
