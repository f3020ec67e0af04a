package vip

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
)

// Each request and each reply is one line. A reply is "ok", or "error" followed by the reason.
const (
	requestHold      = "hold"
	requestDrop      = "drop"
	replyOK          = "ok"
	replyErrorPrefix = "error "
	maxLine          = 512
)

// ErrRefused means that repld-address reported that it cannot hold the address.
var ErrRefused = errors.New("the address is not held")

// Client is the node's connection to the socket of repld-address.
type Client struct {
	path string
	mu   struct {
		sync.Mutex
		conn net.Conn // nil when there is none
		in   *bufio.Reader
	}
}

func NewClient(socket string) *Client { return &Client{path: socket} }

// Acquire assigns the address to this host, or renews it for another Lifetime.
func (c *Client) Acquire(ctx context.Context) error { return c.roundTrip(ctx, requestHold) }

// Release removes the address. It does nothing if there is no connection, because the address was
// released when the connection closed.
func (c *Client) Release(ctx context.Context) error {
	c.mu.Lock()
	none := c.mu.conn == nil
	c.mu.Unlock()
	if none {
		return nil
	}
	return c.roundTrip(ctx, requestDrop)
}

// Close closes the connection, which releases the address.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disconnect()
}

func (c *Client) disconnect() {
	if c.mu.conn != nil {
		_ = c.mu.conn.Close()
		c.mu.conn = nil
	}
}

// roundTrip sends one request and reads the reply. After a connection error, the next request
// reconnects.
func (c *Client) roundTrip(ctx context.Context, request string) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.conn == nil {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", c.path)
		if err != nil {
			return fmt.Errorf("request to repld-address: %w", err)
		}
		c.mu.conn, c.mu.in = conn, bufio.NewReaderSize(conn, maxLine)
	}
	conn := c.mu.conn // the AfterFunc runs without the lock, possibly after disconnect
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer func() {
		if !stop() {
			err = context.Cause(ctx)
		}
		if err != nil && !errors.Is(err, ErrRefused) {
			c.disconnect()
			err = fmt.Errorf("request to repld-address: %w", err)
		}
	}()
	if _, err := fmt.Fprintln(conn, request); err != nil {
		return err
	}
	line, err := c.mu.in.ReadSlice('\n')
	if err != nil {
		return err
	}
	answer := strings.TrimSpace(string(line))
	if why, refused := strings.CutPrefix(answer, replyErrorPrefix); refused {
		return fmt.Errorf("%w: %s", ErrRefused, why)
	}
	if answer != replyOK {
		return fmt.Errorf("unexpected reply %q", answer)
	}
	return nil
}
