//go:build integration

package replicate

import (
	"bytes"
	"net"
	"testing"
)

// corruptingConn replaces a string in the data that is written.
type corruptingConn struct {
	net.Conn
	from, to string
}

func (c corruptingConn) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.Replace(b, []byte(c.from), []byte(c.to), 1))
}

// W11: a flipped bit in the run id is not mistaken for a second process with the same name, which
// would exclude the node from failover.
func TestCorruptRunIDIsNotAClone(t *testing.T) {
	n := newTestNet(t)
	b := n.start("b", "a", "b")
	a, _, err := dialAs(t, n, "b", 1, "run 0")
	must(t, err)
	waitConnected(t, b, "a")
	here, there := tcpPair(t)
	go func() { _, _ = b.acceptorHandshake(there) }()
	_, err = a.dialerHandshake(corruptingConn{here, "run 0", "run 1"}, "b", "beats")
	checkRefusal(t, err, RefuseMalformed, "corrupted in transit")
	if b.peer("a").isClone("run 1") || !connected(b, "a") {
		t.Fatal("the flipped bit did harm")
	}
}
