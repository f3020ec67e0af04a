package commands

import (
	"math"
	"strconv"

	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// replyString replies with the string at key, or null, and returns its entry.
func (c *Call) replyString(key []byte) (kv.Entry, bool, error) {
	e, ok, err := c.GetString(key)
	if err != nil {
		return e, false, err
	}
	if !ok {
		c.W.Null()
		return e, false, nil
	}
	c.W.Bulk(e.Value)
	return e, true, nil
}

func cmdGet(c *Call) error {
	e, ok, err := c.View.Lookup(c.Args[1])
	if err == nil {
		c.CountLookup(ok)
	}
	if e.Type == kv.TypeLargeString {
		return c.replyLargeValue(c.Args[1], e)
	}
	return c.replyEntry(e, ok, err)
}

func cmdGetSet(c *Call) error {
	if _, _, err := c.replyString(c.Args[1]); err != nil {
		return err
	}
	return c.Txn.Set(c.Args[1], c.Args[2], 0)
}

func cmdGetDel(c *Call) error {
	_, ok, err := c.replyString(c.Args[1])
	if err != nil || !ok {
		return err
	}
	_, err = c.Txn.Delete(c.Args[1])
	return err
}

func cmdSetNX(c *Call) error {
	ok, err := c.View.Exists(c.Args[1])
	if err != nil {
		return err
	}
	if ok {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	return c.Txn.Set(c.Args[1], c.Args[2], 0)
}

// cmdSetEX implements SETEX and PSETEX.
func cmdSetEX(c *Call) error {
	unit := int64(1000)
	if c.Cmd.Name == "psetex" {
		unit = 1
	}
	at, err := c.expireArg(2, unit, true)
	if err != nil {
		return err
	}
	c.W.OK()
	return c.put(c.Args[1], c.Args[3], at)
}

func cmdMGet(c *Call) error {
	c.W.Array(len(c.Args) - 1)
	for _, key := range c.Args[1:] {
		e, ok, err := c.View.Get(key)
		if err != nil {
			return err
		}
		ok = ok && e.Type == kv.TypeString
		c.CountLookup(ok)
		if ok {
			c.W.Bulk(e.Value)
		} else {
			c.W.Null()
		}
	}
	return nil
}

func (c *Call) putAll() error {
	for i := 1; i < len(c.Args); i += 2 {
		if err := c.Txn.Set(c.Args[i], c.Args[i+1], 0); err != nil {
			return err
		}
	}
	return nil
}

func cmdMSet(c *Call) error {
	if len(c.Args)%2 == 0 {
		return c.FailArity()
	}
	c.W.OK()
	return c.putAll()
}

func cmdMSetNX(c *Call) error {
	if len(c.Args)%2 == 0 {
		return c.FailArity()
	}
	for i := 1; i < len(c.Args); i += 2 {
		ok, err := c.View.Exists(c.Args[i])
		if err != nil {
			return err
		}
		if ok {
			c.W.Int(0)
			return nil
		}
	}
	c.W.Int(1)
	return c.putAll()
}

func cmdStrLen(c *Call) error {
	e, ok, err := c.GetString(c.Args[1])
	if err != nil {
		return err
	}
	c.CountLookup(ok)
	c.W.Int(int64(len(e.Value)))
	return nil
}

func cmdAppend(c *Call) error {
	key, tail := c.Args[1], c.Args[2]
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	if !ok {
		c.W.Int(int64(len(tail)))
		return c.Txn.Set(key, tail, 0)
	}
	if len(e.Value)+len(tail) > c.Shared.MaxString {
		return c.Fail(errTooLong)
	}
	c.Scratch = append(append(c.Scratch[:0], e.Value...), tail...)
	c.W.Int(int64(len(c.Scratch)))
	return c.Txn.Set(key, c.Scratch, e.ExpireAt)
}

func cmdSetRange(c *Call) error {
	key, piece := c.Args[1], c.Args[3]
	offset, err := c.IntArg(2)
	if err != nil {
		return err
	}
	if offset < 0 {
		return c.Fail("ERR offset is out of range")
	}
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	if len(piece) == 0 {
		c.W.Int(int64(len(e.Value)))
		return nil
	}
	if offset > int64(c.Shared.MaxString-len(piece)) {
		return c.Fail(errTooLong)
	}
	end := int(offset) + len(piece)
	value := make([]byte, max(end, len(e.Value)))
	copy(value, e.Value)
	copy(value[offset:], piece)
	c.W.Int(int64(len(value)))
	if !ok {
		return c.Txn.Set(key, value, 0)
	}
	return c.Txn.Set(key, value, e.ExpireAt)
}

// cmdGetRange implements GETRANGE and SUBSTR. Both offsets are inclusive, and negative offsets
// count from the end.
func cmdGetRange(c *Call) error {
	from, err := c.IntArg(2)
	if err != nil {
		return err
	}
	to, err := c.IntArg(3)
	if err != nil {
		return err
	}
	e, ok, err := c.GetString(c.Args[1])
	if err != nil {
		return err
	}
	c.CountLookup(ok)
	n := int64(len(e.Value))
	if n == 0 || from < 0 && to < 0 && from > to {
		c.W.Bulk(nil)
		return nil
	}
	if from < 0 {
		from = max(n+from, 0)
	}
	if to < 0 {
		to = max(n+to, 0)
	}
	to = min(to, n-1)
	if from > to {
		c.W.Bulk(nil)
		return nil
	}
	c.W.Bulk(e.Value[from : to+1])
	return nil
}

func cmdIncr(c *Call) error { return c.incrBy(1) }
func cmdDecr(c *Call) error { return c.incrBy(-1) }

func cmdIncrBy(c *Call) error {
	by, err := c.IntArg(2)
	if err != nil {
		return err
	}
	return c.incrBy(by)
}

func cmdDecrBy(c *Call) error {
	by, err := c.IntArg(2)
	if err != nil {
		return err
	}
	if by == math.MinInt64 {
		return c.Fail("ERR decrement would overflow")
	}
	return c.incrBy(-by)
}

func (c *Call) incrBy(by int64) error {
	key := c.Args[1]
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	v := int64(0)
	if ok {
		if v, ok = resp.ParseInt(e.Value); !ok {
			return c.Fail(errNotInt)
		}
	}
	if by < 0 && v < math.MinInt64-by || by > 0 && v > math.MaxInt64-by {
		return c.Fail("ERR increment or decrement would overflow")
	}
	v += by
	c.W.Int(v)
	var digits [20]byte
	return c.Txn.Set(key, strconv.AppendInt(digits[:0], v, 10), e.ExpireAt)
}

func cmdIncrByFloat(c *Call) error {
	key := c.Args[1]
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	var v longDouble
	if ok {
		if v, ok = parseLongDouble(e.Value); !ok {
			return c.Fail(NotFloat)
		}
	}
	by, ok := parseLongDouble(c.Args[2])
	if !ok {
		return c.Fail(NotFloat)
	}
	sum, ok := v.add(by)
	if !ok {
		return c.Fail("ERR increment would produce NaN or Infinity")
	}
	text := sum.format()
	c.W.Bulk(text)
	return c.Txn.Set(key, text, e.ExpireAt)
}
