package str

import (
	"math"
	"strconv"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// Commands returns the string commands.
func Commands() []*commands.Command {
	const multi, incr = "request_policy:multi_shard", commands.Write | commands.DenyOOM | commands.Fast
	keysKV := commands.KeyArgRange{First: 1, Last: -1, Step: 2}
	group := []*commands.Command{
		{Name: "get", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "1.0.0", Doc: "Returns the string of a key.", Do: cmdGet},
		{Name: "set", Arity: -3, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW access update variable_flags", Access: keyAccessOfSet, Since: "1.0.0", Doc: "Sets the string of a key, with conditions and expiry.", Do: cmdSet},
		{Name: "setnx", Arity: 3, Flags: incr, Keys: commands.Key1, Specs: "OW insert", Since: "1.0.0", Doc: "Sets the string of a key that does not exist.", Do: cmdSetNX},
		{Name: "setex", Arity: 4, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "OW update", Since: "2.0.0", Doc: "Sets the string and expiry in seconds of a key.", Do: cmdSetEX},
		{Name: "psetex", Arity: 4, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "OW update", Since: "2.6.0", Doc: "Sets the string and expiry in milliseconds of a key.", Do: cmdSetEX},
		{Name: "getset", Arity: 3, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Sets the string of a key and returns the previous value.", Do: cmdGetSet},
		{Name: "getdel", Arity: 2, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access delete", Since: "6.2.0", Doc: "Returns the string of a key and deletes the key.", Do: cmdGetDel},
		{Name: "getex", Arity: -2, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access update", Since: "6.2.0", Doc: "Returns the string of a key and changes its expiry.", Do: cmdGetEX},
		{Name: "mget", Arity: -2, Flags: commands.Read | commands.Fast | commands.Pin, Keys: commands.KeysAll, Specs: "RO access", Tips: multi, Since: "1.0.0", Doc: "Atomically returns the strings of several keys.", Do: cmdMGet},
		{Name: "mset", Arity: -3, Flags: commands.Write | commands.DenyOOM, Keys: keysKV, Specs: "OW update", Tips: multi + " response_policy:all_succeeded", Since: "1.0.1", Doc: "Sets the strings of several keys, atomically.", Do: cmdMSet},
		{Name: "msetnx", Arity: -3, Flags: commands.Write | commands.DenyOOM, Keys: keysKV, Specs: "OW insert", Tips: multi + " response_policy:agg_min", Since: "1.0.1", Doc: "Sets the strings of several keys if none exists.", Do: cmdMSetNX},
		{Name: "append", Arity: 3, Flags: incr, Keys: commands.Key1, Specs: "RW insert", Since: "2.0.0", Doc: "Appends to the string of a key.", Do: cmdAppend},
		{Name: "strlen", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "2.2.0", Doc: "Returns the length of the string of a key.", Do: cmdStrLen},
		{Name: "getrange", Arity: 4, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "2.4.0", Doc: "Returns part of the string of a key.", Do: cmdGetRange},
		{Name: "substr", Arity: 4, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "1.0.0", Doc: "Returns part of the string of a key (old name of GETRANGE).", Do: cmdGetRange},
		{Name: "lcs", Arity: -3, Flags: commands.Read | commands.Pin, Keys: commands.KeyPair, Specs: "RO access @1:1", Since: "7.0.0", Doc: "Returns the longest common subsequence of two strings.", Do: cmdLCS},
		{Name: "setrange", Arity: 4, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW update", Since: "2.2.0", Doc: "Overwrites part of the string of a key.", Do: cmdSetRange},
		{Name: "incr", Arity: 2, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Increments the integer value of a key by 1.", Do: cmdIncr},
		{Name: "decr", Arity: 2, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Decrements the integer value of a key by 1.", Do: cmdDecr},
		{Name: "incrby", Arity: 3, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Increments the integer value of a key by a number.", Do: cmdIncrBy},
		{Name: "decrby", Arity: 3, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "1.0.0", Doc: "Decrements the integer value of a key by a number.", Do: cmdDecrBy},
		{Name: "incrbyfloat", Arity: 3, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "2.6.0", Doc: "Increments the floating-point value of a key by a number.", Do: cmdIncrByFloat},
		{Name: "increx", Arity: -2, Flags: incr, Keys: commands.Key1, Specs: "RW access update", Since: "8.8.0", Doc: "Increments the value of a key within bounds and may change its expiry.", Do: cmdIncrEX},
		{Name: "msetex", Arity: -4, Flags: commands.Write | commands.DenyOOM | commands.MovableKeys, Specs: "OW update @1#2", Tips: multi + " response_policy:all_succeeded", Since: "8.4.0", Doc: "Sets the strings of several keys atomically, with conditions and expiry.", Do: cmdMSetEX},
		{Name: "digest", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "8.4.0", Doc: "Returns the XXH3 hash of the string of a key.", Do: cmdDigest},
		{Name: "delex", Arity: -2, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete variable_flags", Access: keyAccessOfDelEX, Since: "8.4.0", Doc: "Deletes a key if its string or digest meets a condition.", Do: cmdDelEX},
		{Name: "delifeq", Arity: 3, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RM delete", Since: "9.0.0", Doc: "Deletes a key if it holds the given string.", Do: cmdDelIfEq},
	}
	return commands.WithDocGroup("string", group)
}

const errTooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"

// replyString replies with the string at key, or null, and returns its entry.
func replyString(c *commands.Call, key []byte) (kv.Entry, bool, error) {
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

func cmdGet(c *commands.Call) error {
	e, ok, err := c.View.Lookup(c.Args[1])
	if err == nil {
		c.CountHitOrMiss(ok)
	}
	if e.Type == kv.TypeLargeString {
		return c.ReplyLargeValue(c.Args[1], e)
	}
	return c.ReplyEntry(e, ok, err)
}

func cmdGetSet(c *commands.Call) error {
	if _, _, err := replyString(c, c.Args[1]); err != nil {
		return err
	}
	return c.Txn.Set(c.Args[1], c.Args[2], 0)
}

func cmdGetDel(c *commands.Call) error {
	_, ok, err := replyString(c, c.Args[1])
	if err != nil || !ok {
		return err
	}
	_, err = c.Txn.Delete(c.Args[1])
	return err
}

func cmdSetNX(c *commands.Call) error {
	ok, err := useIfExists(c, c.Args[1])
	if err != nil {
		return err
	}
	if ok {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	c.Txn.MarkComputed()
	return c.Txn.Set(c.Args[1], c.Args[2], 0)
}

// cmdSetEX implements SETEX and PSETEX.
func cmdSetEX(c *commands.Call) error {
	unit := int64(1000)
	if c.Cmd.Name == "psetex" {
		unit = 1
	}
	at, err := expireArg(c, 2, unit, true)
	if err != nil {
		return err
	}
	c.W.OK()
	return put(c, c.Args[1], c.Args[3], at)
}

func cmdMGet(c *commands.Call) error {
	c.W.Array(len(c.Args) - 1)
	for _, key := range c.Args[1:] {
		e, ok, err := c.View.Lookup(key)
		if err != nil || c.W.Overflow() {
			return err
		}
		ok = ok && (e.Type == kv.TypeString || e.Type == kv.TypeLargeString)
		c.CountHitOrMiss(ok)
		if !ok {
			c.W.Null()
		} else if err := c.ReplyString(e); err != nil {
			return err
		}
	}
	return nil
}

func putAll(c *commands.Call) error {
	for i := 1; i < len(c.Args); i += 2 {
		if err := c.Txn.Set(c.Args[i], c.Args[i+1], 0); err != nil {
			return err
		}
	}
	return nil
}

func cmdMSet(c *commands.Call) error {
	if len(c.Args)%2 == 0 {
		return c.FailArity()
	}
	c.W.OK()
	return putAll(c)
}

func cmdMSetNX(c *commands.Call) error {
	if len(c.Args)%2 == 0 {
		return c.FailArity()
	}
	for i := 1; i < len(c.Args); i += 2 {
		ok, err := useIfExists(c, c.Args[i])
		if err != nil {
			return err
		}
		if ok {
			c.W.Int(0)
			return nil
		}
	}
	c.W.Int(1)
	c.Txn.MarkComputed()
	return putAll(c)
}

func cmdStrLen(c *commands.Call) error {
	s, ok, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(ok)
	c.W.Int(int64(s.Len()))
	return nil
}

func cmdAppend(c *commands.Call) error {
	key, tail := c.Args[1], c.Args[2]
	s, ok, err := c.OpenString(key)
	if err != nil {
		return err
	}
	if !ok {
		c.W.Int(int64(len(tail)))
		c.Txn.MarkComputed()
		return c.Txn.Set(key, tail, 0)
	}
	if s.Len()+len(tail) > c.Shared.MaxString {
		return c.Fail(errTooLong)
	}
	c.W.Int(int64(s.Len() + len(tail)))
	return c.SetRange(key, s, s.Len(), tail)
}

func cmdSetRange(c *commands.Call) error {
	key, piece := c.Args[1], c.Args[3]
	offset, err := c.IntArg(2)
	if err != nil {
		return err
	}
	if offset < 0 {
		return c.Fail("ERR offset is out of range")
	}
	s, _, err := c.OpenString(key)
	if err != nil {
		return err
	}
	if len(piece) == 0 {
		c.W.Int(int64(s.Len()))
		return nil
	}
	if offset > int64(c.Shared.MaxString-len(piece)) {
		return c.Fail(errTooLong)
	}
	c.W.Int(int64(max(int(offset)+len(piece), s.Len())))
	return c.SetRange(key, s, int(offset), piece)
}

// cmdGetRange implements GETRANGE and SUBSTR. Both offsets are inclusive, and negative offsets
// count from the end.
func cmdGetRange(c *commands.Call) error {
	from, err := c.IntArg(2)
	if err != nil {
		return err
	}
	to, err := c.IntArg(3)
	if err != nil {
		return err
	}
	s, ok, err := c.OpenString(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(ok)
	n := int64(s.Len())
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
	return c.ReplyRange(s, int(from), int(to)+1)
}

func cmdIncr(c *commands.Call) error { return incrBy(c, 1) }
func cmdDecr(c *commands.Call) error { return incrBy(c, -1) }

func cmdIncrBy(c *commands.Call) error {
	by, err := c.IntArg(2)
	if err != nil {
		return err
	}
	return incrBy(c, by)
}

func cmdDecrBy(c *commands.Call) error {
	by, err := c.IntArg(2)
	if err != nil {
		return err
	}
	if by == math.MinInt64 {
		return c.Fail("ERR decrement would overflow")
	}
	return incrBy(c, -by)
}

func incrBy(c *commands.Call, by int64) error {
	key := c.Args[1]
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	v := int64(0)
	if ok {
		if v, ok = resp.ParseInt(e.Value); !ok {
			return c.Fail(commands.NotInt)
		}
	}
	if by < 0 && v < math.MinInt64-by || by > 0 && v > math.MaxInt64-by {
		return c.Fail("ERR increment or decrement would overflow")
	}
	v += by
	c.W.Int(v)
	var digits [20]byte
	text := strconv.AppendInt(digits[:0], v, 10)
	noteIncrement(c, text)
	return c.Txn.Set(key, text, e.ExpireAt)
}

// noteIncrement marks the record of an increment if salvage would take its result for a constant.
func noteIncrement(c *commands.Call, result []byte) {
	if string(result) == layout.FlagValue {
		c.Txn.MarkComputed()
	}
}

func cmdIncrByFloat(c *commands.Call) error {
	key := c.Args[1]
	e, ok, err := c.GetString(key)
	if err != nil {
		return err
	}
	var v commands.LongDouble
	if ok {
		if v, ok = commands.ParseLongDouble(e.Value); !ok {
			return c.Fail(commands.NotFloat)
		}
	}
	by, ok := commands.ParseLongDouble(c.Args[2])
	if !ok {
		return c.Fail(commands.NotFloat)
	}
	sum, ok := v.Add(by)
	if !ok {
		return c.Fail("ERR increment would produce NaN or Infinity")
	}
	text := sum.Format()
	c.W.Bulk(text)
	noteIncrement(c, text)
	return c.Txn.Set(key, text, e.ExpireAt)
}
