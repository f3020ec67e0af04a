package commands

import (
	"time"

	"repld/internal/kv"
)

// A large string is streamed in chunks as the client reads it, so the whole value is never in
// memory.

// ReplyLargeValue replies with a large string that View.Lookup has found.
func (c *Call) ReplyLargeValue(key []byte, e kv.Entry) error {
	if !c.InExec && c.Txn == nil { // otherwise the view is already consistent
		if err := c.Host.OpenView(true); err != nil {
			return err
		}
		var ok bool
		var err error
		if e, ok, err = c.View.Lookup(key); err != nil || !ok || e.Type != kv.TypeLargeString {
			return c.ReplyEntry(e, ok, err)
		}
	}
	n, err := kv.LargeStringLen(e.Value)
	if err != nil {
		return err
	}
	if n > c.W.Limit() {
		return c.OutputLimitError()
	}
	if err := kv.CheckLastChunk(c.View, e); err != nil {
		return err
	}
	c.W.BulkHead(n)
	left := n
	l := &StreamedArray{it: kv.Chunks(c.View, e), Remaining: 1, Deadline: time.Now().Add(streamReplyTimeout)}
	l.each = func(it kv.Iterator) bool {
		chunk := it.Entry().Value
		c.W.Raw(chunk)
		if left -= len(chunk); left == 0 {
			c.W.Raw(crlf)
		}
		return left == 0
	}
	return c.streamOrWrite(l)
}

var crlf = []byte("\r\n")

// ReplyEntry replies with the result of a string lookup.
func (c *Call) ReplyEntry(e kv.Entry, ok bool, err error) error {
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
