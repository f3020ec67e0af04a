package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// lazyClient holds the etcd client, which is created on first use. Creating a client with
// credentials performs a login and so requires etcd to be reachable.
type lazyClient struct {
	lock   chan struct{} // guards client
	client *clientv3.Client
}

func newLazyClient() lazyClient { return lazyClient{lock: make(chan struct{}, 1)} }

// gRPC pings at most every 10 s, whatever is configured, and etcd closes connections that are
// pinged while idle. A connection that does not accept sent data is closed after the timeout even
// without a ping.
const (
	pingInterval = 10 * time.Second
	pingTimeout  = 2 * time.Second
)

func (s *Store) config(ctx context.Context) clientv3.Config {
	config := clientv3.Config{
		Endpoints: s.o.Endpoints, Username: s.o.Username, Password: s.o.Password, TLS: s.o.TLS, Context: ctx, Logger: zap.NewNop(),
		DialTimeout: s.o.Timeout, DialKeepAliveTime: pingInterval, DialKeepAliveTimeout: pingTimeout,
	}
	if config.Username != "" {
		config.DialOptions = []grpc.DialOption{grpc.WithChainUnaryInterceptor(loginWithoutToken(config))}
	}
	return config
}

// loginWithoutToken repeats a login on a new connection if etcd has refused it for its token. The
// client sends its former token even with a login, and etcd 3.4 checks that first. The client would
// then never log in again after a restart of etcd.
func loginWithoutToken(config clientv3.Config) grpc.UnaryClientInterceptor {
	config.Username, config.Password = "", ""
	return func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		err := invoke(ctx, method, request, reply, conn, options...)
		_, isLogin := request.(*etcdserverpb.AuthenticateRequest)
		if !isLogin || !errors.Is(rpctypes.Error(err), rpctypes.ErrInvalidAuthToken) {
			return err
		}
		anonymous := config
		anonymous.Context = ctx
		client, err := clientv3.New(anonymous)
		if err != nil {
			return err
		}
		defer client.Close()
		return client.ActiveConnection().Invoke(ctx, method, request, reply, options...)
	}
}

// client returns the client, creating it and logging in if necessary. It returns when ctx ends.
func (s *Store) client(ctx context.Context) (*clientv3.Client, error) {
	l := &s.conn
	select {
	case l.lock <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { <-l.lock }()
	if l.client != nil {
		return l.client, nil
	}
	clientCtx, cancel := context.WithCancel(s.ctx)
	stop := context.AfterFunc(ctx, cancel)
	client, err := clientv3.New(s.config(clientCtx))
	if err != nil {
		cancel()
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	if !stop() { // ctx has ended, which also canceled the client
		_ = client.Close()
		return nil, context.Cause(ctx)
	}
	l.client = client
	return client, nil
}

func (l *lazyClient) close() error {
	l.lock <- struct{}{}
	defer func() { <-l.lock }()
	if l.client == nil {
		return nil
	}
	return l.client.Close()
}

// SetPassword changes the password for future logins. Requests in flight under the old login are
// repeated.
func (s *Store) SetPassword(password string) error {
	l := &s.conn
	l.lock <- struct{}{}
	defer func() { <-l.lock }()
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
