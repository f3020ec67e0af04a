package devcluster

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
)

// serveClients relays each connection to client.forward_listen of a node, which takes writes in
// every role. Clients thus need only one address.
func (c *cluster) serveClients(ctx context.Context, l net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		client, err := l.Accept()
		if err != nil {
			return err
		}
		go c.serveClient(client) // ends with the node at the latest
	}
}

func (c *cluster) serveClient(client net.Conn) {
	for _, n := range c.standbysFirst() {
		server, err := net.DialTCP("tcp", nil, n.forwardAddr.Load())
		if err == nil {
			relay(client, server)
			return
		}
	}
	_ = client.Close()
}

// standbysFirst orders the nodes so that a connection to the first survives the loss of the active.
func (c *cluster) standbysFirst() []*node {
	next := slices.Index(c.nodes, c.active.Load()) + 1
	return slices.Concat(c.nodes[next:], c.nodes[:next])
}

// relay copies in both directions until the server disconnects, and closes both connections.
func relay(client net.Conn, server *net.TCPConn) {
	var requests sync.WaitGroup
	requests.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.CloseWrite()
	})
	_, _ = io.Copy(client, server)
	_, _ = client.Close(), server.Close()
	requests.Wait()
}
