package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// replyError is an error reply. The connection remains usable.
type replyError struct{ text string }

func (r *replyError) Error() string { return r.text }

func asReplyError(err error, r **replyError) bool { return errors.As(err, r) }

// redisConn speaks RESP on a unix socket.
type redisConn struct {
	c       net.Conn
	r       *bufio.Reader
	timeout time.Duration // per request
	wait    bool          // send WAIT 1 after each SET, so that a replica has the write
}

func dialRedis(socket string, timeout time.Duration, wait bool) (conn, error) {
	return dialRedisAt(new(net.Dialer).DialContext, "unix", socket, timeout, wait)
}

func dialRedisAt(dial dialFunc, network, addr string, timeout time.Duration, wait bool) (*redisConn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c, err := dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &redisConn{c: c, r: bufio.NewReader(c), timeout: timeout, wait: wait}, nil
}

func (c *redisConn) close() { _ = c.c.Close() }

// do sends one or more commands and returns the last reply. The first error reply is returned as
// the error.
func (c *redisConn) do(cmds ...string) (last string, err error) {
	all, err := c.pipeline(cmds)
	if len(all) > 0 {
		last = all[len(all)-1]
	}
	return last, err
}

// pipeline sends commands and returns their replies, with "" for null. The first error reply is
// returned as the error.
func (c *redisConn) pipeline(cmds []string) (all []string, err error) {
	_ = c.c.SetDeadline(time.Now().Add(c.timeout))
	if _, err := c.c.Write([]byte(strings.Join(cmds, "\r\n") + "\r\n")); err != nil {
		return nil, err
	}
	var first error
	for range cmds {
		text, err := c.reply()
		var refused *replyError
		switch {
		case asReplyError(err, &refused) && first == nil:
			first = err
		case err != nil && refused == nil:
			return nil, err
		}
		all = append(all, text)
	}
	return all, first
}

func (c *redisConn) reply() (string, error) {
	line, err := c.r.ReadString('\n')
	if err != nil {
		return "", err
	}
	line = strings.TrimRight(line, "\r\n")
	switch {
	case strings.HasPrefix(line, "-"):
		return "", &replyError{line[1:]}
	case strings.HasPrefix(line, "$-1"):
		return "", nil
	case !strings.HasPrefix(line, "$"):
		return line, nil
	}
	n, err := strconv.Atoi(line[1:])
	if err != nil {
		return "", err
	}
	text := make([]byte, n+2)
	if _, err := io.ReadFull(c.r, text); err != nil {
		return "", err
	}
	return string(text[:n]), nil
}

func (c *redisConn) set(key string, n int) error {
	set := fmt.Sprintf("SET %s %d", key, n)
	if !c.wait {
		_, err := c.do(set)
		return err
	}
	copies, err := c.do(set, "WAIT 1 90")
	if err == nil && copies == ":0" {
		return &replyError{"no copy in time"}
	}
	return err
}

func (c *redisConn) get(keys []string) ([]int, error) {
	var cmds []string
	for _, k := range keys {
		cmds = append(cmds, "GET "+k)
	}
	all, err := c.pipeline(cmds)
	if err != nil {
		return nil, err
	}
	have := make([]int, len(keys))
	for i, text := range all {
		if text == "" {
			continue
		}
		if have[i], err = strconv.Atoi(text); err != nil {
			return nil, err
		}
	}
	return have, nil
}
