package main

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// releaseLockScript releases a lock only if the caller holds it.
const releaseLockScript = `if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`

// typedRequests defines the workloads other than SET and GET. Each function returns a client's i-th
// command. They apply only to servers that use the Redis protocol.
var typedRequests = map[string]func(c *typedCaller, i int) []string{
	"QUEUE": func(c *typedCaller, i int) []string { // alternates push and pop
		if i%2 == 0 {
			return []string{"LPUSH", "queue:" + c.randomNumber(100), string(c.w.value)}
		}
		return []string{"RPOP", c.last[1]}
	},
	"SADD": func(c *typedCaller, _ int) []string {
		return []string{"SADD", "set:" + c.randomNumber(c.w.keys), c.randomNumber(100)}
	},
	"HSET": func(c *typedCaller, _ int) []string {
		return []string{"HSET", "hash:" + c.randomNumber(c.w.keys), "field" + c.randomNumber(10), string(c.w.value)}
	},
	"XADD": func(c *typedCaller, _ int) []string {
		return []string{"XADD", "stream:" + c.randomNumber(100), "MAXLEN", "~", "10000", "*", "event", string(c.w.value)}
	},
	"LOCK": func(c *typedCaller, i int) []string { // alternates acquire and release
		if i%2 == 0 {
			return []string{"SET", "lock:" + c.randomNumber(c.w.keys), c.id, "PX", "30000"}
		}
		return []string{"EVALSHA", c.sha, "1", c.last[1], c.id}
	},
	"ZADD": func(c *typedCaller, _ int) []string {
		return []string{"ZADD", "board", c.randomNumber(1e6), c.randomNumber(c.w.keys)}
	},
	"HSETLARGE": func(c *typedCaller, _ int) []string {
		return []string{"HSET", "large", c.randomNumber(c.w.keys), string(c.w.value)}
	},
}

func requests() string {
	names := append(slices.Collect(maps.Keys(typedRequests)), requestSet, requestGet)
	slices.Sort(names)
	return strings.ToLower(strings.Join(names, ", "))
}

// typedCaller is a client for one of typedRequests.
type typedCaller struct {
	*respCaller
	make    func(c *typedCaller, i int) []string
	sha, id string
	last    []string
	count   int
}

func newTyped(r *respCaller, x row) (*typedCaller, error) {
	sum := sha1.Sum([]byte(releaseLockScript))
	c := &typedCaller{respCaller: r, make: typedRequests[x.Request], sha: hex.EncodeToString(sum[:]), id: strconv.FormatUint(r.w.rng.Uint64(), 36)}
	r.buf = appendStrings(r.buf[:0], []string{"SCRIPT", "LOAD", releaseLockScript})
	if _, err := r.Write(r.buf); err != nil {
		return nil, err
	}
	return c, r.skipReply()
}

func (c *typedCaller) randomNumber(n int) string { return strconv.Itoa(c.w.rng.IntN(n)) }

func appendStrings(b []byte, args []string) []byte {
	b = fmt.Appendf(b, "*%d\r\n", len(args))
	for _, a := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(a), a)
	}
	return b
}

func (c *typedCaller) call(_ context.Context, n int) error {
	c.buf = c.buf[:0]
	for range n {
		c.w.setValue()
		c.last = c.make(c, c.count)
		c.count++
		c.buf = appendStrings(c.buf, c.last)
	}
	if c.wait {
		c.buf = append(c.buf, waitCommand...)
	}
	if _, err := c.Write(c.buf); err != nil {
		return err
	}
	for range n {
		if err := c.skipReply(); err != nil {
			return err
		}
	}
	if c.wait {
		return c.replicated()
	}
	return nil
}

// skipReply discards a reply, which must not be an array.
func (c *respConn) skipReply() error {
	b, err := c.line()
	if err != nil || b[0] != '$' || string(b) == "$-1" {
		return err
	}
	n, err := strconv.Atoi(string(b[1:]))
	if err != nil {
		return fmt.Errorf("%w: %q", errReply, b)
	}
	_, err = c.r.Discard(n + 2)
	return err
}
