package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"repld/test/support/etcd"
)

// startEtcd starts three members with etcd's defaults. Each client has its own connection to the
// leader.
func startEtcd(ctx context.Context, o options, dir string) (*deployment, error) {
	run := &deployment{}
	members, err := etcd.Members(dir, "127.0.0.1", "127.0.0.1", "127.0.0.1")
	if err != nil {
		return run, err
	}
	for i, m := range members {
		name := fmt.Sprint("e", i)
		args := append(m.Args, "--quota-backend-bytes", fmt.Sprint(8<<30))
		log := filepath.Join(o.dir, name+".log")
		if err := run.launch(program("etcd "+name, log, o.program("etcd"), args...)); err != nil {
			return run, err
		}
	}
	var leader string
	err = poll(ctx, run, func(ctx context.Context) bool {
		for _, m := range members {
			if isLeader(ctx, m.URL) {
				leader = m.URL
			}
		}
		return leader != ""
	})
	run.open = func(ctx context.Context, x row, w *generator) (caller, error) {
		return dialEtcd(ctx, leader, x.get(), w)
	}
	run.fill = func(ctx context.Context, o options) error { return fillEtcd(ctx, leader, o) }
	return run, err
}

func isLeader(ctx context.Context, url string) bool {
	c, err := newEtcdClient(url)
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leads, _ := etcdLeads(ctx, c)
	return leads
}

// etcdLeads reports whether the client's member is the leader. It is an error if it knows none.
func etcdLeads(ctx context.Context, c *clientv3.Client) (bool, error) {
	// Client.Status would open another connection.
	st, err := etcdserverpb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &etcdserverpb.StatusRequest{})
	if err != nil {
		return false, err
	}
	if st.Leader == 0 {
		return false, errors.New("no leader")
	}
	return st.Leader == st.Header.MemberId, nil
}

func newEtcdClient(url string, options ...grpc.DialOption) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints: []string{url}, DialTimeout: 5 * time.Second, DialOptions: options, Logger: zap.NewNop(),
	})
}

// etcdCaller is one client; gets are linearizable, as etcd's are by default.
type etcdCaller struct {
	c   *clientv3.Client
	get bool
	w   *generator
	end time.Time
}

func dialEtcd(ctx context.Context, url string, get bool, w *generator) (caller, error) {
	c, err := newEtcdClient(url)
	if err != nil {
		return nil, err
	}
	// The first request opens the connection, so send one before measuring.
	if _, err := c.Get(ctx, "none"); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &etcdCaller{c: c, get: get, w: w}, nil
}

func (e *etcdCaller) setDeadline(t time.Time) error { e.end = t; return nil }
func (e *etcdCaller) close()                        { _ = e.c.Close() }

func (e *etcdCaller) call(ctx context.Context, n int) error {
	ctx, cancel := context.WithDeadline(ctx, e.end)
	defer cancel()
	for range n {
		e.w.next()
		if !e.get {
			if _, err := e.c.Put(ctx, string(e.w.key), string(e.w.value)); err != nil {
				return err
			}
			continue
		}
		got, err := e.c.Get(ctx, string(e.w.key))
		if err == nil && len(got.Kvs) != 1 {
			err = errMissing
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fillEtcd writes all keys, in transactions of etcd's default maximum size.
func fillEtcd(ctx context.Context, url string, o options) error {
	const most = 128
	c, err := newEtcdClient(url)
	if err != nil {
		return err
	}
	defer c.Close()
	w := newGenerator(1e6, o.keys, o.value)
	for n := 0; n < o.keys; {
		var ops []clientv3.Op
		for ; n < o.keys && len(ops) < most; n++ {
			w.setKey(n)
			w.setValue()
			ops = append(ops, clientv3.OpPut(string(w.key), string(w.value)))
		}
		if _, err := c.Txn(ctx).Then(ops...).Commit(); err != nil {
			return err
		}
	}
	return nil
}
