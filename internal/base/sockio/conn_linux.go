//go:build !portable

package sockio

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Conn wraps c so that its reads and writes use Recv and Send. It returns a non-TCP connection
// unchanged.
func Conn(c net.Conn) net.Conn {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return c
	}
	q := &conn{TCPConn: t}
	q.in.init(raw.Read, Recv)
	q.out.init(raw.Write, Send)
	return q
}

type conn struct {
	*net.TCPConn // provides all other methods, including deadlines
	in, out      halfConn
}

// halfConn is the read or write side of a connection. Between attempts, it waits for the socket in
// Go's poller.
type halfConn struct {
	mu        sync.Mutex
	waitReady func(func(fd uintptr) bool) error
	try       func(fd uintptr) bool // created once, to avoid allocations
	bytes     []byte
	n         int
	err       error
}

func (d *halfConn) init(when func(func(fd uintptr) bool) error, call func(fd uintptr, b []byte) (int, error)) {
	d.waitReady = when
	d.try = func(fd uintptr) bool {
		d.n, d.err = call(fd, d.bytes)
		return d.err != unix.EAGAIN
	}
}

// transfer blocks until part of b has been read or written. The caller must hold d.mu.
func (d *halfConn) transfer(b []byte) (int, error) {
	d.bytes = b
	err := d.waitReady(d.try)
	d.bytes = nil
	if err != nil {
		return 0, err
	}
	return d.n, d.err
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	n, err := c.in.transfer(b)
	if err != nil {
		return 0, c.opError("read", "recvfrom", err)
	}
	if n == 0 {
		return 0, io.EOF
	}
	return n, nil
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for done := 0; ; {
		n, err := c.out.transfer(b[done:])
		if err != nil {
			return done, c.opError("write", "sendto", err)
		}
		if done += n; done == len(b) {
			return done, nil
		}
	}
}

// opError wraps err as package net would.
func (c *conn) opError(op, call string, err error) error {
	if e, ok := err.(syscall.Errno); ok {
		err = os.NewSyscallError(call, e)
	}
	var known *net.OpError
	if errors.As(err, &known) {
		err = known.Err // unwrap the error of the raw read or write
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
