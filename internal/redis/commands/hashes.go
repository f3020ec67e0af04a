package commands

import (
	"math"
	"math/rand/v2"
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/glob"
	"repld/internal/redis/resp"
)

// Hashes returns the hash commands.
func Hashes() []*Command {
	const add, order = Write | DenyOOM | Fast, "nondeterministic_output_order"
	return InGroup("hash", append([]*Command{
		{Name: "hset", Arity: -4, Flags: add, Keys: Key1, Specs: "RW update", Since: "2.0.0", Doc: "Sets fields of a hash.", Do: cmdHSet},
		{Name: "hsetnx", Arity: 4, Flags: add, Keys: Key1, Specs: "RW insert", Since: "2.0.0", Doc: "Sets a field that does not exist.", Do: cmdHSetNX},
		{Name: "hget", Arity: 3, Flags: Read | Fast, Keys: Key1, Specs: "RO access", Since: "2.0.0", Doc: "Returns the value of a field.", Do: cmdHGet},
		{Name: "hmset", Arity: -4, Flags: add, Keys: Key1, Specs: "RW update", Since: "2.0.0", Doc: "Sets fields of a hash (old name of HSET).", Do: cmdHSet},
		{Name: "hmget", Arity: -3, Flags: Read | Fast, Keys: Key1, Specs: "RO access", Since: "2.0.0", Doc: "Returns the values of several fields.", Do: cmdHMGet},
		{Name: "hincrby", Arity: 4, Flags: add, Keys: Key1, Specs: "RW access update", Since: "2.0.0", Doc: "Increments the integer value of a field.", Do: cmdHIncrBy},
		{Name: "hincrbyfloat", Arity: 4, Flags: add, Keys: Key1, Specs: "RW access update", Since: "2.6.0", Doc: "Increments the floating-point value of a field.", Do: cmdHIncrByFloat},
		{Name: "hdel", Arity: -3, Flags: Write | Fast, Keys: Key1, Specs: "RW delete", Since: "2.0.0", Doc: "Deletes fields. Deletes the hash if no fields remain.", Do: cmdHDel},
		{Name: "hlen", Arity: 2, Flags: Read | Fast, Keys: Key1, Specs: "RO", Since: "2.0.0", Doc: "Counts the fields.", Do: cmdHLen},
		{Name: "hstrlen", Arity: 3, Flags: Read | Fast, Keys: Key1, Specs: "RO", Since: "3.2.0", Doc: "Returns the length of a field's value.", Do: cmdHStrLen},
		{Name: "hexists", Arity: 3, Flags: Read | Fast, Keys: Key1, Specs: "RO", Since: "2.0.0", Doc: "Returns whether a field exists.", Do: cmdHExists},
		{Name: "hkeys", Arity: 2, Flags: Read, Keys: Key1, Specs: "RO access", Tips: order, Since: "2.0.0", Doc: "Returns all fields.", Do: cmdHGetAll},
		{Name: "hvals", Arity: 2, Flags: Read, Keys: Key1, Specs: "RO access", Tips: order, Since: "2.0.0", Doc: "Returns all values.", Do: cmdHGetAll},
		{Name: "hgetall", Arity: 2, Flags: Read, Keys: Key1, Specs: "RO access", Tips: order, Since: "2.0.0", Doc: "Returns all fields and values.", Do: cmdHGetAll},
		{Name: "hscan", Arity: -3, Flags: Read, Keys: Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "2.8.0", Doc: "Iterates over the fields of a hash.", Do: cmdHScan},
		{Name: "hrandfield", Arity: -2, Flags: Read, Keys: Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "6.2.0", Doc: "Returns random fields.", Do: cmdHRandField},
	}, fieldExpiryCommands()...))
}

// cmdHSet implements HSET and HMSET, which differ only in their reply.
func cmdHSet(c *Call) error {
	if len(c.Args)%2 != 0 {
		return c.FailArity()
	}
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	n := int64(0)
	for i := 2; i < len(c.Args); i += 2 {
		added, err := h.Set(c.Args[i], c.Args[i+1])
		if err != nil {
			return c.MapWriteError(err)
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

func cmdHSetNX(c *Call) error {
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	if _, ok, err := h.Get(c.Args[2]); ok || err != nil {
		c.W.Int(0)
		return err
	}
	if _, err := h.Set(c.Args[2], c.Args[3]); err != nil {
		return c.MapWriteError(err)
	}
	c.W.Int(1)
	return h.Save()
}

// getField returns the field named by argument i from the hash named by argument 1.
func (c *Call) getField(i int) (value []byte, ok bool, err error) {
	h, err := c.openHash(c.Args[1])
	if err != nil || h.Len() == 0 {
		return nil, false, err
	}
	return h.Get(c.Args[i])
}

func cmdHGet(c *Call) error {
	value, ok, err := c.getField(2)
	if err != nil {
		return err
	}
	c.CountLookup(c.hash.Len() > 0)
	c.bulkOrNull(value, ok)
	return nil
}

func (c *Call) bulkOrNull(value []byte, ok bool) {
	if ok {
		c.W.Bulk(value)
	} else {
		c.W.Null()
	}
}

func cmdHMGet(c *Call) error {
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	c.CountLookup(h.Len() > 0)
	c.W.Array(len(c.Args) - 2)
	for _, f := range c.Args[2:] {
		value, ok, err := h.Get(f)
		if err != nil {
			return err
		}
		c.bulkOrNull(value, ok)
	}
	return nil
}

func cmdHIncrBy(c *Call) error {
	by, err := c.IntArg(3)
	if err != nil {
		return err
	}
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	value, expireAt, ok, err := h.Lookup(c.Args[2])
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
		return c.MapWriteError(err)
	}
	c.W.Int(v)
	return h.Save()
}

func cmdHIncrByFloat(c *Call) error {
	by, ok := parseLongDouble(c.Args[3])
	if !ok {
		return c.Fail(NotFloat)
	}
	if by.inf != 0 {
		return c.Fail("ERR value is NaN or Infinity")
	}
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	value, expireAt, ok, err := h.Lookup(c.Args[2])
	if err != nil {
		return err
	}
	var v longDouble
	if ok {
		if v, ok = parseLongDouble(value); !ok {
			return c.Fail("ERR hash value is not a float")
		}
	}
	sum, ok := v.add(by)
	if !ok {
		return c.Fail("ERR increment would produce NaN or Infinity")
	}
	text := sum.format()
	if _, err := h.SetWithExpiry(c.Args[2], text, expireAt); err != nil {
		return c.MapWriteError(err)
	}
	c.W.Bulk(text)
	return h.Save()
}

func cmdHDel(c *Call) error {
	h, err := c.openHash(c.Args[1])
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

func cmdHLen(c *Call) error {
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	c.CountLookup(h.Len() > 0)
	c.W.Int(int64(h.Len()))
	return nil
}

func cmdHStrLen(c *Call) error {
	value, _, err := c.getField(2)
	if err == nil {
		c.W.Int(int64(len(value)))
	}
	return err
}

func cmdHExists(c *Call) error {
	_, ok, err := c.getField(2)
	if err != nil {
		return err
	}
	c.CountLookup(c.hash.Len() > 0)
	if ok {
		c.W.Int(1)
	} else {
		c.W.Int(0)
	}
	return nil
}

// cmdHGetAll implements HGETALL, HKEYS and HVALS.
func cmdHGetAll(c *Call) error {
	h, err := c.openHash(c.Args[1])
	if err != nil {
		return err
	}
	c.CountLookup(h.Len() > 0)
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

func cmdHScan(c *Call) error {
	return c.ScanCollection(&c.hash, kv.TypeHash, func(o ScanOptions) (uint64, int, error) {
		n := 0
		next, err := c.hash.Scan(o.Cursor, o.Count, func(field, value []byte) {
			if o.Pattern == nil || glob.Match(o.Pattern, field, false) {
				c.W.Bulk(field)
				if n++; !o.noValues {
					c.W.Bulk(value)
					n++
				}
			}
		})
		return next, n, err
	})
}

// RandomCount parses the count argument of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. A positive
// count requests distinct elements, and a negative count allows repeats.
func (c *Call) RandomCount(i int) (n int, repeats bool, err error) {
	v, err := c.RangeArg(i, -math.MaxInt64, math.MaxInt64)
	if err != nil {
		return 0, false, err
	}
	if v < 0 {
		return int(-v), true, nil
	}
	return int(v), false, nil
}

// Sample picks count random indexes in [0, n) and returns how often each was picked. Without
// repeats, it picks at most n.
func (c *Call) Sample(n, count int, repeats bool) map[int]int {
	drawn := map[int]int{}
	if repeats {
		for range count {
			drawn[rand.IntN(n)]++
		}
		return drawn
	}
	for i := n - min(count, n); i < n; i++ { // Floyd's algorithm for sampling without replacement
		at := rand.IntN(i + 1)
		if drawn[at] > 0 {
			at = i
		}
		drawn[at] = 1
	}
	return drawn
}

// maxSampleSize limits the size of a sample with repeats.
const maxSampleSize = 1 << 24

func cmdHRandField(c *Call) error {
	if len(c.Args) == 2 {
		h, err := c.openHash(c.Args[1])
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
		field, err := randomField(h, n)
		if err == nil {
			c.W.Bulk(field)
		}
		return err
	}
	n, repeats, err := c.RandomCount(2)
	if err != nil {
		return err
	}
	values := len(c.Args) == 4 && c.Is(3, "withvalues")
	if len(c.Args) > 4 || len(c.Args) == 4 && !values {
		return c.Fail(SyntaxError)
	}
	if values && n > math.MaxInt64/2 {
		return c.Fail("ERR value is out of range")
	}
	h, err := c.openHash(c.Args[1])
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
	return c.ReplySample(living, n, repeats, values, func(fn func(member []byte, value func()) bool) error {
		return h.Each(func(field, value []byte) bool { return fn(field, func() { c.W.Bulk(value) }) })
	})
}

// randomField returns a random field of h, which has n fields.
func randomField(h *collection.Hash, n int) (field []byte, err error) {
	at := rand.IntN(n)
	err = h.Each(func(f, _ []byte) bool {
		at--
		if at >= 0 {
			return true
		}
		field = append(field, f...)
		return false
	})
	return field, err
}

// ReplySample picks count of n elements with Sample and writes them as the reply. If values is set,
// it includes their values, as pairs in RESP3.
func (c *Call) ReplySample(n, count int, repeats, values bool, each func(fn func(member []byte, value func()) bool) error) error {
	if repeats && count > maxSampleSize {
		return c.Fail("ERR value is out of range: a negative count draws at most 16777216 elements")
	}
	drawn, total := c.Sample(n, count, repeats), 0
	for _, times := range drawn {
		total += times
	}
	pairs := values && c.W.Proto() == 3
	if values && !pairs {
		c.W.Array(2 * total)
	} else {
		c.W.Array(total)
	}
	i := -1
	return each(func(member []byte, value func()) bool {
		i++
		for range drawn[i] {
			if pairs {
				c.W.Array(2)
			}
			if c.W.Bulk(member); values {
				value()
			}
			if c.W.Overflow() {
				return false
			}
			total--
		}
		return total > 0
	})
}
