package str

import (
	"math"
	"slices"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// cmdMSetEX sets all of its keys, or none if NX or XX does not hold for one of them.
func cmdMSetEX(c *commands.Call) error {
	n, ok := resp.ParseInt(c.Args[1])
	if !ok || n < 1 || n > math.MaxInt32 {
		return c.Fail("ERR invalid numkeys value")
	}
	if 2*n > int64(len(c.Args)-2) {
		return c.Fail("ERR wrong number of key-value pairs")
	}
	pairs := c.Args[2 : 2+2*n]
	o, err := parseSetOptions(c, 2+len(pairs))
	if err != nil {
		return err
	}
	at, err := expireAt(c, o)
	if err != nil {
		return err
	}
	for pair := range slices.Chunk(pairs, 2) {
		allowed, err := o.allow(c, pair[0])
		if err != nil {
			return err
		}
		if !allowed {
			c.W.Int(0)
			return nil
		}
	}
	for pair := range slices.Chunk(pairs, 2) {
		if err := o.put(c, pair[0], pair[1], at); err != nil {
			return err
		}
	}
	c.W.Int(1)
	return nil
}
