package commands

import (
	"fmt"
	"math"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// Listing is an array for the keys of a range that is too long to be held at once. It was counted first, because its length goes before it, and is written in
// pieces that the client takes in between.
type Listing struct {
	it    kv.Iterator
	each  func(it kv.Iterator) bool
	Left  int64     // keys that are still to be written
	Until time.Time // so long the client is waited for: the state that is read cannot be replaced meanwhile
}

// PieceBytes is about how long the pieces are in which replies are sent.
const PieceBytes = 256 << 10

// listWait bounds how long a listing waits for its client in all. What that has not taken by then is kept for it, as any reply.
const listWait = 2 * time.Second

// listKeys answers an array of what each writes for the keys of a range, in so many parts a key; it returns false for a key that it leaves out. At most limit keys are
// answered, all if it is negative.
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
	if !c.InExec { // there is one state only in a transaction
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

// goOn has a listing written after the command, or writes it now.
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

// Next writes what the answer has for the next key; false if there is none.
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

// TooLong answers in the place of a reply over the output limit.
func (c *Call) TooLong() error {
	return resp.Errorf("ERR", "the reply is longer than client.output_limit, %d bytes: ask for less at a time, with LIMIT, COUNT or fewer keys. Nothing was done", c.W.Limit())
}
