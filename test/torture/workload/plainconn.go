package workload

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// plainConn is a connection without a client library, which would decide how it is closed.
type plainConn struct {
	net.Conn
	replies *bufio.Reader
}

// dialPlain connects and logs in as the client's own connections do.
func (c *client) dialPlain(ctx context.Context) (*plainConn, error) {
	o := c.redis.Options()
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	raw, err := o.Dialer(ctx, o.Network, o.Addr)
	if err != nil {
		return nil, err
	}
	conn := &plainConn{raw, bufio.NewReader(raw)}
	if o.Password != "" {
		if err := conn.expectOK("AUTH " + o.Username + " " + o.Password); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	return conn, nil
}

// send writes a command whose arguments contain no spaces.
func (c *plainConn) send(command string) error {
	args := strings.Fields(command)
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_, err := c.Write(request)
	return err
}

func (c *plainConn) readLine(timeout time.Duration) (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	line, err := c.replies.ReadString('\n')
	return strings.TrimSpace(line), err
}

func (c *plainConn) expectOK(command string) error {
	if err := c.send(command); err != nil {
		return err
	}
	reply, err := c.readLine(replyTimeout)
	if err == nil && reply != "+OK" {
		err = fmt.Errorf("%s returned %s", strings.Fields(command)[0], reply)
	}
	return err
}

// transport returns the connection below TLS.
func (c *plainConn) transport() net.Conn {
	if secure, ok := c.Conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return c.Conn
}

// reset ends a TCP connection with RST. A Unix socket is just closed.
func (c *plainConn) reset() (err error) {
	if tcp, ok := c.transport().(*net.TCPConn); ok {
		err = tcp.SetLinger(0)
	}
	return errors.Join(err, c.transport().Close())
}

// closeWrite shuts down the sending side. Over TLS it sends only close_notify.
func (c *plainConn) closeWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}
