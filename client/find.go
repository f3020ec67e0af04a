package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"repld/internal/base/discovery"
)

// newSearch returns a search that asks nodes with REPLD.EPOCH, and Sentinels for an address.
func (c *Client) newSearch() *discovery.Search {
	return discovery.New(discovery.Options{
		Nodes: c.o.Addrs, Sentinels: c.o.Sentinels, Timeout: c.o.Probe,
		DialNode: c.dialNodeProbe, DialSentinel: c.dialSentinelProbe,
	})
}

// findTarget waits for a node to send commands to.
func (c *Client) findTarget(l limit) (*discovery.Target, error) {
	if t := c.search.Target(); t != nil {
		return t, nil
	}
	ctx, cancel := l.context()
	defer cancel()
	t, err := c.search.Find(ctx)
	switch {
	case errors.Is(err, discovery.ErrClosed):
		return nil, ErrClosed
	case err != nil && c.lacksAccess(err):
		return nil, errors.Join(err, errNoAccess)
	}
	return t, err
}

// lacksAccess reports whether a search has failed because this process may open none of the
// addresses.
func (c *Client) lacksAccess(err error) bool {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return false
	}
	for _, err := range joined.Unwrap() {
		if !c.isDeniedSocket(err) {
			return false
		}
	}
	return true
}

// isDeniedSocket is false for a client that has had access: a restarting node may be recreating its
// socket.
func (c *Client) isDeniedSocket(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Net == "unix" && errors.Is(err, fs.ErrPermission) && c.Epoch() == 0
}

// nodeProbe is the search's connection to a node.
type nodeProbe struct{ *conn }

func (c *Client) dialNodeProbe(ctx context.Context, addr string) (discovery.Conn, error) {
	conn, err := c.o.dialNode(ctx, addr)
	if c.isDeniedSocket(err) {
		return nil, &discovery.RejectedError{Err: err}
	}
	if err != nil {
		return nil, err
	}
	return nodeProbe{conn}, nil
}

// Ask passes no epoch, because a stale node would then close the connection at each question.
func (p nodeProbe) Ask(ctx context.Context) (discovery.Answer, error) {
	answer, err := p.askEpoch(ctx)
	return answer, markRejection(err)
}

// askEpoch sends REPLD.EPOCH with the given arguments.
func (c *conn) askEpoch(ctx context.Context, args ...any) (discovery.Answer, error) {
	reply, err := c.do(ctx, append([]any{"REPLD.EPOCH"}, args...)...)
	if err != nil {
		return discovery.Answer{}, err
	}
	fields, _ := reply.(map[any]any)
	epoch, ok := fields["epoch"].(int64)
	if !ok {
		return discovery.Answer{}, fmt.Errorf("unexpected reply %v to REPLD.EPOCH: is this a repld node?", reply)
	}
	forwards, _ := fields["forwards"].(bool)
	node, _ := fields["node"].(string)
	holder, _ := fields["active"].(string)
	return discovery.Answer{
		Node: node, Holder: holder, Epoch: epoch, Active: fields["role"] == "active", Forwards: forwards,
	}, nil
}

// sentinelProbe is the search's connection to a Sentinel.
type sentinelProbe struct {
	*conn
	name string
}

func (c *Client) dialSentinelProbe(ctx context.Context, addr string) (discovery.Conn, error) {
	conn, err := c.o.dialSentinel(ctx, addr)
	if err != nil {
		return nil, err
	}
	if _, err := conn.do(ctx, "PING"); err != nil {
		conn.Close()
		return nil, markRejection(err)
	}
	return sentinelProbe{conn, c.o.Name}, nil
}

// Ask takes an error reply to mean that the Sentinel knows no active.
func (p sentinelProbe) Ask(ctx context.Context) (discovery.Answer, error) {
	reply, err := p.do(ctx, "SENTINEL", "get-master-addr-by-name", p.name)
	if err != nil && !isReply(err) {
		return discovery.Answer{}, err
	}
	addr, _ := reply.([]any)
	if len(addr) != 2 {
		return discovery.Answer{}, nil
	}
	return discovery.Answer{ActiveAddr: net.JoinHostPort(fmt.Sprint(addr[0]), fmt.Sprint(addr[1]))}, nil
}

func markRejection(err error) error {
	if isRejection(err) {
		return &discovery.RejectedError{Err: err}
	}
	return err
}
