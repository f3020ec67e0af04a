package heartbeat

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
)

// maxMessage bounds one message in bytes.
const maxMessage = 64 << 10

// counters holds Seq, Beat.No and Beat.At, the only fields that change between messages while the
// node is idle.
type counters [3]uint64

// allPositive reports whether all counters appear in the JSON as plain digits. A zero is omitted,
// and a time may be negative.
func (c counters) allPositive() bool { return int64(c[0]) > 0 && int64(c[1]) > 0 && int64(c[2]) > 0 }

// counterKeys precede the counters in the JSON. They cannot occur inside a JSON string, where their
// quotes would be escaped.
var counterKeys = [len(counters{})][]byte{[]byte(`{"seq":`), []byte(`,"no":`), []byte(`,"at":`)}

// message is a *Request or a *Response.
type message[M any] interface {
	*M
	// swapCounters sets the counters and returns their previous values.
	swapCounters(counters) counters
}

// jsonTemplate holds the parts of a message's JSON around its counters. A nil template matches no
// message.
type jsonTemplate [][]byte

// newJSONTemplate splits body around the counters c and retains it. It returns nil if a counter is
// missing.
func newJSONTemplate(body []byte, c counters) (s jsonTemplate) {
	for i, key := range counterKeys {
		at := bytes.Index(body, key)
		if at < 0 {
			return nil
		}
		at += len(key)
		n, rest, ok := cutNumber(body[at:])
		if !ok || n != c[i] {
			return nil
		}
		s, body = append(s, body[:at]), rest
	}
	return append(s, body)
}

// fill appends the message with the counters c.
func (s jsonTemplate) fill(to []byte, c counters) []byte {
	for i, n := range c {
		to = strconv.AppendUint(append(to, s[i]...), n, 10)
	}
	return append(to, s[len(c)]...)
}

// match returns the counters of body if the rest of body matches the template.
func (s jsonTemplate) match(body []byte) (c counters, ok bool) {
	if s == nil {
		return c, false
	}
	for i := range c {
		if body, ok = bytes.CutPrefix(body, s[i]); ok {
			c[i], body, ok = cutNumber(body)
		}
		if !ok {
			return c, false
		}
	}
	return c, bytes.Equal(body, s[len(c)])
}

// cutNumber parses a positive number at the start of b.
func cutNumber(b []byte) (n uint64, rest []byte, ok bool) {
	end := 0
	for end < len(b) && '0' <= b[end] && b[end] <= '9' {
		end++
	}
	n, err := strconv.ParseUint(string(b[:end]), 10, 63)
	return n, b[end:], err == nil && b[0] != '0'
}

// codec encodes or decodes one direction of a connection. Most messages differ from the previous
// one only in their counters, and are copied instead of being encoded or decoded. Messages
// therefore share their slices, which callers must not modify.
type codec[M any, P message[M]] struct {
	last, next M // last has zero counters; next is a field to avoid an allocation
	template   jsonTemplate
	buf        []byte
}

func (c *codec[M, P]) write(w io.Writer, m M) error {
	c.next, c.buf = m, append(c.buf[:0], 0, 0, 0, 0)
	if n := P(&c.next).swapCounters(counters{}); c.template != nil && n.allPositive() && reflect.DeepEqual(&c.next, &c.last) {
		c.buf = c.template.fill(c.buf, n)
	} else {
		P(&c.next).swapCounters(n)
		body, err := json.Marshal(&c.next)
		if err != nil {
			return err
		}
		c.saveAsPrevious(body)
		c.buf = append(c.buf, body...)
	}
	size := len(c.buf) - 4
	if size > maxMessage {
		return errTooLong(size)
	}
	binary.LittleEndian.PutUint32(c.buf, uint32(size))
	_, err := w.Write(c.buf)
	return err
}

// readBody reads the next message. The result is valid until the next call.
func (c *codec[M, P]) readBody(r io.Reader) ([]byte, error) {
	if err := c.readFull(r, 4); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(c.buf)
	if size > maxMessage {
		return nil, errTooLong(int(size))
	}
	err := c.readFull(r, int(size))
	return c.buf, err
}

// decode decodes the message that readBody has returned.
func (c *codec[M, P]) decode() (m M, err error) {
	if n, ok := c.template.match(c.buf); ok {
		c.next = c.last
		P(&c.next).swapCounters(n)
		return c.next, nil
	}
	c.next = m // empty
	if err := json.Unmarshal(c.buf, &c.next); err != nil {
		return m, err
	}
	c.saveAsPrevious(bytes.Clone(c.buf))
	return c.next, nil
}

// readFull reads n bytes into buf.
func (c *codec[M, P]) readFull(r io.Reader, n int) error {
	c.buf = slices.Grow(c.buf[:0], n)[:n]
	_, err := io.ReadFull(r, c.buf)
	return err
}

// saveAsPrevious stores next, whose JSON is body, as the previous message.
func (c *codec[M, P]) saveAsPrevious(body []byte) {
	c.last = c.next
	c.template = newJSONTemplate(body, P(&c.last).swapCounters(counters{}))
}

func errTooLong(size int) error {
	return fmt.Errorf("heartbeat of %d bytes is above the limit of %d", size, maxMessage)
}
