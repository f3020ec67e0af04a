package commands

import (
	"time"

	"repld/internal/kv"
)

// A large string is streamed in chunks as the client reads it, so the whole value is never in
// memory.

// ReplyLargeValue replies with a large string that View.Lookup has found.
func (c *Call) ReplyLargeValue(key []byte, e kv.Entry) error {
	if kv.ValueLen(e) < kv.LargeStringBytes { // not worth a snapshot
		return c.ReplyString(e)
	}
	if !c.InExec && c.Txn == nil { // otherwise the caller ensures one state
		if err := c.Host.OpenView(true); err != nil {
			return err
		}
		var ok bool
		var err error
		if e, ok, err = c.View.Lookup(key); err != nil || !ok || e.Type != kv.TypeLargeString {
			return c.ReplyEntry(e, ok, err)
		}
	}
	s, err := kv.OpenString(c.View, e)
	if err != nil {
		return err
	}
	if s.Len() > c.W.Limit() {
		return c.OutputLimitError()
	}
	pieces, err := s.Pieces()
	if err != nil {
		return err
	}
	left := s.Len()
	c.W.BulkHead(left)
	l := &StreamedArray{it: pieces, Remaining: 1, Deadline: time.Now().Add(streamReplyTimeout)}
	l.each = func(it kv.Iterator) bool {
		chunk := it.Entry().Value
		if c.W.Len() < len(chunk) { // a new buffer, which small appends would copy many times
			c.W.Grow(min(left, ChunkBytes+len(chunk)) + len(crlf))
		}
		c.W.Raw(chunk)
		if left -= len(chunk); left == 0 {
			c.W.Raw(crlf)
		}
		return left == 0
	}
	return c.streamOrWrite(l, left+len(crlf))
}

// ReplyString copies a string of any size that View.Lookup has found into the reply.
func (c *Call) ReplyString(e kv.Entry) error {
	if e.Type == kv.TypeString {
		c.W.Bulk(e.Value)
		return nil
	}
	c.MultiRow = true
	s, err := kv.OpenString(c.View, e)
	if err != nil {
		return err
	}
	return c.ReplyRange(s, 0, s.Len())
}

// ReplyRange replies with the bytes [from, to) of s.
func (c *Call) ReplyRange(s kv.String, from, to int) error {
	if to-from > c.W.Limit() {
		return c.OutputLimitError()
	}
	c.W.BulkHead(to - from)
	c.W.Grow(to - from + len(crlf))
	err := s.Each(from, to, func(_ int, piece []byte) bool { c.W.Raw(piece); return true })
	c.W.Raw(crlf)
	return err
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

// OpenString is like GetString, but reads no chunk of a large string.
func (c *Call) OpenString(key []byte) (s kv.String, ok bool, err error) {
	e, ok, err := c.View.Lookup(key)
	switch {
	case err != nil || !ok:
		return s, false, err
	case e.Type != kv.TypeString && e.Type != kv.TypeLargeString:
		return s, false, c.Fail(WrongType)
	}
	c.MultiRow = c.MultiRow || e.Rows != 0
	s, err = kv.OpenString(c.View, e)
	return s, err == nil, err
}

// SetRange overwrites a part of s, the string at key, and extends it if necessary.
func (c *Call) SetRange(key []byte, s kv.String, offset int, part []byte) error {
	c.Txn.MarkComputed()
	edit, err := c.Txn.EditString(key, s, offset+len(part))
	if err != nil {
		return err
	}
	if err := edit.WriteAt(part, offset); err != nil {
		return err
	}
	return edit.Save()
}
