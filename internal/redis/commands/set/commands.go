package set

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/glob"
)

// Commands returns the set commands.
func Commands() []*commands.Command {
	const order = "nondeterministic_output_order"
	combine := func(name, doc string, do func(*commands.Call) error) *commands.Command {
		return &commands.Command{Name: name, Arity: -2, Flags: commands.Read | commands.Pin, Keys: commands.KeysAll, Specs: "RO access", Tips: order, Since: "1.0.0", Doc: doc, Do: do}
	}
	store := func(name, spec, doc string, do func(*commands.Call) error) *commands.Command {
		return &commands.Command{Name: name, Arity: -3, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeysAll, Specs: spec + " update @1|RO access @2:-1", Since: "1.0.0", Doc: doc, Do: do}
	}
	return commands.WithDocGroup("set", []*commands.Command{
		{Name: "sadd", Arity: -3, Flags: commands.Write | commands.DenyOOM | commands.Fast, Keys: commands.Key1, Specs: "RW insert", Since: "1.0.0", Doc: "Adds members to a set.", Do: cmdSAdd},
		{Name: "srem", Arity: -3, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete", Since: "1.0.0", Doc: "Removes members. Deletes the set if no members remain.", Do: cmdSRem},
		{Name: "smove", Arity: 4, Flags: commands.Write | commands.Fast, Keys: commands.KeyPair, Specs: "RW access delete|RW insert", Since: "1.0.0", Doc: "Moves a member to another set.", Do: cmdSMove},
		{Name: "sismember", Arity: 3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "1.0.0", Doc: "Returns whether a member belongs to a set.", Do: cmdSIsMember},
		{Name: "smismember", Arity: -3, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO access", Since: "6.2.0", Doc: "Returns whether each of several members belongs to a set.", Do: cmdSMIsMember},
		{Name: "scard", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "1.0.0", Doc: "Counts the members.", Do: cmdSCard},
		{Name: "spop", Arity: -2, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access delete", Tips: "nondeterministic_output", Since: "1.0.0", Doc: "Removes random members and returns them.", Do: cmdSPop},
		{Name: "srandmember", Arity: -2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "1.0.0", Doc: "Returns random members.", Do: cmdSRandMember},
		combine("sinter", "Returns the intersection of sets.", cmdSInter),
		{Name: "sintercard", Arity: -3, Flags: commands.Read | commands.Pin | commands.MovableKeys, Specs: "RO access @1#", Since: "7.0.0", Doc: "Counts the members of the intersection of sets.", Do: cmdSInterCard},
		store("sinterstore", "RW", "Stores the intersection of sets.", cmdSInter),
		combine("sunion", "Returns the union of sets.", cmdSUnion),
		store("sunionstore", "OW", "Stores the union of sets.", cmdSUnion),
		combine("sdiff", "Returns the difference between the first set and the others.", cmdSDiff),
		store("sdiffstore", "OW", "Stores the difference between the first set and the others.", cmdSDiff),
		{Name: "smembers", Arity: 2, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: order, Since: "1.0.0", Doc: "Returns all members.", Do: cmdSMembers},
		{Name: "sscan", Arity: -3, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Tips: "nondeterministic_output", Since: "2.8.0", Doc: "Iterates over the members of a set.", Do: cmdSScan},
	})
}

func cmdSAdd(c *commands.Call) error {
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	if err := c.ApplyEachAndReplyCount(s.Add); err != nil {
		return err
	}
	return s.Save()
}

func cmdSRem(c *commands.Call) error {
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	if err := c.ApplyEachAndReplyCount(s.Remove); err != nil {
		return err
	}
	return s.Save()
}

func cmdSMove(c *commands.Call) error {
	from, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	if from.Len() == 0 {
		c.W.Int(0)
		return nil
	}
	from.Detach()
	var to collection.Set
	if err := c.OpenCollection(&to, kv.TypeSet, c.Args[2]); err != nil {
		return err
	}
	if string(c.Args[1]) == string(c.Args[2]) {
		return replyIsMember(c, from, c.Args[3])
	}
	removed, err := from.Remove(c.Args[3])
	if err != nil {
		return err
	}
	if !removed {
		c.W.Int(0)
		return nil
	}
	to.Detach()
	if _, err := to.Add(c.Args[3]); err != nil {
		return err
	}
	c.W.Int(1)
	c.Txn.MarkSource(c.Args[1])
	if err := from.Save(); err != nil {
		return err
	}
	return to.Save()
}

func cmdSIsMember(c *commands.Call) error {
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(s.Len() > 0)
	return replyIsMember(c, s, c.Args[2])
}

func replyIsMember(c *commands.Call, s *collection.Set, member []byte) error {
	ok, err := s.Has(member)
	if err != nil {
		return err
	}
	if ok {
		c.W.Int(1)
	} else {
		c.W.Int(0)
	}
	return nil
}

func cmdSMIsMember(c *commands.Call) error {
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(s.Len() > 0)
	c.W.Array(len(c.Args) - 2)
	for _, m := range c.Args[2:] {
		if err := replyIsMember(c, s, m); err != nil {
			return err
		}
	}
	return nil
}

func cmdSCard(c *commands.Call) error {
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(s.Len() > 0)
	c.W.Int(int64(s.Len()))
	return nil
}

func cmdSPop(c *commands.Call) error {
	if len(c.Args) > 3 {
		return c.Fail(commands.SyntaxError)
	}
	count := int64(-1)
	if len(c.Args) == 3 {
		var err error
		if count, err = c.NonNegativeArg(2); err != nil {
			return err
		}
	}
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	if count < 0 {
		if s.Len() == 0 {
			c.W.Null()
			return nil
		}
		count = 1
	} else {
		count = min(count, int64(s.Len()))
		c.W.Set(int(count))
	}
	if err := c.ReserveRows(int(count)); err != nil {
		return err
	}
	var members [][]byte
	start := c.W.Len()
	if err := population(s).Sample(c.Rand(), int(count), false, func(m []byte, _ func()) bool {
		if !c.MayKeep(m) {
			return false
		}
		members = append(members, bytes.Clone(m))
		c.W.Bulk(m) // so that the limit on replies bounds the sample
		return !c.W.Overflow()
	}); err != nil || c.W.Overflow() {
		return err
	}
	// A large sample comes in row order, but clients may use the order of the reply as a draw.
	c.Rand().Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	c.W.Truncate(start)
	for _, m := range members {
		if _, err := s.Remove(m); err != nil {
			return err
		}
		c.W.Bulk(m)
	}
	return s.Save()
}

func population(s *collection.Set) commands.Population {
	return commands.Population{
		Len: s.Len(),
		Each: func(visit commands.Visitor) error {
			return s.Each(func(m []byte) bool { return visit(m, nil) })
		},
		Random: func(r *rand.Rand) ([]byte, func(), error) {
			m, err := s.Random(r)
			return m, nil, err
		},
	}
}

func cmdSRandMember(c *commands.Call) error {
	if len(c.Args) > 3 {
		return c.Fail(commands.SyntaxError)
	}
	if len(c.Args) == 2 {
		s, err := c.OpenSet(c.Args[1])
		if err != nil {
			return err
		}
		if s.Len() == 0 {
			c.W.Null()
			return nil
		}
		member, err := s.Random(c.Rand())
		if err == nil {
			c.W.Bulk(member)
		}
		return err
	}
	n, repeats, err := c.SampleCountArg(2)
	if err != nil {
		return err
	}
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	if s.Len() == 0 || n == 0 {
		c.W.Array(0)
		return nil
	}
	return c.ReplySample(population(s), n, repeats, false)
}

func cmdSMembers(c *commands.Call) error {
	s, err := c.OpenSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(s.Len() > 0)
	c.W.Set(s.Len())
	write := func(m []byte) bool {
		c.W.Bulk(m)
		return !c.W.Overflow()
	}
	if isIntset(s) {
		return eachInReplyOrder(s.Each, write)
	}
	return s.Each(write)
}

func cmdSScan(c *commands.Call) error {
	return c.ScanCollection(&c.Set, kv.TypeSet, func(o commands.ScanOptions) (uint64, int, error) {
		n := 0
		write := func(m []byte) {
			if o.Pattern == nil || glob.Match(o.Pattern, m, false) {
				c.W.Bulk(m)
				n++
			}
		}
		if isIntset(&c.Set) { // as in Redis, one call returns all of it
			err := eachInReplyOrder(c.Set.Each, func(m []byte) bool { write(m); return true })
			return 0, n, err
		}
		next, err := c.Set.Scan(o.Cursor, o.Count, write)
		return next, n, err
	})
}

// openSets opens the operands of a union, intersection or difference. Each holds a copy of its
// value, so a key that is repeated after the first position, which changes no result, is left out.
func openSets(c *commands.Call, keys [][]byte) ([]*collection.Set, error) {
	var list []*collection.Set
	opened := map[string]bool{}
	for i, key := range keys {
		if opened[string(key)] {
			continue
		}
		opened[string(key)] = i > 0
		s := new(collection.Set)
		if err := c.OpenCollection(s, kv.TypeSet, key); err != nil {
			return nil, err
		}
		s.Detach()
		list = append(list, s)
	}
	return list, nil
}

// operation calls add for each member of a union, intersection or difference.
type operation func(c *commands.Call, sets []*collection.Set, add func([]byte) bool) error

// runSetOperation replies with the result of combine. A write command stores it in the key named by
// argument 1 instead.
func runSetOperation(c *commands.Call, combine operation) error {
	if c.Cmd.Has(commands.Write) {
		result, err := commands.Precompute(c, combine.collect)
		if err != nil || c.W.Overflow() {
			return err
		}
		c.W.Int(int64(result.Len()))
		return result.Store(c.Txn, c.Args[1])
	}
	sets, err := openSets(c, c.Args[1:])
	if err != nil {
		return err
	}
	at, n := c.W.Len(), 0
	result := func(visit func([]byte) bool) error { return combine(c, sets, visit) }
	err = eachInReplyOrder(result, func(m []byte) bool {
		c.W.Bulk(m)
		n++
		return !c.W.Overflow()
	})
	c.W.InsertSet(at, n)
	return err
}

// collect returns the result for the keys from argument 2 on.
func (combine operation) collect(c *commands.Call) (collection.SetContents, error) {
	sets, err := openSets(c, c.Args[2:])
	if err != nil {
		return collection.SetContents{}, err
	}
	var members [][]byte
	if err := combine(c, sets, func(m []byte) bool {
		if !c.MayKeep(m) {
			return false
		}
		members = append(members, bytes.Clone(m))
		return c.ReserveRows(len(members)) == nil // the error is sticky
	}); err != nil {
		return collection.SetContents{}, err
	}
	return collection.NewSetContents(members), nil
}

func cmdSInter(c *commands.Call) error { return runSetOperation(c, intersect) }

// intersect iterates over the smallest set and looks up each member in the others.
func intersect(_ *commands.Call, sets []*collection.Set, add func([]byte) bool) error {
	slices.SortStableFunc(sets, func(a, b *collection.Set) int { return a.Len() - b.Len() })
	return sets[0].EachInAll(sets[1:], add)
}

func cmdSInterCard(c *commands.Call) error {
	keys, err := c.ParseNumKeys(1, 0, commands.ErrNumKeys, "ERR Number of keys can't be greater than number of args")
	if err != nil {
		return err
	}
	limit, err := c.LimitArg(2 + len(keys))
	if err != nil {
		return err
	}
	sets, err := openSets(c, keys)
	if err != nil {
		return err
	}
	n := int64(0)
	err = intersect(c, sets, func([]byte) bool { n++; return n != limit })
	c.W.Int(n)
	return err
}

func cmdSUnion(c *commands.Call) error {
	return runSetOperation(c, func(c *commands.Call, sets []*collection.Set, add func([]byte) bool) error {
		largest := slices.MaxFunc(sets, func(a, b *collection.Set) int { return a.Len() - b.Len() })
		if err := c.ReserveRows(largest.Len()); err != nil {
			return err
		}
		seen := map[string]bool{}
		for i, s := range sets {
			over := false
			if err := s.Each(func(m []byte) bool {
				if i > 0 && seen[string(m)] {
					return true
				}
				if i < len(sets)-1 {
					if over = !c.MayKeep(m); over {
						return false
					}
					seen[string(m)] = true
				}
				over = !add(m)
				return !over
			}); err != nil || over {
				return err
			}
		}
		return nil
	})
}

func cmdSDiff(c *commands.Call) error {
	return runSetOperation(c, func(_ *commands.Call, sets []*collection.Set, add func([]byte) bool) error {
		return sets[0].EachInNone(sets[1:], add)
	})
}
