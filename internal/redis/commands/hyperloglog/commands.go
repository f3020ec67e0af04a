package hyperloglog

import (
	"errors"

	"repld/internal/base/chunkpool"
	"repld/internal/redis/commands"
)

// Commands returns the HyperLogLog commands.
func Commands() []*commands.Command {
	return commands.WithDocGroup("hyperloglog", []*commands.Command{
		{Name: "pfadd", Arity: -2, Flags: commands.Write | commands.DenyOOM | commands.Fast, Keys: commands.Key1, Specs: "RW insert", Since: "2.8.9", Doc: "Adds elements.", Do: cmdPFAdd},
		{Name: "pfcount", Arity: -2, Flags: commands.Read | commands.Pin, Keys: commands.KeysAll, Specs: "RW access", Since: "2.8.9", Doc: "Estimates the number of distinct elements in the union of the keys.", Do: newCounts().cmdPFCount},
		{Name: "pfmerge", Arity: -2, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeysAll, Specs: "RW access insert @1|RO access @2:-1", Since: "2.8.9", Doc: "Merges several HyperLogLogs into one key.", Do: cmdPFMerge},
	})
}

func loadSketch(c *commands.Call, key []byte, s *Sketch) (expireAt int64, exists bool, err error) {
	e, ok, err := c.GetString(key)
	if err != nil || !ok {
		*s = Sketch{}
		return 0, ok, err
	}
	return e.ExpireAt, true, failIfInvalid(c, s.Decode(e.Value))
}

// failIfInvalid replies to an error of [Sketch.Decode].
func failIfInvalid(c *commands.Call, err error) error {
	switch {
	case errors.Is(err, ErrFormat):
		return c.Fail("WRONGTYPE Key is not a valid HyperLogLog string value.")
	case err != nil:
		return c.Fail("INVALIDOBJ Corrupted HLL object detected")
	}
	return nil
}

func cmdPFAdd(c *commands.Call) error {
	e, exists, err := c.GetString(c.Args[1])
	if err != nil {
		return err
	}
	var changed []byte
	var expireAt int64
	if exists {
		expireAt = e.ExpireAt
		changed, err = add(e.Value, c.Args[2:])
	} else {
		var s Sketch
		s.addAll(c.Args[2:])
		changed = s.Encode()
	}
	switch {
	case err != nil:
		return failIfInvalid(c, err)
	case changed == nil:
		c.W.Int(0)
		return nil
	}
	defer chunkpool.Put(changed)
	c.W.Int(1)
	return c.Txn.Set(c.Args[1], changed, expireAt)
}

// add returns a copy of an encoded HyperLogLog with the elements, or nil if they change nothing.
func add(value []byte, elements [][]byte) ([]byte, error) {
	if isDense(value) {
		return addToDense(value, elements), nil
	}
	var s Sketch
	if err := s.Decode(value); err != nil || !s.addAll(elements) {
		return nil, err
	}
	return s.Encode(), nil
}

// mergeKeys merges the sketches of the keys in c.Args[i:] into all.
func mergeKeys(c *commands.Call, i int, all *Sketch) error {
	for ; i < len(c.Args); i++ {
		var s Sketch
		_, ok, err := loadSketch(c, c.Args[i], &s)
		if err != nil {
			return err
		}
		if c.Txn == nil {
			c.CountHitOrMiss(ok)
		}
		all.Merge(&s)
	}
	return nil
}

func (cache *counts) cmdPFCount(c *commands.Call) error {
	if len(c.Args) > 2 {
		return countUnion(c)
	}
	e, exists, err := c.GetString(c.Args[1])
	if err != nil {
		return err
	}
	var count int64
	if exists {
		if count, err = cache.of(e.Value); err != nil {
			return failIfInvalid(c, err)
		}
	}
	if c.Txn == nil {
		c.CountHitOrMiss(exists)
	}
	c.W.Int(count)
	return nil
}

func countUnion(c *commands.Call) error {
	var all Sketch
	if err := mergeKeys(c, 1, &all); err != nil {
		return err
	}
	c.W.Int(all.Count())
	return nil
}

func cmdPFMerge(c *commands.Call) error {
	var all Sketch
	expireAt, _, err := loadSketch(c, c.Args[1], &all)
	if err != nil {
		return err
	}
	if err := mergeKeys(c, 2, &all); err != nil {
		return err
	}
	c.W.OK()
	return c.Txn.Set(c.Args[1], all.Encode(), expireAt)
}
