package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// counterConn writes and reads integers on one node. It remains usable after [errRefused].
type counterConn interface {
	set(key string, n int) error
	get(keys []string) ([]int, error) // 0 for a missing key
	Close() error
}

// respCounters is a [counterConn] to repld or Redis.
type respCounters struct {
	*respConn
	timeout time.Duration // per request
	wait    string        // the WAIT command that follows each SET, if any
}

func dialRespCounters(socket string, timeout time.Duration, wait string) (counterConn, error) {
	c, err := dialResp(socket)
	if err != nil {
		return nil, err
	}
	return respCounters{c, timeout, wait}, nil
}

func (c respCounters) send(request []byte) error {
	if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return err
	}
	_, err := c.Write(request)
	return err
}

func (c respCounters) set(key string, n int) error {
	request := fmt.Appendf(nil, "SET %s %d\r\n", key, n)
	if c.wait != "" {
		request = append(request, c.wait+"\r\n"...)
	}
	if err := c.send(request); err != nil {
		return err
	}
	refusal := c.simple("+OK")
	if c.wait == "" || refusal != nil && !isRefusal(refusal) {
		return refusal
	}
	copies, err := c.line()
	switch {
	case err != nil && !isRefusal(err):
		return err
	case string(copies) == ":0":
		err = errRefused("no copy in time")
	}
	return cmp.Or(refusal, err)
}

func isRefusal(err error) bool { return errors.As(err, new(errRefused)) }

func (c respCounters) get(keys []string) ([]int, error) {
	var request, value []byte
	for _, key := range keys {
		request = fmt.Appendf(request, "GET %s\r\n", key)
	}
	if err := c.send(request); err != nil {
		return nil, err
	}
	counters := make([]int, len(keys))
	for i := range keys {
		err := c.bulk(&value)
		if err == nil {
			counters[i], err = strconv.Atoi(string(value))
		}
		if err != nil && !errors.Is(err, errMissing) {
			return nil, err
		}
	}
	return counters, nil
}

// etcdCounters is a [counterConn] to etcd.
type etcdCounters struct{ *clientv3.Client }

func (c etcdCounters) set(key string, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	_, err := c.Put(ctx, key, strconv.Itoa(n))
	return err
}

func (c etcdCounters) get(keys []string) ([]int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	counters := make([]int, len(keys))
	for i, key := range keys {
		got, err := c.Get(ctx, key)
		if err == nil && len(got.Kvs) > 0 {
			counters[i], err = strconv.Atoi(string(got.Kvs[0].Value))
		}
		if err != nil {
			return nil, err
		}
	}
	return counters, nil
}
