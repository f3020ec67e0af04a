package commands

import (
	"time"

	"repld/internal/kv"
)

// A large string is streamed in chunks as the client reads it, so the whole value is never in
// memory.

// replyLargeValue replies with a large string that View.Lookup has found.
func (c *Call) replyLong(key []byte, e kv.Entry) error {
	if !c.InExec && c.Txn == nil { // otherwise the view is already consistent
		if err := c.Host.OpenView(true); err != nil {
			return err
		}
		var ok bool
		var err error
		if e, ok, err = c.View.Look(key); err != nil || !ok || e.Type != kv.TypeLong {
			return c.replyFound(e, ok, err)
		}
	}
	n, err := kv.LongLen(e.Value)
	if err != nil {
		return err
	}
	if n > c.W.Limit() {
		return c.TooLong()
	}
	if err := kv.CheckLastChunk(c.View, e); err != nil {
		return err
	}
	c.W.BulkHead(n)
	left := n
	l := &Listing{it: kv.Chunks(c.View, e), Left: 1, Until: time.Now().Add(listWait)}
	l.each = func(it kv.Iterator) bool {
		piece := it.Entry().Value
		c.W.Raw(piece)
		if left -= len(piece); left == 0 {
			c.W.Raw(lineEnd)
		}
		return left == 0
	}
	return c.goOn(l)
}

var lineEnd = []byte("\r\n")

// replyEntry replies with the result of a string lookup.
func (c *Call) replyFound(e kv.Entry, ok bool, err error) error {
	switch {
	case err != nil:
		return err
	case !ok:
		c.W.Null()
	case e.Type != kv.TypeString:
		return c.Fail(WrongType)
	default:
		c.W.Bulk(e.Value)
	}
	return nil
}
