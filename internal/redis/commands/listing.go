package commands

import (
	"fmt"
	"math"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// StreamedArray is an array reply for a key range that is too large to buffer. Its elements are
// counted first, because RESP sends the length before them. They are then written in chunks as the
// client reads them.
type Listing struct {
	it    kv.Iterator
	each  func(it kv.Iterator) bool
	Left  int64     // keys not yet written
	Until time.Time // when to stop waiting for the client; until then, the state being read cannot be replaced
}

// ChunkBytes is the approximate size of the chunks in which replies are sent.
const PieceBytes = 256 << 10

// streamReplyTimeout limits the total time that a streamed reply waits for its client. After that,
// the rest is buffered like any other reply.
const listWait = 2 * time.Second

// listKeys writes an array reply for the keys of a range. For every key, each either writes parts
// items or returns false to skip the key. The reply has at most limit keys; a negative limit means
// no limit.
func (c *Call) listKeys(o kv.RangeOptions, limit int64, parts int, each func(it kv.Iterator) bool) error {
	if limit < 0 {
		limit = math.MaxInt64
	}
	at, n := c.W.Len(), int64(0)
	err := c.walk(o, func(it kv.Iterator) bool {
		if each(it) {
			n++
		}
		return n < limit && c.W.Len()-at <= PieceBytes && !c.W.Overflow()
	})
	if err != nil || c.W.Len()-at <= PieceBytes && !c.W.Overflow() {
		c.W.InsertArray(at, int(n)*parts)
		return err
	}
	c.W.Truncate(at)
	return c.listLong(o, limit, parts, each)
}

func (c *Call) listLong(o kv.RangeOptions, limit int64, parts int, each func(it kv.Iterator) bool) error {
	if !c.InExec { // a transaction already reads from one snapshot
		if err := c.Host.OpenView(true); err != nil {
			return err
		}
	}
	at, n, size := c.W.Len(), int64(0), 0
	err := c.walk(o, func(it kv.Iterator) bool {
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
		return c.TooLong()
	}
	c.W.Array(int(n) * parts)
	if c.InExec {
		c.W.Grow(size)
	}
	it, err := c.View.Iter(o)
	if err != nil {
		return err
	}
	l := &Listing{it: it, each: each, Left: n, Until: time.Now().Add(listWait)}
	return c.goOn(l)
}

// streamOrWrite passes l to the session for streaming if possible, and otherwise writes it now.
func (c *Call) goOn(l *Listing) error {
	if !c.InExec && c.Txn == nil && c.Host.GoOn(l) {
		return nil
	}
	for l.Left > 0 && l.Next() {
	}
	if err := l.End(); err != nil || l.Left == 0 {
		return err
	}
	return fmt.Errorf("%w: the value is shorter than its length; run replctl verify", kv.ErrInconsistent)
}

// Next writes the reply items for the next key. It returns false if there are no more keys.
func (l *Listing) Next() bool {
	if !l.it.Next() {
		return false
	}
	if l.each(l.it) {
		l.Left--
	}
	return true
}

func (l *Listing) End() error {
	err := l.it.Err()
	if e := l.it.Close(); err == nil {
		err = e
	}
	return err
}

// OutputLimitError returns the error that replaces a reply that exceeds the output limit.
func (c *Call) TooLong() error {
	return resp.Errorf("ERR", "the reply is longer than client.output_limit, %d bytes: ask for less at a time, with LIMIT, COUNT or fewer keys. Nothing was done", c.W.Limit())
}
