package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"repld/internal/base/discovery"
	"repld/internal/base/userfolder"
	"repld/internal/redis/forward"
	"repld/internal/redis/server"
)

// This file keeps the list of a cluster's nodes, and records what becomes of their streams.

// listNodes starts and stops nodes, so that there is one for each address of the folder, and for
// each other member that the active has named, or any node if there is no active. It returns their
// addresses.
func (c *cluster) listNodes(ctx context.Context, running *sync.WaitGroup) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	addrs := slices.Clone(c.folder.Nodes)
	addrs = append(addrs, c.unlistedLocked(c.Report())...)
	for _, n := range c.nodes {
		if n.stream != nil && c.serving == nil { // the active may be a new member
			addrs = append(addrs, c.unlistedLocked(n.stream.report.Load())...)
		}
	}
	if c.serving != nil {
		addrs = append(addrs, c.target.addr) // a wrong list must not stop a working agent
	}
	for addr, n := range c.nodes {
		if !slices.Contains(addrs, addr) {
			n.stop()
			delete(c.nodes, addr)
		}
	}
	for _, addr := range addrs {
		if c.nodes[addr] == nil {
			own, stop := context.WithCancel(ctx)
			n := &node{
				addr: addr, cluster: c, stop: stop, err: errors.New("no answer yet"),
				wake: make(chan struct{}, 1), tried: make(chan struct{}),
			}
			c.nodes[addr] = n
			running.Go(func() { n.run(own) })
		}
	}
	c.updateLocked()
	return addrs
}

// unlistedLocked returns the addresses of the members in r that the folder does not lead to. It may
// have a better address for a node than that node itself.
func (c *cluster) unlistedLocked(r *forward.Report) []string {
	members := maps.Clone(r.Members)
	for _, addr := range c.folder.Nodes {
		if n := c.nodes[addr]; n != nil {
			delete(members, n.name)
		}
	}
	return slices.Collect(maps.Values(members))
}

// retryAllLocked ends the pauses of the nodes, because one of them may now be the active.
func (c *cluster) retryAllLocked() {
	for _, n := range c.nodes {
		n.signal()
	}
	c.signalRelist()
}

func (c *cluster) signalRelist() {
	select {
	case c.relist <- struct{}{}:
	default:
	}
}

// nodeAt is the search's [discovery.Options.DialNode].
func (c *cluster) nodeAt(_ context.Context, addr string) (discovery.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := c.nodes[addr]; n != nil {
		return n, nil
	}
	return nil, errors.New("no longer listed")
}

// foreignError says that a node is of another group than the first that has answered.
type foreignError struct{ group, first string }

func (e foreignError) Error() string {
	return fmt.Sprintf("the node belongs to %s, but this agent began with %s: restart it, with the nodes of one group in REDIS_NODES",
		e.group, e.first)
}

// hasForeignNodeLocked reports whether the folder lists nodes of several groups. None is used then,
// because each start could send the writes to another.
func (c *cluster) hasForeignNodeLocked() bool {
	return slices.ContainsFunc(c.folder.Nodes, func(addr string) bool {
		n := c.nodes[addr]
		return n != nil && n.stream == nil && errors.As(n.err, new(foreignError))
	})
}

func (c *cluster) setFolder(f userfolder.Folder) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.folder = f
	clear(c.logged)
	c.retryAllLocked()
}

func (c *cluster) folderAndStream(n *node) (userfolder.Folder, *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.folder, n.stream
}

// change calls do with the lock, and then tells the search of n.
func (c *cluster) change(n *node, do func()) {
	c.mu.Lock()
	do()
	c.updateLocked()
	c.mu.Unlock()
	c.search.Announce(n.addr)
}

// addStream gives n a new stream, or closes that if it leads to another group.
func (c *cluster) addStream(n *node, s *stream) (err error) {
	r := s.report.Load()
	c.change(n, func() {
		group := r.Cluster + "/" + r.Group
		if c.group != "" && group != c.group {
			s.abort()
			err = &discovery.RejectedError{Err: foreignError{group, c.group}}
			return
		}
		if former := n.stream; former != nil { // its requests may still be answered
			time.AfterFunc(steppedDownGrace, former.abort)
		}
		c.group, n.stream, n.name, n.err = group, s, r.Node, nil
		delete(c.logged, n.addr)
		if !slices.ContainsFunc(slices.Collect(maps.Values(c.nodes)), func(m *node) bool { return isRejection(m.err) }) {
			// The next rejection is news.
			maps.DeleteFunc(c.logged, func(key string, _ bool) bool { return c.nodes[key] == nil })
		}
		c.o.Logger.Info("connected", "node", r.Node, "addr", n.addr)
		c.signalRelist()
	})
	return err
}

func (c *cluster) removeStream(n *node, s *stream) {
	c.change(n, func() {
		if n.stream == s {
			n.stream, n.err = nil, errStreamEnded
			c.retryAllLocked()
		}
	})
}

// noteFailure records a failed attempt. It logs each cause once, even if all nodes give it.
func (c *cluster) noteFailure(n *node, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch text := err.Error(); {
	case isRejection(err) && !c.logged[text]:
		c.logged[text] = true
		c.o.Logger.Error("a node rejects this agent", "addr", n.addr, "error", err)
	case !isRejection(err) && !c.logged[n.addr]:
		c.logged[n.addr] = true
		c.o.Logger.Warn("no connection to a node", "addr", n.addr, "error", err)
	}
	n.err = err
	c.updateLocked()
}

func (c *cluster) noteReport(n *node, s *stream, r *forward.Report) {
	if last := s.report.Swap(r); last.Standing != r.Standing || !maps.Equal(last.Members, r.Members) {
		c.change(n, c.retryAllLocked)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updateLocked()
}

// logInAtActive returns a connection to the active with the given login, or nil. wrong reports that
// the active has refused the password.
func (c *cluster) logInAtActive(ctx context.Context, l server.AgentLogin) (socket net.Conn, wrong bool) {
	c.mu.Lock()
	target, config := c.target, c.folder.TLS
	c.mu.Unlock()
	if target == nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, formerCheckTimeout)
	defer cancel()
	socket, err := discovery.Opener[net.Conn]{
		Connect: connectTimeout, Step: stepTimeout, Discard: func(c net.Conn) { closeAll([]net.Conn{c}) },
		Attempt: func(ctx context.Context) (net.Conn, error) {
			conn, err := dial(ctx, c.o, target.addr, config)
			if err == nil {
				err = conn.logIn(l)
			}
			if err != nil || !conn.stop() { // the end of ctx closes the connection
				return nil, cmp.Or(err, context.Cause(ctx))
			}
			return conn.socket, nil
		},
	}.Open(ctx)
	reply, _ := errors.AsType[errorReply](err)
	return socket, reply.hasPrefix("WRONGPASS")
}
