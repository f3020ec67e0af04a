package platform

import "golang.org/x/sys/unix"

// BootClock is a monotonic clock that keeps running while the machine is suspended.
const BootClock = unix.CLOCK_BOOTTIME

func peerOf(fd int) (Process, error) {
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return Process{}, err
	}
	return Process{int(cred.Uid), int(cred.Gid), int(cred.Pid)}, nil
}
