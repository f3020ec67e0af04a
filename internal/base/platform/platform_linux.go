package platform

import "golang.org/x/sys/unix"

// BootClock is a monotonic clock that keeps running while the machine is suspended.
const BootClock = unix.CLOCK_BOOTTIME

// PollPeerClosed is the poll event of a socket whose peer has stopped sending, even if unread input
// comes before its close.
const PollPeerClosed = unix.POLLRDHUP

func peerOf(fd int) (Process, error) {
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return Process{}, err
	}
	return Process{int(cred.Uid), int(cred.Gid), int(cred.Pid)}, nil
}

func physicalMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // zero means unknown
	return int64(info.Totalram) * int64(info.Unit)
}
