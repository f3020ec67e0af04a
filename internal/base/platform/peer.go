package platform

import (
	"cmp"
	"fmt"
	"net"
)

// Process identifies the process at the other end of a unix socket.
type Process struct{ UID, GID, PID int }

// PeerCredentials returns the peer credentials of a unix socket.
func PeerCredentials(c net.Conn) (p Process, err error) {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return p, fmt.Errorf("connection of type %T has no peer credentials", c)
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return p, err
	}
	closed := raw.Control(func(fd uintptr) { p, err = peerOf(int(fd)) })
	return p, cmp.Or(closed, err)
}
