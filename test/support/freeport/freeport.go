// Package freeport finds loopback ports for processes that are to be started.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// The port range is below Linux's ephemeral range (32768 and above), so that an outgoing connection
// cannot take a port before the intended process binds it.
const (
	lowest = 10_000
	ports  = 22_000
	tries  = 100
)

// reservations holds the UDP port of the same number as each allocated port until this process
// exits. They stop other processes from allocating a port while it is briefly unbound.
var reservations struct {
	sync.Mutex
	kept []net.PacketConn
}

// Listen listens on an unused, unreserved port. To give the port to another process, close the
// listener just before starting it.
func Listen() (net.Listener, error) {
	for try := 1; ; try++ {
		l, err := listen(lowest + rand.IntN(ports))
		if err == nil || try == tries {
			return l, err
		}
	}
}

// Addr reserves an unused port, and returns its loopback address.
func Addr() (string, error) {
	l, err := Listen()
	if err != nil {
		return "", fmt.Errorf("find a free port: %w", err)
	}
	return l.Addr().String(), l.Close()
}

// Range reserves n consecutive unused ports and returns the first.
func Range(n int) (first int, err error) {
	for try := 1; ; try++ {
		first = lowest + rand.IntN(ports-n)
		if err = reserve(first, n); err == nil || try == tries {
			return first, err
		}
	}
}

func reserve(first, n int) error {
	for i := range n {
		l, err := listen(first + i)
		if err != nil {
			return err
		}
		_ = l.Close()
	}
	return nil
}

func listen(port int) (net.Listener, error) {
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	mark, err := net.ListenPacket("udp", addr)
	if err != nil {
		return nil, fmt.Errorf("port %d is reserved for another process: %w", port, err)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		_ = mark.Close()
		return nil, err
	}
	reservations.Lock()
	defer reservations.Unlock()
	reservations.kept = append(reservations.kept, mark)
	return l, nil
}
