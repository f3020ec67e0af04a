//go:build integration

package admin

import (
	"net"
	"os"
	"testing"
)

// tcpPeerOwner finds the user of a local TCP connection over both IPv4 and IPv6.
func TestTCPOwner(t *testing.T) {
	for _, x := range []struct{ listen, dial string }{{"127.0.0.1:0", "tcp4"}, {"[::1]:0", "tcp6"}} {
		l, err := net.Listen("tcp", x.listen)
		if err != nil {
			t.Logf("%s: %v", x.listen, err) // a host without IPv6
			continue
		}
		mine, err := net.Dial(x.dial, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		theirs, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if uid, _, err := tcpPeerOwner(theirs); err != nil || uid != os.Getuid() {
			t.Errorf("%s: uid %d, %v", x.listen, uid, err)
		}
		_ = mine.Close()
		_ = theirs.Close()
		_ = l.Close()
	}
}
