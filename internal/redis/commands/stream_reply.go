package commands

import (
	"errors"
	"fmt"
	"math"
	"time"

	"repld/internal/base/writelimit"
	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// StreamedArray is an array reply for a key range that is too large to buffer. Its elements are
// counted first, because RESP sends the length before them. They are then written in chunks as the
// client reads them.
type StreamedArray struct {
	it        kv.Iterator
	each      func(it kv.Iterator) bool
	Remaining int64 // keys not yet written
	// When to stop waiting for the client; until then, the state being read cannot be replaced.
	Deadline time.Time
}

// ChunkBytes is the approximate size of the chunks in which replies are sent.
const ChunkBytes = 256 << 10

// streamReplyTimeout limits the total time that a streamed reply waits for its client. After that,
// the rest is buffered like any other reply.
const streamReplyTimeout = 2 * time.Second

// replyKeyRange writes an array reply for the keys of a range. For every key, each either writes
// parts items or returns false to skip the key. The reply has at most limit keys; a negative limit
// means no limit.
func (c *Call) replyKeyRange(o kv.RangeOptions, limit int64, parts int, each func(it kv.Iterator) bool) error {
	if limit < 0 {
		limit = math.MaxInt64
	}
	at, n := c.W.Len(), int64(0)
	err := c.iterate(o, func(it kv.Iterator) bool {
		if each(it) {
			n++
		}
		return n < limit && c.W.Len()-at <= ChunkBytes && !c.W.Overflow()
	})
	if err != nil || c.W.Len()-at <= ChunkBytes && !c.W.Overflow() {
		c.W.InsertArray(at, int(n)*parts)
		return err
	}
	c.W.Truncate(at)
	return c.replyKeyRangeStreamed(o, limit, parts, each)
}

func (c *Call) replyKeyRangeStreamed(o kv.RangeOptions, limit int64, parts int, each func(it kv.Iterator) bool) error {
	if !c.InExec { // a transaction validates its reads
		if err := c.Host.OpenView(true); err != nil {
			return err
		}
	}
	at, n, size := c.W.Len(), int64(0), 0
	err := c.iterate(o, func(it kv.Iterator) bool {
		if each(it) {
			n++
		}
		size += c.W.Len() - at
		fits := size <= c.W.Limit() && !c.W.Overflow()
		if fits {
			c.W.Truncate(at)
		}
		return n < limit && fits
	})
	if err != nil {
		return err
	}
	if size > c.W.Limit() || c.W.Overflow() {
		return c.OutputLimitError()
	}
	c.W.Array(int(n) * parts)
	it, err := c.View.Iter(o)
	if err != nil {
		return err
	}
	l := &StreamedArray{it: it, each: each, Remaining: n, Deadline: time.Now().Add(streamReplyTimeout)}
	return c.streamOrWrite(l, size)
}

// streamOrWrite passes l to the session for streaming if possible, and otherwise writes it now.
// size is the length of its items in bytes.
func (c *Call) streamOrWrite(l *StreamedArray, size int) error {
	if !c.InExec && c.Txn == nil && c.Host.StreamReply(l) {
		return nil
	}
	c.W.Grow(size)
	for l.Remaining > 0 && !c.W.Overflow() && l.WriteNext() {
	}
	if err := l.End(); err != nil || l.Remaining == 0 || c.W.Overflow() {
		return err
	}
	return fmt.Errorf("%w: the value is shorter than its length; run replctl verify", kv.ErrInconsistent)
}

// WriteNext writes the reply items for the next key. It returns false if there are no more keys.
func (l *StreamedArray) WriteNext() bool {
	if !l.it.Next() {
		return false
	}
	if l.each(l.it) {
		l.Remaining--
	}
	return true
}

func (l *StreamedArray) End() error {
	err := l.it.Err()
	if e := l.it.Close(); err == nil {
		err = e
	}
	return err
}

// oversizedReply marks the result of [Call.OutputLimitError].
type oversizedReply struct{ error }

func (e oversizedReply) Unwrap() error { return e.error }

// IsOutputLimitError reports whether err is from [Call.OutputLimitError].
func IsOutputLimitError(err error) bool {
	_, ok := errors.AsType[oversizedReply](err)
	return ok
}

// OutputLimitError returns the error that replaces a reply that exceeds the output limit.
func (c *Call) OutputLimitError() error {
	return oversizedReply{writelimit.ReplyBytes.Mark(
		resp.Errorf("ERR", "the reply is longer than client.output_limit, %d bytes: "+
			"ask for less at a time, with LIMIT, COUNT or fewer keys. Nothing was done", c.W.Limit()))}
}
