//go:build !portable

// Package aio wraps Linux asynchronous I/O, which submits several reads, writes and syncs with one
// system call. See io_submit(2), io_getevents(2) and linux/aio_abi.h.
package aio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Request is struct iocb in its little-endian layout. The caller must keep a reference to the
// memory at Buf until the completion event arrives.
type Request struct {
	Data   uint64 // comes back in the Event
	_      uint32 // aio_key
	Flags  uint32 // RWF_*
	Opcode uint16
	_      int16 // aio_reqprio
	FD     uint32
	Buf    uint64
	Bytes  uint64
	Offset int64
	_      uint64
	Use    uint32
	Wake   uint32 // eventfd, with UseEventFD
}

// Event is struct io_event.
type Event struct {
	Data uint64
	_    uint64
	Res  int64 // bytes, or -errno
	_    int64
}

// Opcodes, and the flag for Request.Use.
const (
	Pread      = 0 // IOCB_CMD_PREAD
	Pwrite     = 1 // IOCB_CMD_PWRITE
	Fdsync     = 3 // IOCB_CMD_FDSYNC
	UseEventFD = 1 // IOCB_FLAG_RESFD
)

// Context is an aio_context_t. It accepts requests and delivers their completion events.
type Context struct{ id uintptr }

// SyscallFunc is unix.RawSyscall, or unix.Syscall for a call that may block.
type SyscallFunc func(trap, a1, a2, a3 uintptr) (r1, r2 uintptr, e unix.Errno)

// Setup creates a Context for up to n concurrent requests.
func Setup(n int) (*Context, error) {
	c := new(Context)
	if _, _, e := unix.RawSyscall(unix.SYS_IO_SETUP, uintptr(n), uintptr(unsafe.Pointer(&c.id)), 0); e != 0 {
		return nil, e
	}
	return c, nil
}

// Close destroys the Context once all of its requests have completed.
func (c *Context) Close() { _, _, _ = unix.RawSyscall(unix.SYS_IO_DESTROY, c.id, 0, 0) }

// Submit submits requests in order and returns how many were accepted. It stops at the first
// rejected request, and returns an error only if that is list[0]. Neither list nor the memory it
// points to may be on a goroutine stack, because stacks can move.
func (c *Context) Submit(call SyscallFunc, list []*Request) (int, error) {
	n, _, e := call(unix.SYS_IO_SUBMIT, c.id, uintptr(len(list)), uintptr(unsafe.Pointer(&list[0])))
	if e != 0 {
		return 0, e
	}
	return int(n), nil
}

// Events reads the available completion events and returns their number. If wait is true, it blocks
// until there is at least one.
func (c *Context) Events(events []Event, wait bool) (int, error) {
	for {
		var n uintptr
		var e unix.Errno
		if wait {
			n, _, e = unix.Syscall6(unix.SYS_IO_GETEVENTS, c.id, 1, uintptr(len(events)), uintptr(unsafe.Pointer(&events[0])), 0, 0)
		} else {
			var zero unix.Timespec
			n, _, e = unix.RawSyscall6(unix.SYS_IO_GETEVENTS, c.id, 0, uintptr(len(events)), uintptr(unsafe.Pointer(&events[0])), uintptr(unsafe.Pointer(&zero)), 0)
		}
		switch e {
		case 0:
			return int(n), nil
		case unix.EINTR:
		default:
			return 0, e
		}
	}
}
