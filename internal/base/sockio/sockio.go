// Package sockio reads and writes sockets that do not block without telling Go's scheduler of the system calls.
//
// Told of a call, the scheduler wakes its monitor, which looks every 20 µs whether the call lasts, and sleeps again when all is idle. Between the flushes of a disk a node is idle several times for
// every write that it answers: that monitor and its timers took up to a third of a node's processor time with few clients. Calls that return at once need no monitor (docs/decisions/speed.md).
package sockio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxSend is the most that one call writes, so that it stays short.
const maxSend = 64 << 10

// Recv reads what there is; less than b holds means that there was no more. The descriptor must not block. Errors are of type unix.Errno; unix.EAGAIN when there is nothing.
func Recv(fd uintptr, b []byte) (int, error) { return transfer(unix.SYS_RECVFROM, fd, b) }

// Send writes what there is room for, at most 64 KiB. Errors as of Recv.
func Send(fd uintptr, b []byte) (int, error) {
	return transfer(unix.SYS_SENDTO, fd, b[:min(len(b), maxSend)])
}

// transfer uses recvfrom and sendto, because read and write look after files first.
func transfer(call, fd uintptr, b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return repeated(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
}

// EpollWait returns what has happened, without waiting.
func EpollWait(fd uintptr, events []unix.EpollEvent) (int, error) {
	return repeated(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)))
}

// repeated makes a system call again while a signal interrupts it.
//
//go:uintptrescapes
func repeated(call, fd, buf, size uintptr) (int, error) {
	for {
		n, _, e := unix.RawSyscall6(call, fd, buf, size, 0, 0, 0)
		switch e {
		case 0:
			return int(n), nil
		case unix.EINTR:
		case unix.EAGAIN:
			return 0, unix.EAGAIN // a constant: no allocation
		default:
			return 0, e
		}
	}
}
