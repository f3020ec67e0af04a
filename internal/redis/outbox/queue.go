package outbox

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/chunkpool"
	"repld/internal/base/largevalue"
	"repld/internal/base/membudget"
	"repld/internal/base/sockio"
	"repld/internal/redis/commands"
)

// Queue buffers the replies that a client has not read yet, and sends them while the server keeps
// reading requests. Many clients send a whole pipeline of any length before they read the first
// reply, so a server that blocked on writing would deadlock with them.
//
// A client that reads slowly gets backpressure. Replies accumulate, up to the output limit, only
// for a client that keeps sending and reads nothing. A client that neither reads nor sends for
// WriteTimeout is disconnected. While the memory budget is under pressure, backpressure begins with
// the first unsent chunk, and [membudget.Account.MayRunAhead] decides when it ends.
type Queue struct {
	conn       Conn
	flusher    *Flusher // may be nil
	account    *membudget.Account
	limit      int           // MaxOutputBytes
	timeout    time.Duration // WriteTimeout
	onSent     func(n int)
	onDrop     func(unsent int) // called when a slow client is disconnected
	LastInput  atomic.Int64     // when the client last sent data, unix ns
	sender     sync.WaitGroup   // counts 1 while the flusher or a goroutine sends the queue
	progressed chan struct{}    // capacity 1: something was sent, or nothing more will be

	mu struct {
		sync.Mutex
		queue   []chunk
		memory  int              // capacity of the chunks, including the one being sent
		charge  membudget.Charge // for that memory
		quiet   bool             // the client has read nothing for quietInterval
		bytes   int              // total unsent bytes
		ahead   int              // unsent bytes above which requests must wait
		sending bool
		waits   bool // sendLoop is the sender, so since counts
		failed  bool
		watch   *time.Timer
		since   time.Time     // when the client was last seen to read
		socket  sockio.Queues // at the last check
	}
}

// Conn is the connection of a [Queue].
type Conn interface {
	io.WriteCloser
	// TryWrite writes a prefix of b without blocking, and returns its length. If that is not all,
	// the next write begins with the rest, and reports any error. Only a [Flusher] calls it.
	TryWrite(b []byte) int
	// Queues returns what the kernel holds for the connection.
	Queues() sockio.Queues
}

// chunk is a buffer whose bytes from an offset on are to be sent.
type chunk struct {
	buf  []byte
	from int
}

const (
	minChunk = 4 << 10
	// Bytes that any client may leave unread without backpressure.
	initialBufferLimit = 16 << 20
	// The buffer limit doubles after this long without progress.
	quietInterval   = 250 * time.Millisecond
	NoCopyThreshold = 64 << 10 // replies of at least this length are not copied
	// checksPerTimeout is how often the socket is observed before a client is disconnected.
	checksPerTimeout = 4
)

// New returns an empty queue that charges its memory to account. That and flusher may be nil.
func New(
	conn Conn, flusher *Flusher, account *membudget.Account,
	limit int, timeout time.Duration, sent, late func(n int),
) *Queue {
	u := &Queue{conn: conn, limit: limit, timeout: timeout, onSent: sent, onDrop: late, progressed: make(chan struct{}, 1)}
	u.flusher = flusher
	u.account = account
	u.mu.charge = account.NewCharge(membudget.Output)
	u.mu.ahead = min(initialBufferLimit, limit)
	return u
}

// Empty reports whether everything has been sent, so that the caller may write to the connection
// directly. u may be nil.
func (u *Queue) Empty() bool {
	if u == nil {
		return true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return !u.mu.sending
}

// Unsent returns the number of chunks, including the one being sent, and of bytes that wait for the
// client. u may be nil.
func (u *Queue) Unsent() (chunks, bytes int) {
	if u == nil {
		return 0, 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.bytes == 0 {
		return 0, 0
	}
	return len(u.mu.queue) + 1, u.mu.bytes
}

// Add queues a copy of b for sending.
func (u *Queue) Add(b []byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.failed {
		return
	}
	u.mu.bytes += len(b)
	if n := len(u.mu.queue); n > 0 {
		if last := &u.mu.queue[n-1]; len(last.buf)+len(b) <= cap(last.buf) {
			last.buf = append(last.buf, b...)
			return
		}
	}
	u.appendLocked(chunk{buf: append(chunkpool.Get(max(len(b), minChunk)), b...)})
}

// Adopt queues buf[from:] for sending. It takes ownership of buf, and takes over its charge.
func (u *Queue) Adopt(buf []byte, from int, charge *membudget.Charge) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.bytes += len(buf) - from
	u.mu.charge.TakeOver(charge)
	u.appendLocked(chunk{buf, from})
}

func (u *Queue) chargeLocked(n int) {
	u.mu.memory += n
	u.mu.charge.Set(u.mu.memory)
}

func (u *Queue) appendLocked(c chunk) {
	u.mu.queue = append(u.mu.queue, c)
	if u.mu.quiet {
		u.account.SetAhead(true)
	}
	u.chargeLocked(cap(c.buf))
	if u.mu.sending || u.mu.failed {
		return
	}
	u.mu.sending = true
	u.sender.Add(1)
	if u.flusher != nil && cap(c.buf) <= maxFlushed {
		u.flusher.add(u)
	} else {
		u.startSendLoopLocked()
	}
}

// startSendLoopLocked leaves the queue to a goroutine that may wait for the client.
func (u *Queue) startSendLoopLocked() {
	u.mu.waits, u.mu.since = true, time.Now()
	if u.mu.watch == nil {
		u.mu.watch = time.AfterFunc(u.timeout/checksPerTimeout, u.closeIfOverdue)
	} else {
		u.mu.watch.Reset(u.timeout / checksPerTimeout)
	}
	go u.sendLoop()
}

// endIfDoneLocked ends the sending if nothing more can be sent, and reports whether it has.
func (u *Queue) endIfDoneLocked() bool {
	if len(u.mu.queue) > 0 && !u.mu.failed {
		return false
	}
	u.mu.sending, u.mu.waits = false, false
	u.mu.queue = nil
	u.account.SetAhead(false)
	u.chargeLocked(-u.mu.memory)
	u.signal()
	u.sender.Done()
	return true
}

// takeLocked removes the first chunk. [Queue.Add] therefore cannot extend it while it is sent.
func (u *Queue) takeLocked() chunk {
	c := u.mu.queue[0]
	u.mu.queue[0] = chunk{} // do not keep a possibly large chunk alive
	u.mu.queue = u.mu.queue[1:]
	return c
}

// flush sends what the socket takes of the first chunk at once, and leaves the rest of the queue to
// sendLoop.
func (u *Queue) flush() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.endIfDoneLocked() {
		return
	}
	c := u.takeLocked()
	u.mu.Unlock() // a publisher must not wait for a system call
	n := u.conn.TryWrite(c.buf[c.from:])
	u.onSent(n)
	u.mu.Lock()
	u.mu.bytes -= n
	if n > 0 {
		u.recordReadLocked()
	}
	if c.from += n; c.from < len(c.buf) {
		u.mu.queue = slices.Insert(u.mu.queue, 0, c)
	} else {
		chunkpool.Put(c.buf)
		u.chargeLocked(-cap(c.buf))
	}
	if !u.endIfDoneLocked() {
		u.signal()
		u.startSendLoopLocked()
	}
}

// maxPushBacklog is the maximum number of unsent bytes for a subscriber. Publishers do not wait for
// subscribers.
const maxPushBacklog = 32 << 20

// Push queues an unsolicited message. It disconnects a client that is too far behind.
func (u *Queue) Push(b []byte) {
	u.mu.Lock()
	u.mu.failed = u.mu.failed || u.account.Evicted() // it is about to be closed
	behind := u.mu.bytes+len(b) > min(maxPushBacklog, u.limit) && !u.mu.failed
	if behind {
		u.mu.failed = true
		u.onDrop(u.mu.bytes)
	}
	u.mu.Unlock()
	if behind {
		_ = u.conn.Close() // wakes the reader
		return
	}
	u.Add(b)
}

// sendLoop writes queued chunks until the queue is empty or the connection fails.
func (u *Queue) sendLoop() {
	for {
		u.mu.Lock()
		if u.endIfDoneLocked() {
			u.mu.watch.Stop()
			u.mu.Unlock()
			return
		}
		c := u.takeLocked()
		u.mu.Unlock()
		b := c.buf[c.from:]
		end := largevalue.BeginProcessing(len(b))
		for rest := b; len(rest) > 0; {
			// Write in chunks so that progress is visible.
			n, err := u.conn.Write(rest[:min(len(rest), commands.ChunkBytes)])
			rest = rest[n:]
			u.recordSent(n, err)
			if err != nil {
				break
			}
		}
		end()
		chunkpool.Put(c.buf)
		u.mu.Lock()
		u.chargeLocked(-cap(c.buf))
		u.mu.Unlock()
	}
}

func (u *Queue) recordSent(n int, err error) {
	u.onSent(n)
	u.mu.Lock()
	u.mu.bytes -= n
	u.recordReadLocked()
	u.mu.failed = u.mu.failed || err != nil
	u.mu.Unlock()
	if err != nil {
		_ = u.conn.Close() // wakes the reader
	}
	u.signal()
}

func (u *Queue) recordReadLocked() {
	u.mu.since = time.Now()
	u.mu.quiet = false
	u.mu.ahead = min(initialBufferLimit, u.limit)
}

// observeSocketLocked reports whether the socket has drained since the last call.
func (u *Queue) observeSocketLocked() bool {
	before := u.mu.socket
	u.mu.socket = u.conn.Queues()
	read := u.mu.socket.DrainedSince(before)
	if read {
		u.recordReadLocked()
	}
	return read
}

func (u *Queue) signal() {
	select {
	case u.progressed <- struct{}{}:
	default:
	}
}

// closeIfOverdue disconnects a client that has neither read nor sent anything within the timeout.
func (u *Queue) closeIfOverdue() {
	if u.isOverdue() {
		_ = u.conn.Close()
	}
}

func (u *Queue) isOverdue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.mu.waits || u.mu.failed {
		return false
	}
	u.observeSocketLocked()
	since := u.mu.since
	if heard := time.Unix(0, u.LastInput.Load()); heard.After(since) {
		since = heard
	}
	if left := u.timeout - time.Since(since); left > 0 {
		u.mu.watch.Reset(min(left, u.timeout/checksPerTimeout))
		return false
	}
	u.mu.failed = true
	u.onDrop(u.mu.bytes)
	return true
}

// WaitForCapacity waits until more replies may be queued, or until the given time if it is not
// zero. It returns false if the connection is broken.
func (u *Queue) WaitForCapacity(until time.Time) bool {
	for {
		u.mu.Lock()
		ready, failed := u.hasCapacityLocked(), u.mu.failed
		u.mu.Unlock()
		if ready || failed || !until.IsZero() && time.Now().After(until) {
			return !failed
		}
		quiet := time.NewTimer(quietInterval)
		select {
		case <-u.progressed:
		case <-quiet.C:
			u.mu.Lock()
			if !u.observeSocketLocked() {
				u.mu.ahead = min(2*u.mu.ahead, u.limit)
				u.mu.quiet = true
			}
			u.mu.Unlock()
		}
		quiet.Stop()
	}
}

func (u *Queue) hasCapacityLocked() bool {
	switch {
	case u.mu.bytes > u.mu.ahead:
		return false
	case u.mu.bytes <= minChunk || !u.account.Budget().Pressed():
		return true
	}
	return u.mu.quiet && u.account.MayRunAhead()
}

// WaitUntilSent is like [Queue.Drain], but other goroutines may push meanwhile. It returns false if
// the connection is broken.
func (u *Queue) WaitUntilSent() bool {
	for {
		u.mu.Lock()
		sending, failed := u.mu.sending, u.mu.failed
		u.mu.Unlock()
		if !sending || failed {
			return !failed
		}
		<-u.progressed
	}
}

// Drain waits until everything is sent or the connection is broken.
func (u *Queue) Drain() {
	if u != nil {
		u.sender.Wait()
	}
}
