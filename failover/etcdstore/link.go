package etcdstore

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// link is the client of a store. It is made by the first call that needs it: with a user, making one is a login, which needs an etcd that answers.
type link struct {
	turn   chan struct{} // held by who reads or sets client
	client *clientv3.Client
}

func newLink() link { return link{turn: make(chan struct{}, 1)} }

// gRPC sends pings every 10 s at the most, whatever is asked for, and etcd closes a connection that is pinged while nothing is asked on it. A connection that does not take what is sent is given up
// after the timeout, without a ping.
const (
	pingEvery   = 10 * time.Second
	pingTimeout = 2 * time.Second
)

func (s *Store) config(ctx context.Context) clientv3.Config {
	return clientv3.Config{
		Endpoints: s.o.Endpoints, Username: s.o.Username, Password: s.o.Password, TLS: s.o.TLS, Context: ctx, Logger: zap.NewNop(),
		DialTimeout: s.o.Timeout, DialKeepAliveTime: pingEvery, DialKeepAliveTimeout: pingTimeout,
	}
}

// client returns the client, logged in if there is a user. It keeps to ctx.
func (s *Store) client(ctx context.Context) (*clientv3.Client, error) {
	l := &s.link
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-l.turn }()
	if l.client != nil {
		return l.client, nil
	}
	life, cancel := context.WithCancel(s.ctx)
	stop := context.AfterFunc(ctx, cancel)
	client, err := clientv3.New(s.config(life))
	if err != nil {
		cancel()
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	if !stop() { // ctx ended meanwhile, and with it the client's life
		_ = client.Close()
		return nil, context.Cause(ctx)
	}
	l.client = client
	return client, nil
}

func (l *link) close() error {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	if l.client == nil {
		return nil
	}
	return l.client.Close()
}

// SetPassword has the store log in with another password from now on. What is being asked with the old login is asked again.
func (s *Store) SetPassword(password string) error {
	l := &s.link
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	if password == s.o.Password {
		return nil
	}
	s.o.Password = password
	old := l.client
	if l.client = nil; old == nil {
		return nil
	}
	return old.Close()
}
