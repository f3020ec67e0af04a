package commands

import (
	"bytes"

	"repld/internal/kv"
)

// cmdKVRange implements KV.RANGE start end [LIMIT n] [REV]. It returns at most n keys k with start
// <= k < end in byte order, descending with REV. A start of "-" or an end of "+" is unbounded. The
// RESP2 reply is a flat array of keys and values. The RESP3 reply is an array of pairs, because
// most clients lose the order of a map.
func cmdKVRange(c *Call) error {
	limit, o := int64(-1), kv.RangeOptions{}
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "rev"):
			o.Reverse = true
		case c.ArgIs(i, "limit") && i+1 < len(c.Args):
			i++
			n, err := c.IntArg(i)
			if err != nil {
				return err
			}
			if n < 0 {
				return c.Fail("ERR LIMIT can't be negative")
			}
			limit = n
		default:
			return c.Fail(SyntaxError)
		}
	}
	if lower := c.Args[1]; string(lower) != "-" {
		o.Lower = lower
	}
	if upper := c.Args[2]; string(upper) != "+" {
		o.Upper = upper
	}
	if limit == 0 || o.Upper != nil && bytes.Compare(o.Lower, o.Upper) >= 0 {
		c.W.Array(0)
		return nil
	}
	return c.kvRange(o, limit)
}

func (c *Call) kvRange(o kv.RangeOptions, limit int64) error {
	pairs, parts := c.W.Proto() == 3, 2
	if pairs {
		parts = 1
	}
	return c.replyKeyRange(o, limit, parts, func(it kv.Iterator) bool {
		e := it.Entry()
		if e.Type != kv.TypeString {
			return false
		}
		if pairs {
			c.W.Array(2)
		}
		c.W.Bulk(it.Key())
		c.W.Bulk(e.Value)
		return true
	})
}
