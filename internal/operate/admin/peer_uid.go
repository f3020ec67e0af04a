package admin

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"strconv"
	"strings"
)

// errNotLocal means that a TCP connection comes from another host or is already closed.
var errNotLocal = errors.New("the peer is not a process on this host")

// tcpPeerOwner returns the user and primary group of the local process at the other end of a TCP
// connection.
func tcpPeerOwner(c net.Conn) (uid, gid int, err error) {
	theirs, ok := c.RemoteAddr().(*net.TCPAddr)
	ours, ok2 := c.LocalAddr().(*net.TCPAddr)
	if !ok || !ok2 {
		return -1, -1, errNotLocal
	}
	for table, kernel := range map[string]func(*net.TCPAddr) string{"/proc/net/tcp": procNetAddr4, "/proc/net/tcp6": procNetAddr6} {
		uid, err := findSocketUID(table, kernel(theirs), kernel(ours))
		if err != nil {
			continue
		}
		u, err := user.LookupId(strconv.Itoa(uid))
		if err != nil {
			return uid, -1, nil // a user without an account entry has no primary group
		}
		gid, err := strconv.Atoi(u.Gid)
		return uid, gid, err
	}
	return -1, -1, errNotLocal
}

// findSocketUID returns the uid of a socket from a kernel table with the columns "sl local rem st
// queues timer retransmits uid …".
func findSocketUID(table, local, remote string) (int, error) {
	f, err := os.Open(table)
	if err != nil {
		return -1, err
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if w := strings.Fields(lines.Text()); len(w) > 7 && w[1] == local && w[2] == remote {
			return strconv.Atoi(w[7])
		}
	}
	return -1, errNotLocal
}

// procNetAddr4 formats an address as /proc/net/tcp does: hexadecimal words in native byte order.
func procNetAddr4(a *net.TCPAddr) string { return formatProcNetAddr(a.IP.To4(), a.Port) }

func procNetAddr6(a *net.TCPAddr) string { return formatProcNetAddr(a.IP.To16(), a.Port) }

func formatProcNetAddr(ip net.IP, port int) string {
	var b strings.Builder
	for ; len(ip) >= 4; ip = ip[4:] {
		fmt.Fprintf(&b, "%08X", binary.NativeEndian.Uint32(ip))
	}
	return fmt.Sprintf("%s:%04X", b.String(), port)
}
