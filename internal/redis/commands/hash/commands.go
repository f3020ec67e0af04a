package hash

import (
	"math"
	"math/rand/v2"
	"strconv"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/glob"
	"repld/internal/redis/resp"
)

// Commands returns the hash commands.
func Commands() []*commands.Command {
	const add, order = commands.Write | commands.DenyOOM | commands.Fast, "nondeterministic_output_order"
	return commands.WithDocGroup("hash", append([]*commands.Command{
		{Name: "hset", Arity: -4, Flags: add, Keys: commands.Key1, Specs: "RW update", Since: "2.0.0", Doc: "Sets fields of a hash.", Do: cmdHSet},
		{Name: "hsetnx", Arity: 4, Flags: add, Keys: commands.Key1, Specs: "RW insert", Since: "2.0.0", Doc: "Sets a field that does not exist.", Do: cmdHSetNX},
		{Name: "hget", Arity: 3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "2.0.0", Doc: "Returns the value of a field.", Do: cmdHGet},
		{Name: "hmset", Arity: -4, Flags: add, Keys: commands.Key1, Specs: "RW update", Since: "2.0.0", Doc: "Sets fields of a hash (old name of HSET).", Do: cmdHSet},
		{Name: "hmget", Arity: -3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "2.0.0", Doc: "Returns the values of several fields.", Do: cmdHMGet},
		{Name: "hincrby", Arity: 4, Flags: add, Keys: commands.Key1, Specs: "RW access update", Since: "2.0.0", Doc: "Increments the integer value of a field.", Do: cmdHIncrBy},
		{Name: "hincrbyfloat", Arity: 4, Flags: add, Keys: commands.Key1, Specs: "RW access update", Since: "2.6.0", Doc: "Increments the floating-point value of a field.", Do: cmdHIncrByFloat},
		{Name: "hdel", Arity: -3, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete", Since: "2.0.0", Doc: "Deletes fields. Deletes the hash if no fields remain.", Do: cmdHDel},
		{Name: "hlen", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "2.0.0", Doc: "Counts the fields.", Do: cmdHLen},
		{Name: "hstrlen", Arity: 3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "3.2.0", Doc: "Returns the length of a field's value.", Do: cmdHStrLen},
		{Name: "hexists", Arity: 3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "2.0.0", Doc: "Returns whether a field exists.", Do: cmdHExists},
		{Name: "hkeys", Arity: 2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: order, Since: "2.0.0", Doc: "Returns all fields.", Do: cmdHGetAll},
		{Name: "hvals", Arity: 2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: order, Since: "2.0.0", Doc: "Returns all values.", Do: cmdHGetAll},
		{Name: "hgetall", Arity: 2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: order, Since: "2.0.0", Doc: "Returns all fields and values.", Do: cmdHGetAll},
		{Name: "hscan", Arity: -3, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "2.8.0", Doc: "Iterates over the fields of a hash.", Do: cmdHScan},
		{Name: "hrandfield", Arity: -2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "6.2.0", Doc: "Returns random fields.", Do: cmdHRandField},
	}, fieldExpiryCommands()...))
}

// cmdHSet implements HSET and HMSET, which differ only in their reply.
func cmdHSet(c *commands.Call) error {
	if len(c.Args)%2 != 0 {
		return c.FailArity()
	}
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	n := int64(0)
	for i := 2; i < len(c.Args); i += 2 {
		added, err := h.Set(c.Args[i], c.Args[i+1])
		if err != nil {
			return err
		}
		if added {
			n++
		}
	}
	if c.Cmd.Name == "hmset" {
		c.W.OK()
	} else {
		c.W.Int(n)
	}
	return h.Save()
}

func cmdHSetNX(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	if _, ok, err := h.Get(c.Args[2]); ok || err != nil {
		c.W.Int(0)
		return err
	}
	if _, err := h.Set(c.Args[2], c.Args[3]); err != nil {
		return err
	}
	c.W.Int(1)
	return h.Save()
}

// getField returns the field named by argument i from the hash named by argument 1.
func getField(c *commands.Call, i int) (value []byte, ok bool, err error) {
	h, err := c.OpenHash(c.Args[1])
	if err != nil || h.Len() == 0 {
		return nil, false, err
	}
	return h.Get(c.Args[i])
}

func cmdHGet(c *commands.Call) error {
	value, ok, err := getField(c, 2)
	if err != nil {
		return err
	}
	c.CountHitOrMiss(c.Hash.Len() > 0)
	bulkOrNull(c, value, ok)
	return nil
}

func bulkOrNull(c *commands.Call, value []byte, ok bool) {
	if ok {
		c.W.Bulk(value)
	} else {
		c.W.Null()
	}
}

func cmdHMGet(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(h.Len() > 0)
	c.W.Array(len(c.Args) - 2)
	for _, f := range c.Args[2:] {
		value, ok, err := h.Get(f)
		if err != nil {
			return err
		}
		bulkOrNull(c, value, ok)
	}
	return nil
}

func cmdHIncrBy(c *commands.Call) error {
	by, err := c.IntArg(3)
	if err != nil {
		return err
	}
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	value, expireAt, ok, err := h.GetWithExpiry(c.Args[2])
	if err != nil {
		return err
	}
	v := int64(0)
	if ok {
		if v, ok = resp.ParseInt(value); !ok {
			return c.Fail("ERR hash value is not an integer")
		}
	}
	if by < 0 && v < math.MinInt64-by || by > 0 && v > math.MaxInt64-by {
		return c.Fail("ERR increment or decrement would overflow")
	}
	v += by
	var digits [20]byte
	if _, err := h.SetWithExpiry(c.Args[2], strconv.AppendInt(digits[:0], v, 10), expireAt); err != nil {
		return err
	}
	c.W.Int(v)
	return h.Save()
}

func cmdHIncrByFloat(c *commands.Call) error {
	by, ok := commands.ParseLongDouble(c.Args[3])
	if !ok {
		return c.Fail(commands.NotFloat)
	}
	if by.IsInf() {
		return c.Fail("ERR value is NaN or Infinity")
	}
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	value, expireAt, ok, err := h.GetWithExpiry(c.Args[2])
	if err != nil {
		return err
	}
	var v commands.LongDouble
	if ok {
		if v, ok = commands.ParseLongDouble(value); !ok {
			return c.Fail("ERR hash value is not a float")
		}
	}
	sum, ok := v.Add(by)
	if !ok {
		return c.Fail("ERR increment would produce NaN or Infinity")
	}
	text := sum.Format()
	if _, err := h.SetWithExpiry(c.Args[2], text, expireAt); err != nil {
		return err
	}
	c.W.Bulk(text)
	return h.Save()
}

func cmdHDel(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	n := int64(0)
	for _, f := range c.Args[2:] {
		if h.Len() == 0 {
			break
		}
		existed, err := h.Delete(f)
		if err != nil {
			return err
		}
		if existed {
			n++
		}
	}
	c.W.Int(n)
	return h.Save()
}

func cmdHLen(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(h.Len() > 0)
	c.W.Int(int64(h.Len()))
	return nil
}

func cmdHStrLen(c *commands.Call) error {
	value, _, err := getField(c, 2)
	if err == nil {
		c.W.Int(int64(len(value)))
	}
	return err
}

func cmdHExists(c *commands.Call) error {
	_, ok, err := getField(c, 2)
	if err != nil {
		return err
	}
	c.CountHitOrMiss(c.Hash.Len() > 0)
	if ok {
		c.W.Int(1)
	} else {
		c.W.Int(0)
	}
	return nil
}

// cmdHGetAll implements HGETALL, HKEYS and HVALS.
func cmdHGetAll(c *commands.Call) error {
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(h.Len() > 0)
	n, err := h.LiveLen()
	if err != nil {
		return err
	}
	fields, values := c.Cmd.Name != "hvals", c.Cmd.Name != "hkeys"
	if fields && values {
		c.W.Map(n)
	} else {
		c.W.Array(n)
	}
	return h.EachWithExpiry(func(field, value []byte, _ int64) bool {
		if fields {
			c.W.Bulk(field)
		}
		if values {
			c.W.Bulk(value)
		}
		return !c.W.Overflow()
	})
}

func cmdHScan(c *commands.Call) error {
	return c.ScanCollection(&c.Hash, kv.TypeHash, func(o commands.ScanOptions) (uint64, int, error) {
		n := 0
		next, err := c.Hash.Scan(o.Cursor, o.Count, func(field, value []byte) {
			if o.Pattern == nil || glob.Match(o.Pattern, field, false) {
				c.W.Bulk(field)
				if n++; !o.NoValues {
					c.W.Bulk(value)
					n++
				}
			}
		})
		return next, n, err
	})
}

func cmdHRandField(c *commands.Call) error {
	if len(c.Args) == 2 {
		h, err := c.OpenHash(c.Args[1])
		if err != nil {
			return err
		}
		n, err := h.LiveLen()
		if err != nil {
			return err
		}
		if n == 0 {
			c.W.Null()
			return nil
		}
		field, _, err := h.Random(c.Rand(), n)
		if err == nil {
			c.W.Bulk(field)
		}
		return err
	}
	n, repeats, err := c.SampleCountArg(2)
	if err != nil {
		return err
	}
	values := len(c.Args) == 4 && c.ArgIs(3, "withvalues")
	if len(c.Args) > 4 || len(c.Args) == 4 && !values {
		return c.Fail(commands.SyntaxError)
	}
	if values && n > math.MaxInt64/2 {
		return c.Fail("ERR value is out of range")
	}
	h, err := c.OpenHash(c.Args[1])
	if err != nil {
		return err
	}
	living, err := h.LiveLen()
	if err != nil {
		return err
	}
	if living == 0 || n == 0 {
		c.W.Array(0)
		return nil
	}
	return c.ReplySample(commands.Population{
		Len: living,
		Each: func(visit commands.Visitor) error {
			return h.Each(func(field, value []byte) bool { return visit(field, func() { c.W.Bulk(value) }) })
		},
		Random: func(r *rand.Rand) ([]byte, func(), error) {
			field, value, err := h.Random(r, living)
			return field, func() { c.W.Bulk(value) }, err
		},
	}, n, repeats, values)
}
