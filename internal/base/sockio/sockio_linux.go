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

// Quiet reports whether the other end of a unix socket had read all that was sent to it, and after that nothing of its own was left to be read.
func Quiet(fd uintptr) bool {
	for _, queue := range []uint{unix.SIOCOUTQ, unix.SIOCINQ} {
		if n, err := unix.IoctlGetInt(int(fd), queue); err != nil || n > 0 {
			return false
		}
	}
	return true
}
