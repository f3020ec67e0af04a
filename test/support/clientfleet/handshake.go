package clientfleet

import (
	"crypto/tls"
	"net"
	"runtime"
)

// handshakeTurns limits the handshakes that compute at a time. Without it, the writers and the
// clock of a measurement would wait in Go's run queue behind thousands of them.
var handshakeTurns = make(chan struct{}, runtime.GOMAXPROCS(0))

// turnConn is a socket that holds a turn during its handshake, except while it waits for input.
type turnConn struct {
	net.Conn
	established bool
}

func handshake(socket net.Conn, config *tls.Config) (net.Conn, error) {
	turns := &turnConn{Conn: socket}
	secure := tls.Client(turns, config)
	takeTurn()
	err := secure.Handshake()
	<-handshakeTurns
	turns.established = true
	return secure, err
}

func (c *turnConn) Read(b []byte) (int, error) {
	if !c.established {
		<-handshakeTurns
		defer takeTurn()
	}
	return c.Conn.Read(b)
}

func takeTurn() {
	handshakeTurns <- struct{}{}
	runtime.Gosched()
}
