//go:build integration

package raftstore

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// tappedConn calls arrived after each read, before the reader gets the bytes.
type tappedConn struct {
	net.Conn
	arrived func()
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.arrived()
	}
	return n, err
}

// A reply that was already in flight when a Load began does not confirm the leadership. Without
// another reply the Load fails.
func TestLateAnswerConfirmsNoLeader(t *testing.T) {
	t.Parallel()
	var (
		slow atomic.Value // name of the voter whose answers are held back
		held atomic.Bool
	)
	gate, deliver := context.WithCancel(t.Context())
	defer deliver()
	c := newCluster(t, voterNames(3)...)
	c.tune = func(o *Options) {
		name, dial := o.Node, o.Dial
		o.Election = time.Second // how long the leader lasts without replies
		o.Dial = func(ctx context.Context, to, kind string) (net.Conn, error) {
			conn, err := dial(ctx, to, kind)
			if err != nil || kind == KindCall {
				return conn, err
			}
			return tappedConn{conn, func() {
				if slow.Load() == name {
					held.Store(true)
					<-gate.Done()
				}
			}}, nil
		}
	}
	c.start(c.names...)
	c.set(c.leader(), "a")
	var leader string
	c.until(func() error {
		leader = c.leader()
		if slow.Store(leader); !held.Load() {
			return errors.New("no answer is on its way")
		}
		return nil
	})
	c.isolate(leader)
	time.AfterFunc(50*time.Millisecond, deliver)
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	if rec, err := c.get(leader).Load(ctx); err == nil {
		t.Errorf("the leader is cut off, and loads %+v", rec)
	}
}
