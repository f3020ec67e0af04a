package stream

import (
	"repld/internal/collection"
	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
)

// The replies of XDELEX and XACKDEL for one ID.
const (
	entryNotFound   = -1
	entryDeleted    = 1
	entryReferenced = 2
)

// countedIDs returns the arguments that are counted by numids, which is argument i.
func countedIDs(c *commands.Call, i int, notPositive, tooLarge string) ([][]byte, error) {
	switch n, ok := resp.ParseInt(c.Args[i]); {
	case !ok || n < 1:
		return nil, c.Fail(notPositive)
	case n >= int64(len(c.Args)-i):
		return nil, c.Fail(tooLarge)
	default:
		return c.Args[i+1:][:n], nil
	}
}

// parseDeleteArgs parses the policy and "IDS numids id ...", in any order, starting at argument i.
func parseDeleteArgs(c *commands.Call, i int) (policy refPolicy, ids [][]byte, err error) {
	for ; i < len(c.Args) && err == nil; i++ {
		switch {
		case policy == noPolicy && policyArg(c, i) != noPolicy:
			policy = policyArg(c, i)
		case c.ArgIs(i, "ids") && i+1 < len(c.Args):
			ids, err = countedIDs(c, i+1, "ERR Number of IDs must be a positive integer", "ERR The `numids` parameter must match the number of arguments")
			i += 1 + len(ids)
		default:
			err = c.Fail(commands.SyntaxError)
		}
	}
	return policy, ids, err // the arity leaves no valid command without IDS
}

func cmdXDelEX(c *commands.Call) error {
	s, err := c.OpenStream(c.Args[1])
	if err != nil {
		return err
	}
	policy, ids, err := parseDeleteArgs(c, 2)
	if err != nil {
		return err
	}
	if !s.Exists() {
		return replyNotFound(c, len(ids))
	}
	return deleteEntries(c, s, nil, policy, ids)
}

func cmdXAckDel(c *commands.Call) error {
	s, g, err := openGroup(c, c.Args[1], c.Args[2])
	if err != nil {
		return err
	}
	policy, ids, err := parseDeleteArgs(c, 3)
	if err != nil {
		return err
	}
	if g == nil {
		return replyNotFound(c, len(ids))
	}
	if err := deleteEntries(c, s, g, policy, ids); err != nil {
		return err
	}
	return g.Save()
}

func replyNotFound(c *commands.Call, n int) error {
	c.W.Array(n)
	for range n {
		c.W.Int(entryNotFound)
	}
	return nil
}

// deleteEntries replies with the result of deleteEntry for each of args.
func deleteEntries(c *commands.Call, s *collection.Stream, g *collection.Group, policy refPolicy, args [][]byte) error {
	ids, err := streamIDs(c, args)
	if err != nil {
		return err
	}
	refs, err := openReferences(s, policy, g)
	if err != nil {
		return err
	}
	c.W.Array(len(ids))
	for _, id := range ids {
		result, err := deleteEntry(s, g, refs, id)
		if err != nil {
			return err
		}
		c.W.Int(result)
	}
	if err := refs.save(); err != nil {
		return err
	}
	return s.Save()
}

// deleteEntry deletes an entry if refs allows it. If g is not nil, the entry must be pending in g,
// and is acknowledged first.
func deleteEntry(s *collection.Stream, g *collection.Group, refs references, id collection.StreamID) (int64, error) {
	if g != nil {
		if pending, err := g.Ack(id); !pending || err != nil {
			return entryNotFound, err
		}
	}
	if ok, err := refs.prepareRemoval(id); !ok || err != nil {
		return entryReferenced, err
	}
	existed, err := s.Delete(id)
	if !existed && g == nil {
		return entryNotFound, err
	}
	return entryDeleted, err
}
