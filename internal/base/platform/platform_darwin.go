package platform

import "golang.org/x/sys/unix"

// BootClock is a monotonic clock that keeps running while the machine is suspended.
const BootClock = unix.CLOCK_MONOTONIC_RAW

// PollPeerClosed is the poll event of a socket whose peer has stopped sending, even if unread input
// comes before its close.
const PollPeerClosed = unix.POLLHUP

func peerOf(fd int) (Process, error) {
	cred, err := unix.GetsockoptXucred(fd, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return Process{}, err
	}
	pid, err := unix.GetsockoptInt(fd, unix.SOL_LOCAL, unix.LOCAL_PEERPID)
	return Process{int(cred.Uid), int(cred.Groups[0]), pid}, err
}

func physicalMemory() int64 {
	n, _ := unix.SysctlUint64("hw.memsize") // zero means unknown
	return int64(n)
}
