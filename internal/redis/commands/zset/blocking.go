package zset

import (
	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// BlockingCommands returns the blocking sorted set commands.
func BlockingCommands() []*commands.Command {
	const flags = commands.Write | commands.WaitsForKey | commands.Fast
	many := commands.KeyArgRange{First: 1, Last: -2, Step: 1}
	return commands.WithDocGroup("sorted-set", []*commands.Command{
		{Name: "bzpopmin", Arity: -3, Flags: flags, Keys: many, Specs: "RW access delete", Timeout: -1, Since: "5.0.0", Doc: "Pops the member with the lowest score. Blocks until one is available.", Do: cmdBZPop},
		{Name: "bzpopmax", Arity: -3, Flags: flags, Keys: many, Specs: "RW access delete", Timeout: -1, Since: "5.0.0", Doc: "Pops the member with the highest score. Blocks until one is available.", Do: cmdBZPop},
		{Name: "bzmpop", Arity: -5, Flags: commands.Write | commands.WaitsForKey | commands.MovableKeys, Specs: "RW access delete @2#", Timeout: 1, Since: "7.0.0", Doc: "Pops from the first non-empty sorted set. Blocks until a member is available.", Do: cmdBZMPop},
	})
}

// waitKindZSet is the BlockRequest.Kind for sorted sets.
func waitKindZSet(int) string { return "zset" }

// cmdBZPop implements BZPOPMIN and BZPOPMAX.
func cmdBZPop(c *commands.Call) error {
	timeout, err := c.SecondsArg(len(c.Args) - 1)
	if err != nil {
		return err
	}
	keys := c.Args[1 : len(c.Args)-1]
	for _, key := range keys {
		z, err := c.OpenZSetSource(key)
		if err != nil {
			return err
		}
		if z.Len() > 0 {
			c.W.Array(3)
			c.W.Bulk(key)
			return popScored(c, z, 1, c.Cmd.Name == "bzpopmax", func(e collection.ScoredMember) {
				c.W.Bulk(e.Member)
				c.WriteDouble(e.Score)
			})
		}
	}
	return c.BlockOnKeys(commands.BlockRequest{Keys: keys, Timeout: timeout, Kind: waitKindZSet, OnTimeout: c.W.NullArray})
}

func cmdBZMPop(c *commands.Call) error {
	timeout, err := c.SecondsArg(1)
	if err != nil {
		return err
	}
	keys, low, count, err := c.MPopArgs(2, minMaxArg)
	if err != nil {
		return err
	}
	for _, key := range keys {
		z, err := c.OpenZSetSource(key)
		if err != nil {
			return err
		}
		if z.Len() > 0 {
			return zpopFrom(c, z, key, count, !low)
		}
	}
	return c.BlockOnKeys(commands.BlockRequest{Keys: keys, Timeout: timeout, Kind: waitKindZSet, OnTimeout: c.W.NullArray})
}
