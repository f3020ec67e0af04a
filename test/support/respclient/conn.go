// Package respclient is the Redis client of tests that must control what is sent, and see exactly
// what is answered. It has no handshake and no retries, and shares no code with the server.
package respclient

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Conn is a connection to a server. One goroutine may send while another receives.
type Conn struct {
	net.Conn
	in      *bufio.Reader
	timeout time.Duration
}

// New returns a client on conn. The timeout begins with each [Conn.Send], and covers the replies.
func New(conn net.Conn, timeout time.Duration) *Conn {
	return &Conn{Conn: conn, in: bufio.NewReader(conn), timeout: timeout}
}

// Read reads the bytes that follow the last received reply.
func (c *Conn) Read(b []byte) (int, error) { return c.in.Read(b) }

// Send writes text as it is. It may hold several commands, or part of one.
func (c *Conn) Send(text string) error {
	if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return err
	}
	_, err := io.WriteString(c.Conn, text)
	return err
}

// Receive reads the next reply. A reply that begins with "-" is not an error here.
func (c *Conn) Receive() (Reply, error) { return Read(c.in) }

// Result reads the next reply, and returns its [Reply.Values].
func (c *Conn) Result() ([]string, error) {
	reply, err := c.Receive()
	if err != nil {
		return nil, err
	}
	return reply.Values()
}

// Do sends one command, and returns its [Conn.Result].
func (c *Conn) Do(args ...string) ([]string, error) {
	if err := c.Send(Encode(args...)); err != nil {
		return nil, err
	}
	return c.Result()
}

// Encode returns a command as an array of bulk strings.
func Encode(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	return b.String()
}
