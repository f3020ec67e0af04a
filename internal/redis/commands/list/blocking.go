package list

import (
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// BlockingCommands returns the blocking list commands.
func BlockingCommands() []*commands.Command {
	const flags = commands.Write | commands.WaitsForKey
	many := commands.KeyArgRange{First: 1, Last: -2, Step: 1}
	return commands.WithDocGroup("list", []*commands.Command{
		{Name: "blpop", Arity: -3, Flags: flags, Keys: many, Specs: "RW access delete", Timeout: -1, Since: "2.0.0", Doc: "Pops the first element of a list. Blocks until one is available.", Do: cmdBPop},
		{Name: "brpop", Arity: -3, Flags: flags, Keys: many, Specs: "RW access delete", Timeout: -1, Since: "2.0.0", Doc: "Pops the last element of a list. Blocks until one is available.", Do: cmdBPop},
		{Name: "blmpop", Arity: -5, Flags: commands.Write | commands.WaitsForKey | commands.MovableKeys, Specs: "RW access delete @2#", Timeout: 1, Since: "7.0.0", Doc: "Pops from the first non-empty list. Blocks until an element is available.", Do: cmdBLMPop},
		{Name: "brpoplpush", Arity: 4, Flags: flags | commands.DenyOOM, Keys: commands.KeyPair, Specs: "RW access delete|RW insert", Timeout: -1, Since: "2.2.0", Doc: "Moves the last element of a list to the front of another list. Blocks until one is available.", Do: cmdBLMove},
		{Name: "blmove", Arity: 6, Flags: flags | commands.DenyOOM, Keys: commands.KeyPair, Specs: "RW access delete|RW insert", Timeout: -1, Since: "6.2.0", Doc: "Pops an element from one list and pushes it to another. Blocks until one is available.", Do: cmdBLMove},
	})
}

// waitKindList is the BlockRequest.Kind for lists.
func waitKindList(int) string { return "list" }

// cmdBPop implements BLPOP and BRPOP.
func cmdBPop(c *commands.Call) error {
	timeout, err := c.SecondsArg(len(c.Args) - 1)
	if err != nil {
		return err
	}
	keys := c.Args[1 : len(c.Args)-1]
	for _, key := range keys {
		l := &c.List
		if err := c.OpenBlockingKey(l, kv.TypeList, key); err != nil {
			return err
		}
		if l.Len() > 0 {
			c.W.Array(2)
			c.W.Bulk(key)
			return pop(c, l, 1, c.Cmd.Name == "blpop")
		}
	}
	return c.BlockOnKeys(commands.BlockRequest{Keys: keys, Timeout: timeout, Kind: waitKindList, OnTimeout: c.W.NullArray})
}

func cmdBLMPop(c *commands.Call) error {
	timeout, err := c.SecondsArg(1)
	if err != nil {
		return err
	}
	keys, left, count, err := c.MPopArgs(2, listEndArg)
	if err != nil {
		return err
	}
	for _, key := range keys {
		l := &c.List
		if err := c.OpenBlockingKey(l, kv.TypeList, key); err != nil {
			return err
		}
		if l.Len() > 0 {
			return popFrom(c, l, key, count, left)
		}
	}
	return c.BlockOnKeys(commands.BlockRequest{Keys: keys, Timeout: timeout, Kind: waitKindList, OnTimeout: c.W.NullArray})
}

// cmdBLMove implements BLMOVE and BRPOPLPUSH.
func cmdBLMove(c *commands.Call) error {
	fromLeft, toLeft := false, true
	if c.Cmd.Name == "blmove" {
		var err error
		if fromLeft, err = listEndArg(c, 3); err != nil {
			return err
		}
		if toLeft, err = listEndArg(c, 4); err != nil {
			return err
		}
	}
	timeout, err := c.SecondsArg(len(c.Args) - 1)
	if err != nil {
		return err
	}
	moved, err := moveElement(c, c.Args[1], c.Args[2], fromLeft, toLeft)
	if moved || err != nil {
		return err
	}
	null := c.W.NullArray
	if c.InExec {
		null = c.W.Null // the same reply as LMOVE
	}
	return c.BlockOnKeys(commands.BlockRequest{Keys: c.Args[1:2], Timeout: timeout, Kind: waitKindList, OnTimeout: null})
}
