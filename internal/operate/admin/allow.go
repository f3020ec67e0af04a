package admin

import (
	"net"
	"os"
	"slices"
	"time"

	"repld/internal/base/platform"
)

// PeerAllowlist lists the users and groups that may connect to a unix socket, or to a TCP port from
// the same host. The kernel identifies the peer. The zero value adds no restriction to the socket's
// file permissions.
type PeerAllowlist struct {
	Users  []int // user ids
	Groups []int // primary group ids; the kernel does not report supplementary groups
}

// Permits reports whether a process may connect. Root and the node's own user are always permitted,
// because they could bypass the check anyway.
func (a PeerAllowlist) Permits(uid, gid int) bool {
	if len(a.Users) == 0 && len(a.Groups) == 0 {
		return true
	}
	return uid == 0 || uid == os.Geteuid() || slices.Contains(a.Users, uid) || slices.Contains(a.Groups, gid)
}

// RestrictListener returns a listener that sends text to each peer that a does not permit, and then
// closes the connection. It calls refused for each such peer; refused must not block.
func RestrictListener(l net.Listener, a PeerAllowlist, text string, refused func(Caller)) net.Listener {
	if len(a.Users) == 0 && len(a.Groups) == 0 {
		return l
	}
	return &restrictedListener{Listener: l, allow: a, text: text, refused: refused}
}

type restrictedListener struct {
	net.Listener
	allow   PeerAllowlist
	text    string
	refused func(Caller)
}

// Accept implements net.Listener.
func (r *restrictedListener) Accept() (net.Conn, error) {
	for {
		c, err := r.Listener.Accept()
		if err != nil {
			return nil, err
		}
		who := Caller{UID: -1, GID: -1}
		if cred, err := platform.PeerCredentials(c); err == nil {
			who = Caller{UID: cred.UID, GID: cred.GID, PID: cred.PID, Known: true}
		} else if uid, gid, err := tcpPeerOwner(c); err == nil {
			who = Caller{UID: uid, GID: gid, Known: true}
		}
		if who.Known && r.allow.Permits(who.UID, who.GID) {
			return c, nil
		}
		r.refused(who)
		// The socket buffer is empty, so the write does not block.
		_ = c.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = c.Write([]byte(r.text))
		_ = c.Close()
	}
}
