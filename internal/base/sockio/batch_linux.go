//go:build !portable

package sockio

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"repld/internal/base/aio"
)

// MaxBatch is how many calls a Batch holds.
const MaxBatch = 128

// Batch performs Recv and Send on many sockets with one system call. On non-blocking sockets,
// io_submit(2) completes all requests before it returns.
//
// It also saves context switches. Each read or write wakes the other end, which the kernel often
// runs immediately on the same processor, so a process with 64 clients would alternate with the
// server for every reply. After a batch, it finds all replies at once.
type Batch struct {
	ctx      *aio.Context // nil if AIO is unavailable; calls are then made one by one
	calls    []queuedCall
	requests []*aio.Request
	events   [MaxBatch]aio.Event
}

type queuedCall struct {
	fd   uintptr
	buf  []byte
	send bool
	n    int
	err  error
}

// NewBatch returns an empty Batch. A Batch is not safe for concurrent use.
func NewBatch() *Batch {
	b := &Batch{calls: make([]queuedCall, 0, MaxBatch), requests: make([]*aio.Request, MaxBatch)}
	for i := range b.requests {
		b.requests[i] = new(aio.Request)
	}
	b.ctx, _ = aio.Setup(MaxBatch)
	return b
}

// Close releases the Batch's kernel resources.
func (b *Batch) Close() {
	if b.ctx != nil {
		b.ctx.Close()
		b.ctx = nil
	}
}

// Recv queues a call to the function [Recv]. The descriptor must stay open until Do returns.
func (b *Batch) Recv(fd uintptr, buf []byte) { b.calls = append(b.calls, queuedCall{fd: fd, buf: buf}) }

// Send queues a call to the function [Send].
func (b *Batch) Send(fd uintptr, buf []byte) {
	b.calls = append(b.calls, queuedCall{fd: fd, buf: buf[:min(len(buf), maxSend)], send: true})
}

// Do performs the queued calls, reports each result with the call's index, and empties the Batch.
func (b *Batch) Do(onResult func(i, n int, err error)) {
	done := 0
	if b.ctx != nil && len(b.calls) > 1 {
		done = b.submit()
	}
	for i := range b.calls {
		c := &b.calls[i]
		switch {
		case i < done && c.err != unix.EINTR:
		case c.send:
			c.n, c.err = Send(c.fd, c.buf)
		default:
			c.n, c.err = Recv(c.fd, c.buf)
		}
		onResult(i, c.n, c.err)
	}
	clear(b.calls)
	b.calls = b.calls[:0]
}

// submit performs the calls with one system call, and returns how many the kernel accepted.
func (b *Batch) submit() int {
	for i, c := range b.calls {
		*b.requests[i] = aio.Request{Data: uint64(i), Opcode: aio.Pread, FD: uint32(c.fd), Buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(c.buf)))), Bytes: uint64(len(c.buf))}
		if c.send {
			b.requests[i].Opcode = aio.Pwrite
		}
	}
	made, err := b.ctx.Submit(unix.RawSyscall, b.requests[:len(b.calls)])
	if err != nil {
		return 0
	}
	for ended := 0; ended < made; {
		n, err := b.ctx.Events(b.events[:made-ended], false)
		if n == 0 && err == nil { // a Linux emulation may complete them later
			n, err = b.ctx.Events(b.events[:made-ended], true)
		}
		if err != nil {
			panic("aio: " + err.Error()) // the kernel may still use our memory
		}
		for _, e := range b.events[:n] {
			c := &b.calls[e.Data]
			if c.n = int(e.Res); e.Res < 0 {
				c.n, c.err = 0, unix.Errno(-e.Res)
			}
		}
		ended += n
	}
	return made
}
