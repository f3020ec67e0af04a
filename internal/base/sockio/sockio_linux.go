//go:build !portable

package sockio

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxSend limits the bytes written by one call, so that it returns quickly.
const maxSend = 64 << 10

// Recv reads the available data from a non-blocking descriptor. A short read means that there was
// no more. Errors have type unix.Errno; unix.EAGAIN means that no data is available.
func Recv(fd uintptr, b []byte) (int, error) { return transfer(unix.SYS_RECVFROM, fd, b) }

// Send writes as much of b as the socket accepts, up to 64 KiB. Errors are as for Recv.
func Send(fd uintptr, b []byte) (int, error) {
	return transfer(unix.SYS_SENDTO, fd, b[:min(len(b), maxSend)])
}

// transfer uses recvfrom and sendto, which skip the file-layer work of read and write.
func transfer(call, fd uintptr, b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return retryOnEINTR(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
}

// EpollWait returns the pending events without blocking.
func EpollWait(fd uintptr, events []unix.EpollEvent) (int, error) {
	return retryOnEINTR(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)))
}

// retryOnEINTR performs a raw system call, and repeats it if a signal interrupts it.
//
//go:uintptrescapes
func retryOnEINTR(call, fd, buf, size uintptr) (int, error) {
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

// QueuesOf returns what the kernel holds for a socket.
func QueuesOf(fd uintptr) (q Queues) {
	if _, err := unix.Getpeername(int(fd)); err != nil {
		return q // it was reset
	}
	q.Unread, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) // 0 after an error
	q.Unacknowledged, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
	q.Unsent, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
	return q
}

// Quiet reports whether both queues of a unix socket are empty. It checks first that the peer has
// read everything sent to it, and then that no input is pending.
func Quiet(fd uintptr) bool {
	// Linux counts the memory of unread buffers, which is hundreds of bytes for each. It keeps one
	// byte of the last while it reports the read to a [Poller].
	if n, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ); err != nil || n > 1 {
		return false
	}
	n, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ)
	return err == nil && n == 0
}

// PeerClosed reports whether the peer of a socket has stopped sending, even if unread input comes
// before its close. It does not block.
func PeerClosed(fd uintptr) bool {
	poll := unix.PollFd{Fd: int32(fd), Events: unix.POLLRDHUP}
	var noWait unix.Timespec
	for {
		n, _, e := unix.RawSyscall6(unix.SYS_PPOLL,
			uintptr(unsafe.Pointer(&poll)), 1, uintptr(unsafe.Pointer(&noWait)), 0, 0, 0)
		if e != unix.EINTR {
			return e == 0 && n > 0
		}
	}
}
