package sockio

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"repld/internal/base/aio"
)

// MaxBatch is how many calls a Batch holds.
const MaxBatch = 128

// Batch makes the calls of Recv and Send for many sockets with one system call: on sockets that do not block, io_submit(2) has done all when it returns.
//
// It saves more than the system calls. Each read and each write of a socket wakes the other end, which the kernel commonly lets run at once on the same processor: 64 clients of one process took turns with the server
// for every single reply. After a batch they find all replies at once.
type Batch struct {
	ctx    *aio.Context // nil: the kernel has none, each call is made by itself
	calls  []call
	ask    []*aio.Request
	events [MaxBatch]aio.Event
}

type call struct {
	fd   uintptr
	buf  []byte
	send bool
	n    int
	err  error
}

// NewBatch returns an empty Batch. It is for one goroutine at a time.
func NewBatch() *Batch {
	b := &Batch{calls: make([]call, 0, MaxBatch), ask: make([]*aio.Request, MaxBatch)}
	for i := range b.ask {
		b.ask[i] = new(aio.Request)
	}
	b.ctx, _ = aio.Setup(MaxBatch)
	return b
}

// Close gives back what the kernel holds for the Batch.
func (b *Batch) Close() {
	if b.ctx != nil {
		b.ctx.Close()
		b.ctx = nil
	}
}

// Recv adds a call as of the function Recv. The descriptor must stay open until Do has returned.
func (b *Batch) Recv(fd uintptr, buf []byte) { b.calls = append(b.calls, call{fd: fd, buf: buf}) }

// Send adds a call as of the function Send.
func (b *Batch) Send(fd uintptr, buf []byte) {
	b.calls = append(b.calls, call{fd: fd, buf: buf[:min(len(buf), maxSend)], send: true})
}

// Do makes the calls, tells what came of each by its place, and empties the Batch.
func (b *Batch) Do(told func(i, n int, err error)) {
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
		told(i, c.n, c.err)
	}
	clear(b.calls)
	b.calls = b.calls[:0]
}

// submit makes calls with one system call, and returns how many: the kernel may refuse some.
func (b *Batch) submit() int {
	for i, c := range b.calls {
		*b.ask[i] = aio.Request{Data: uint64(i), Opcode: aio.Pread, FD: uint32(c.fd), Buf: uint64(uintptr(unsafe.Pointer(unsafe.SliceData(c.buf)))), Bytes: uint64(len(c.buf))}
		if c.send {
			b.ask[i].Opcode = aio.Pwrite
		}
	}
	made, err := b.ctx.Submit(unix.RawSyscall, b.ask[:len(b.calls)])
	if err != nil {
		return 0
	}
	for ended := 0; ended < made; {
		n, err := b.ctx.Events(b.events[:made-ended], false)
		if n == 0 && err == nil { // not Linux itself: it does them later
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
