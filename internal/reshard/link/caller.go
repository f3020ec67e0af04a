package link

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"repld/internal/reshard/protocol"
)

// DialFunc opens a connection to a client address. ctx limits only that.
type DialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// caller implements [protocol.Caller].
type caller struct {
	cluster string
	groups  map[string]*addresses
	pool    *pool

	// The deliveries of CallAll outlast their call, and end with ctx.
	ctx        context.Context
	cancel     context.CancelFunc
	deliveries sync.WaitGroup
	mu         struct {
		sync.Mutex
		delivering map[delivery]bool
	}
}

// delivery is a message of CallAll to one address.
type delivery struct {
	addr string
	kind protocol.Kind
}

// New returns a Caller for the groups of c. It checks the credentials, but connects only when it is
// called. If the name of a group is "", requests to it carry no names.
func New(c protocol.Cluster, dial DialFunc) (protocol.Caller, error) {
	if _, err := readCredentials(c.Credentials); err != nil {
		return nil, err
	}
	l := &caller{cluster: c.Name, groups: map[string]*addresses{}, pool: newPool(dial, c.Credentials)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.mu.delivering = map[delivery]bool{}
	for _, g := range c.Groups {
		l.groups[g.Name] = newAddresses(g.Nodes)
	}
	return l, nil
}

// Call implements protocol.Caller.
func (l *caller) Call(ctx context.Context, group string, req protocol.Request) (protocol.Reply, error) {
	request, err := l.encode(group, req)
	if err != nil {
		return protocol.Reply{}, err
	}
	return l.callActive(ctx, group, request)
}

// CallAll implements protocol.Caller.
func (l *caller) CallAll(ctx context.Context, group string, req protocol.Request) (protocol.Reply, error) {
	request, err := l.encode(group, req)
	if err != nil {
		return protocol.Reply{}, err
	}
	for i, addr := range l.groups[group].all() {
		if i > 0 { // callActive begins with the first
			l.deliver(delivery{addr, req.Kind}, request)
		}
	}
	return l.callActive(ctx, group, request)
}

// Close implements protocol.Caller.
func (l *caller) Close() {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.deliveries.Wait()
	l.pool.close()
}

// encode fills in the names of a request, so that a node of another group refuses it.
func (l *caller) encode(group string, req protocol.Request) ([]byte, error) {
	if l.groups[group] == nil {
		return nil, fmt.Errorf("cluster %s has no group %s", l.cluster, group)
	}
	if group != "" {
		req.Cluster, req.Group = l.cluster, group
	}
	return json.Marshal(req)
}

// callActive tries each address of a group once, including those that it learns on the way.
func (l *caller) callActive(ctx context.Context, group string, request []byte) (protocol.Reply, error) {
	var tried, problems []string
	addrs := l.groups[group]
	for addr, ok := addrs.next(nil); ok; addr, ok = addrs.next(tried) {
		reply, err := l.pool.exchange(ctx, addr, request)
		if err == nil && reply.Error != nil {
			err = reply.Error
		}
		if err == nil || reply.Error != nil && reply.Error.Code != protocol.CodeNotActive {
			addrs.answered(addr, reply.Nodes)
			return reply, err
		}
		// A deadline counts as a failure, or short calls would always end at the same silent node.
		if !errors.Is(ctx.Err(), context.Canceled) {
			addrs.failed(addr, reply.Nodes)
		}
		tried, problems = append(tried, addr), append(problems, fmt.Sprintf("%s: %v", addr, err))
		if ctx.Err() != nil {
			return protocol.Reply{}, fmt.Errorf("%s: %w", addr, context.Cause(ctx))
		}
	}
	text := cmp.Or(strings.Join(problems, "; "), "no client address is known")
	if group == "" {
		return protocol.Reply{}, fmt.Errorf("no node answers: %s", text)
	}
	return protocol.Reply{}, fmt.Errorf("group %s of cluster %s has no reachable active: %s", group, l.cluster, text)
}

// deliver sends a request in the background. A node that does not answer gets one message of each
// kind at a time, however often the caller repeats it.
func (l *caller) deliver(d delivery, request []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.delivering[d] || l.ctx.Err() != nil {
		return
	}
	l.mu.delivering[d] = true
	l.deliveries.Go(func() {
		_, _ = l.pool.exchange(l.ctx, d.addr, request) // the caller repeats the message
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.mu.delivering, d)
	})
}
