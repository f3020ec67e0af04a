package forward

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
)

// frameKind is the type of a frame on a [Mux].
type frameKind uint8

const (
	frameOpen frameKind = iota + 1
	frameData
	frameEnd
)

const (
	frameHeader = 8 + 1 + 3
	// maxFrame is the most bytes in one frame. A shorter message arrives at once and whole.
	maxFrame = 64 << 10
	// A message of one frame waits while maxQueued bytes are unsent, and each frame of a longer one
	// while maxQueuedBulk are. A large value thus delays the other channels by little.
	maxQueued     = 4 << 20
	maxQueuedBulk = 256 << 10
)

// Mux carries many links over one stream. Everything that its channels write while the stream is
// busy goes out in the next write, so many clients share one system call and one TLS record.
//
// It has no flow control for each channel, because a link has one message in flight and its
// receiver is waiting for it. A channel with [maxUnread] bytes that nobody reads stops all others.
type Mux struct {
	stream net.Conn
	accept func(*Channel) // nil on the standby

	channels struct { // locked before out
		sync.Mutex
		byID   map[uint64]*Channel // nil after the end
		lastID uint64
	}
	out struct {
		sync.Mutex
		frames          []byte
		queued, written uint64    // bytes since the start
		pending         sync.Cond // signaled when frames or ended changes
		progress        sync.Cond // broadcast after each write, and when a channel cannot write
		ended           bool
	}
}

func newMux(stream net.Conn) *Mux {
	m := &Mux{stream: stream}
	m.channels.byID = map[uint64]*Channel{}
	m.out.pending.L, m.out.progress.L = &m.out, &m.out
	return m
}

// NewMux returns the standby's end of a Mux. It ends, and closes stream, when stream fails.
func NewMux(stream net.Conn) *Mux {
	m := newMux(stream)
	go m.writeLoop()
	go func() { _ = m.readLoop() }() // each link reports its own failure
	return m
}

// ServeMux runs the active's end of a Mux. It calls serve on a new goroutine for each channel, and
// closes the channel afterwards. It returns when stream and all these calls have ended.
func ServeMux(stream net.Conn, serve func(*Channel)) error {
	var running sync.WaitGroup
	defer running.Wait()
	m := newMux(stream)
	m.accept = func(c *Channel) {
		running.Go(func() {
			defer c.Close()
			serve(c)
		})
	}
	running.Go(m.writeLoop)
	return m.readLoop()
}

// Open returns a new channel without waiting for the active. It fails once the Mux has ended.
func (m *Mux) Open() (*Channel, error) {
	m.channels.Lock()
	defer m.channels.Unlock()
	m.out.Lock()
	defer m.out.Unlock()
	if m.out.ended {
		return nil, net.ErrClosed
	}
	c := m.addChannelLocked(m.channels.lastID + 1)
	m.queueLocked(c.id, frameOpen, nil)
	return c, nil
}

func (m *Mux) addChannelLocked(id uint64) *Channel {
	c := &Channel{mux: m, id: id}
	c.in.changed.L = &c.in
	m.channels.byID[id], m.channels.lastID = c, id
	return c
}

func (m *Mux) queueLocked(id uint64, kind frameKind, b []byte) {
	o := &m.out
	if o.ended {
		return
	}
	o.frames = binary.BigEndian.AppendUint64(o.frames, id)
	o.frames = binary.BigEndian.AppendUint32(o.frames, uint32(kind)<<24|uint32(len(b)))
	o.frames = append(o.frames, b...)
	o.queued += uint64(frameHeader + len(b))
	o.pending.Signal()
}

// writeLoop writes the queued frames until the Mux ends. A stream that cannot be written fails its
// reader too, but only after the answers that have arrived.
func (m *Mux) writeLoop() {
	o := &m.out
	for frames := []byte(nil); ; {
		o.Lock()
		o.written += uint64(len(frames))
		o.progress.Broadcast()
		for len(o.frames) == 0 && !o.ended {
			o.pending.Wait()
		}
		o.Unlock()
		runtime.Gosched() // the links that can run add their messages first
		if cap(frames) > 2*maxQueuedBulk {
			frames = nil
		}
		o.Lock()
		frames, o.frames = o.frames, frames[:0]
		ended := o.ended
		o.Unlock()
		if ended {
			return
		}
		if _, err := m.stream.Write(frames); err != nil {
			m.stopWriting()
			_ = m.stream.Close()
			return
		}
	}
}

// readLoop gives the frames that arrive to their channels, until the Mux ends.
func (m *Mux) readLoop() error {
	defer m.end()
	r := bufio.NewReaderSize(m.stream, frameHeader+maxFrame)
	for {
		head, err := r.Peek(frameHeader)
		if errors.Is(err, io.EOF) && len(head) == 0 {
			return nil
		} else if err != nil {
			return err
		}
		id, word := binary.BigEndian.Uint64(head), binary.BigEndian.Uint32(head[8:])
		frame, err := r.Peek(frameHeader + int(word&(1<<24-1))) // fails if it exceeds maxFrame
		if err != nil {
			return fmt.Errorf("read a frame of channel %d: %w", id, err)
		}
		if err := m.deliver(id, frameKind(word>>24), frame[frameHeader:]); err != nil {
			return err
		}
		_, _ = r.Discard(len(frame)) // it is buffered
	}
}

func (m *Mux) deliver(id uint64, kind frameKind, b []byte) error {
	m.channels.Lock()
	c, known := m.channels.byID[id], id <= m.channels.lastID
	opens := kind == frameOpen && !known && m.accept != nil
	if opens {
		c = m.addChannelLocked(id)
	}
	m.channels.Unlock()
	switch {
	case opens:
		m.accept(c)
	case !known || kind != frameData && kind != frameEnd:
		return fmt.Errorf("unexpected frame of kind %d for channel %d", kind, id)
	case c == nil: // closed on this side
	case kind == frameData:
		c.receive(b)
	default:
		c.endInput()
	}
	return nil
}

// stopWriting fails all further writes.
func (m *Mux) stopWriting() {
	m.out.Lock()
	defer m.out.Unlock()
	m.out.ended, m.out.frames = true, nil
	m.out.pending.Signal()
	m.out.progress.Broadcast()
}

// end closes the stream. The channels can still read what has arrived.
func (m *Mux) end() {
	m.stopWriting()
	m.channels.Lock()
	open := m.channels.byID
	m.channels.byID = nil
	m.channels.Unlock()
	for _, c := range open {
		c.endInput()
	}
	_ = m.stream.Close()
}
