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

// Conn returns c with reads and writes as those of this package. What is no TCP connection is returned as it is.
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
	q.in.begin(raw.Read, Recv)
	q.out.begin(raw.Write, Send)
	return q
}

type conn struct {
	*net.TCPConn // whatever else a connection does, deadlines among it
	in, out      direction
}

// direction is one of the two of a connection. Go's poller waits for the socket between two calls.
type direction struct {
	mu    sync.Mutex
	when  func(func(fd uintptr) bool) error
	try   func(fd uintptr) bool // made once: no allocation
	bytes []byte
	n     int
	err   error
}

func (d *direction) begin(when func(func(fd uintptr) bool) error, call func(fd uintptr, b []byte) (int, error)) {
	d.when = when
	d.try = func(fd uintptr) bool {
		d.n, d.err = call(fd, d.bytes)
		return d.err != unix.EAGAIN
	}
}

// move waits until some of b was read or written. mu is held.
func (d *direction) move(b []byte) (int, error) {
	d.bytes = b
	err := d.when(d.try)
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
	n, err := c.in.move(b)
	if err != nil {
		return 0, c.explain("read", "recvfrom", err)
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
		n, err := c.out.move(b[done:])
		if err != nil {
			return done, c.explain("write", "sendto", err)
		}
		if done += n; done == len(b) {
			return done, nil
		}
	}
}

// explain returns err as package net would have it.
func (c *conn) explain(op, call string, err error) error {
	if e, ok := err.(syscall.Errno); ok {
		err = os.NewSyscallError(call, e)
	}
	var known *net.OpError
	if errors.As(err, &known) {
		err = known.Err // of a raw read or write
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
