package node

import (
	"bufio"
	"net"
	"strings"
	"testing"
	"time"
)

// client is a connection to a node's own socket.
type client struct {
	t    *testing.T
	conn net.Conn
	r    *bufio.Reader
}

func (m *testNode) client(t *testing.T) *client {
	conn := m.serve(t)()
	return &client{t, conn, bufio.NewReader(conn)}
}

// ask sends a command and expects a reply of one line.
func (c *client) ask(request, want string) {
	c.t.Helper()
	if err := c.conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		c.t.Fatal(err)
	}
	_, err := c.conn.Write([]byte(request + "\r\n"))
	if err != nil {
		c.t.Fatalf("%s: %v", request, err)
	}
	got, err := c.r.ReadString('\n')
	if err != nil {
		c.t.Fatalf("%s: %v", request, err)
	}
	if got = strings.TrimSuffix(got, "\r\n"); got != want {
		c.t.Errorf("%s is answered %s, want %s", request, got, want)
	}
}
