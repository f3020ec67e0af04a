package peernet

import (
	"bytes"
	"io"
	"net"
	"sync"
	"time"
)

const (
	maxJoinDelay = 2500 * time.Millisecond // below the handshake timeout of the joining node
	joinSenders  = 8
	joinInterval = 2 * time.Millisecond // between the requests of one sender
)

// DelayJoins makes join requests reach a node at the last moment at which it accepts them. A
// request then races with the membership change that ends its validity, which random timing almost
// never achieves.
func (n *Network) DelayJoins(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.joinTarget, n.mu.joins = node, 0
}

// DelayedJoins returns the number of requests that were delayed since DelayJoins.
func (n *Network) DelayedJoins() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.joins
}

func (n *Network) delaysJoin(node string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.joinTarget != node {
		return false
	}
	n.mu.joins++
	return true
}

// lastJoinReply repeats a request until the node refuses it, and returns the last distinct reply
// before that, unmodified. A join request changes nothing, so this is equivalent to a delay.
func lastJoinReply(target string, request []byte) []byte {
	var (
		senders sync.WaitGroup
		mu      sync.Mutex
		last    []byte
	)
	seen := map[string]bool{}
	deadline := time.Now().Add(maxJoinDelay)
	for range joinSenders {
		senders.Go(func() {
			for {
				reply, accepted := sendJoin(target, request, deadline)
				if !accepted {
					return
				}
				mu.Lock()
				if !seen[string(reply)] {
					seen[string(reply)], last = true, reply
				}
				mu.Unlock()
				time.Sleep(joinInterval)
			}
		})
	}
	senders.Wait()
	return last
}

func sendJoin(target string, request []byte, deadline time.Time) (reply []byte, accepted bool) {
	conn, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", target)
	if err != nil {
		return nil, false
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(deadline)
	if _, err := conn.Write(request); err != nil {
		return nil, false
	}
	if reply, err = io.ReadAll(conn); err != nil {
		return nil, false
	}
	p, _, err := readPreface(bytes.NewReader(reply))
	return reply, err == nil && p.Code == ""
}
