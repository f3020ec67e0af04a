package forward

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// maxUnread is the most bytes that a channel keeps for its reader.
	maxUnread = 4 << 20
	// keepUnread is the largest buffer for them that it keeps between messages.
	keepUnread = 4 << 10
)

// Channel is the connection of one link on a [Mux]. A Write returns when its bytes are queued. If
// it fails, the peer never receives the last of them, and the error is [ErrNotSent].
type Channel struct {
	mux *Mux
	id  uint64

	in struct {
		sync.Mutex
		changed  sync.Cond
		bytes    []byte
		read     int   // length of the prefix of bytes that was read
		err      error // follows the bytes
		deadline deadline
		notify   func() // see notifyWhenReadable
	}

	// Guarded by the lock of mux.out.
	writeClosed   bool
	writeDeadline deadline
	closed        bool
}

// Stream returns the stream that carries the channel.
func (c *Channel) Stream() net.Conn { return c.mux.stream }

// receive adds bytes for the reader.
func (c *Channel) receive(b []byte) {
	in := &c.in
	in.Lock()
	defer c.unlockAndWakeReader()
	for len(in.bytes) >= maxUnread && in.err == nil {
		in.changed.Wait()
	}
	if in.err == nil {
		in.bytes = append(in.bytes, b...)
	}
}

// endInput makes the reader see io.EOF after the bytes that have arrived.
func (c *Channel) endInput() {
	c.in.Lock()
	defer c.unlockAndWakeReader()
	if c.in.err == nil {
		c.in.err = io.EOF
	}
}

func (c *Channel) readableLocked() bool {
	return len(c.in.bytes) > 0 || c.in.err != nil || c.in.deadline.passed
}

func (c *Channel) unlockAndWakeReader() {
	var notify func()
	if c.readableLocked() {
		notify, c.in.notify = c.in.notify, nil
		c.in.changed.Broadcast()
	}
	if c.in.Unlock(); notify != nil {
		notify()
	}
}

// notifyWhenReadable calls notify once, as soon as Read would not block. notify must not block.
func (c *Channel) notifyWhenReadable(notify func()) {
	c.in.Lock()
	defer c.unlockAndWakeReader()
	c.in.notify = notify
}

// peek returns the unread bytes, which stay valid until the next Read.
func (c *Channel) peek() []byte {
	c.in.Lock()
	defer c.in.Unlock()
	return c.in.bytes[c.in.read:]
}

// Read implements net.Conn.
func (c *Channel) Read(b []byte) (int, error) {
	in := &c.in
	in.Lock()
	defer in.Unlock()
	for !c.readableLocked() {
		in.changed.Wait()
	}
	switch {
	case len(in.bytes) > 0:
	case in.err != nil:
		return 0, in.err
	default:
		return 0, os.ErrDeadlineExceeded
	}
	n := copy(b, in.bytes[in.read:])
	if in.read += n; in.read == len(in.bytes) {
		if in.bytes, in.read = in.bytes[:0], 0; cap(in.bytes) > keepUnread {
			in.bytes = nil
		}
		in.changed.Broadcast()
	}
	return n, nil
}

// Write implements net.Conn.
func (c *Channel) Write(b []byte) (written int, err error) {
	limit := maxQueued
	if len(b) > maxFrame {
		limit = maxQueuedBulk
	}
	for written < len(b) {
		frame := b[written:min(written+maxFrame, len(b))]
		if !c.queue(frame, limit, true) {
			return written, ErrNotSent
		}
		written += len(frame)
	}
	return written, nil
}

// tryWrite writes all of b without blocking, or nothing. It reports which.
func (c *Channel) tryWrite(b []byte) bool { return len(b) <= maxFrame && c.queue(b, maxQueued, false) }

// queue queues one frame once fewer than limit bytes are queued, and reports whether it did.
func (c *Channel) queue(frame []byte, limit int, wait bool) bool {
	o := &c.mux.out
	o.Lock()
	defer o.Unlock()
	for !o.ended && !c.writeClosed && !c.writeDeadline.passed {
		if len(o.frames) < limit {
			c.mux.queueLocked(c.id, frameData, frame)
			return true
		}
		if !wait {
			break
		}
		o.progress.Wait()
	}
	return false
}

// Flush waits until the stream has taken what was written, or until a write would fail.
func (c *Channel) Flush() {
	o := &c.mux.out
	o.Lock()
	defer o.Unlock()
	for queued := o.queued; o.written < queued && !o.ended && !c.closed && !c.writeDeadline.passed; {
		o.progress.Wait()
	}
}

// CloseWrite makes the peer read io.EOF after what was written. The channel stays readable.
func (c *Channel) CloseWrite() error {
	c.mux.out.Lock()
	defer c.mux.out.Unlock()
	c.closeWriteLocked()
	return nil
}

func (c *Channel) closeWriteLocked() {
	if !c.writeClosed {
		c.writeClosed = true
		c.mux.queueLocked(c.id, frameEnd, nil)
	}
	c.mux.out.progress.Broadcast()
}

// Close implements net.Conn. What was written is still sent, and what arrives later is dropped.
func (c *Channel) Close() error {
	m := c.mux
	m.channels.Lock()
	delete(m.channels.byID, c.id)
	m.channels.Unlock()

	m.out.Lock()
	c.closed = true
	c.closeWriteLocked()
	c.writeDeadline.stop()
	m.out.Unlock()

	c.in.Lock()
	defer c.unlockAndWakeReader()
	c.in.err = net.ErrClosed
	c.in.deadline.stop()
	return nil
}

// SetDeadline implements net.Conn.
func (c *Channel) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn. Bytes that have arrived can be read after the deadline.
func (c *Channel) SetReadDeadline(t time.Time) error {
	c.in.deadline.set(t, c.in.Lock, c.unlockAndWakeReader)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Channel) SetWriteDeadline(t time.Time) error {
	o := &c.mux.out
	c.writeDeadline.set(t, o.Lock, func() {
		o.progress.Broadcast()
		o.Unlock()
	})
	return nil
}

// LocalAddr implements net.Conn.
func (c *Channel) LocalAddr() net.Addr { return c.mux.stream.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *Channel) RemoteAddr() net.Addr { return c.mux.stream.RemoteAddr() }

// deadline is the read or write deadline of a channel. The lock of that direction guards it.
type deadline struct {
	passed bool
	timer  *time.Timer // nil unless the deadline is in the future
}

// set changes the deadline to t; zero means none. unlock must also wake those who wait.
func (d *deadline) set(t time.Time, lock, unlock func()) {
	lock()
	defer unlock()
	d.stop()
	wait := time.Until(t)
	if d.passed = !t.IsZero() && wait <= 0; t.IsZero() || d.passed {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(wait, func() {
		lock()
		defer unlock()
		d.passed = d.passed || d.timer == timer
	})
	d.timer = timer
}

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}
