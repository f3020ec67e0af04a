package hyperloglog

import (
	"errors"

	"repld/internal/redis/commands"
)

// Commands returns the HyperLogLog commands.
func Commands() []*commands.Command {
	return commands.WithDocGroup("hyperloglog", []*commands.Command{
		{Name: "pfadd", Arity: -2, Flags: commands.Write | commands.DenyOOM | commands.Fast, Keys: commands.Key1, Specs: "RW insert", Since: "2.8.9", Doc: "Adds elements.", Do: cmdPFAdd},
		{Name: "pfcount", Arity: -2, Flags: commands.Read | commands.Pin, Keys: commands.KeysAll, Specs: "RW access", Since: "2.8.9", Doc: "Estimates the number of distinct elements in the union of the keys.", Do: cmdPFCount},
		{Name: "pfmerge", Arity: -2, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeysAll, Specs: "RW access insert @1|RO access @2:-1", Since: "2.8.9", Doc: "Merges several HyperLogLogs into one key.", Do: cmdPFMerge},
	})
}

func loadSketch(c *commands.Call, key []byte, s *Sketch) (expireAt int64, exists bool, err error) {
	e, ok, err := c.GetString(key)
	if err != nil || !ok {
		*s = Sketch{}
		return 0, ok, err
	}
	switch err := s.Decode(e.Value); {
	case errors.Is(err, ErrFormat):
		return 0, true, c.Fail("WRONGTYPE Key is not a valid HyperLogLog string value.")
	case err != nil:
		return 0, true, c.Fail("INVALIDOBJ Corrupted HLL object detected")
	}
	return e.ExpireAt, true, nil
}

func cmdPFAdd(c *commands.Call) error {
	var s Sketch
	expireAt, exists, err := loadSketch(c, c.Args[1], &s)
	if err != nil {
		return err
	}
	changed := !exists
	for _, element := range c.Args[2:] {
		changed = s.Add(element) || changed
	}
	if !changed {
		c.W.Int(0)
		return nil
	}
	c.W.Int(1)
	return c.Txn.Set(c.Args[1], s.Encode(), expireAt)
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

func cmdPFCount(c *commands.Call) error {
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
