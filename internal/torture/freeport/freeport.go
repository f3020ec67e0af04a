// Package freeport finds loopback ports for processes that are to be started.
package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports from lowest on, so many: below those that Linux gives to outgoing connections (32768 and above), one of which might take a port before the process does that it was found for.
const (
	lowest = 10_000
	ports  = 22_000
	tries  = 100
)

// marks are abstract unix sockets, one for each port that was found here. They last as long as this process, so that no other one finds the port while it is between two owners.
var marks struct {
	sync.Mutex
	kept []net.Listener
}

// Listen listens at a port that nobody uses, and that was found for nobody else. Whoever wants the port for a process closes the listener just before.
func Listen() (net.Listener, error) {
	for try := 1; ; try++ {
		l, err := listen(lowest + rand.IntN(ports))
		if err == nil || try == tries {
			return l, err
		}
	}
}

func listen(port int) (net.Listener, error) {
	mark, err := net.Listen("unix", fmt.Sprintf("@repld-port-%d", port))
	if err != nil {
		return nil, fmt.Errorf("port %d is reserved for another process: %w", port, err)
	}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		_ = mark.Close()
		return nil, err
	}
	marks.Lock()
	defer marks.Unlock()
	marks.kept = append(marks.kept, mark)
	return l, nil
}
