package list

import (
	"math"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// Commands returns the list commands.
func Commands() []*commands.Command {
	const add = commands.Write | commands.DenyOOM | commands.Fast
	push := func(name string, mode pushMode, since, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -3, Flags: add, Keys: commands.Key1, Specs: "RW insert", Since: since, Doc: doc, Do: mode.push}
	}
	pop := func(name, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -2, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access delete", Since: "1.0.0", Doc: doc, Do: cmdPop}
	}
	return commands.WithDocGroup("list", []*commands.Command{
		push("rpush", pushMode{}, "1.0.0", "Appends elements to a list."),
		push("lpush", pushMode{front: true}, "1.0.0", "Prepends elements to a list."),
		push("rpushx", pushMode{onlyIfExists: true}, "2.2.0", "Appends elements to a list if it exists."),
		push("lpushx", pushMode{front: true, onlyIfExists: true}, "2.2.0", "Prepends elements to a list if it exists."),
		{Name: "linsert", Arity: 5, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW insert", Since: "2.2.0", Doc: "Inserts an element before or after another element.", Do: cmdLInsert},
		pop("rpop", "Removes the last elements and returns them."),
		pop("lpop", "Removes the first elements and returns them."),
		{Name: "lmpop", Arity: -4, Flags: commands.Write | commands.MovableKeys, Specs: "RW access delete @1#", Since: "7.0.0", Doc: "Pops from the first of several lists that has elements.", Do: cmdLMPop},
		{Name: "llen", Arity: 2, Flags: commands.Read | commands.Fast, Keys: commands.Key1, Specs: "RO", Since: "1.0.0", Doc: "Counts the elements.", Do: cmdLLen},
		{Name: "lindex", Arity: 3, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "1.0.0", Doc: "Returns the element at an index.", Do: cmdLIndex},
		{Name: "lset", Arity: 4, Flags: commands.Write | commands.DenyOOM, Keys: commands.Key1, Specs: "RW update", Since: "1.0.0", Doc: "Replaces the element at an index.", Do: cmdLSet},
		{Name: "lrange", Arity: 4, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "1.0.0", Doc: "Returns the elements between two indexes.", Do: cmdLRange},
		{Name: "ltrim", Arity: 4, Flags: commands.Write, Keys: commands.Key1, Specs: "RW delete", Since: "1.0.0", Doc: "Keeps the elements between two indexes.", Do: cmdLTrim},
		{Name: "lpos", Arity: -3, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: "6.0.6", Doc: "Returns the indexes of matching elements.", Do: cmdLPos},
		{Name: "lrem", Arity: 4, Flags: commands.Write, Keys: commands.Key1, Specs: "RW delete", Since: "1.0.0", Doc: "Removes elements that are equal to a value.", Do: cmdLRem},
		{Name: "rpoplpush", Arity: 3, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeyPair, Specs: "RW access delete|RW insert", Since: "1.2.0", Doc: "Moves the last element of a list to the front of another list.", Do: cmdLMove},
		{Name: "lmove", Arity: 5, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeyPair, Specs: "RW access delete|RW insert", Since: "6.2.0", Doc: "Pops an element from one list and pushes it to another.", Do: cmdLMove},
	})
}

// pushMode distinguishes LPUSH, RPUSH, LPUSHX and RPUSHX.
type pushMode struct{ front, onlyIfExists bool }

func (m pushMode) push(c *commands.Call) error {
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	if l.Len() == 0 && m.onlyIfExists {
		c.W.Int(0)
		return nil
	}
	for _, e := range c.Args[2:] {
		if err := l.Push(e, m.front); err != nil {
			return err
		}
	}
	c.W.Int(int64(l.Len()))
	return l.Save()
}

// cmdPop implements LPOP and RPOP.
func cmdPop(c *commands.Call) error {
	if len(c.Args) > 3 {
		return c.FailArity()
	}
	count := int64(-1)
	if len(c.Args) == 3 {
		var err error
		if count, err = c.NonNegativeArg(2); err != nil {
			return err
		}
	}
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	switch {
	case l.Len() == 0 && count < 0:
		c.W.Null()
		return nil
	case l.Len() == 0:
		c.W.NullArray()
		return nil
	case count < 0:
		count = 1
	default:
		count = min(count, int64(l.Len()))
		c.W.Array(int(count))
	}
	return pop(c, l, count, c.Cmd.Name[0] == 'l')
}

// pop removes count elements from one end of l and writes each to the reply.
func pop(c *commands.Call, l *collection.List, count int64, left bool) (err error) {
	for range count {
		if c.Scratch, err = l.Pop(left, c.Scratch[:0]); err != nil {
			return err
		}
		if c.W.Bulk(c.Scratch); c.W.Overflow() {
			return nil
		}
	}
	return l.Save()
}

// listEndArg parses argument i as LEFT or RIGHT.
func listEndArg(c *commands.Call, i int) (left bool, err error) {
	if i < len(c.Args) && (c.ArgIs(i, "left") || c.ArgIs(i, "right")) {
		return c.ArgIs(i, "left"), nil
	}
	return false, c.Fail(commands.SyntaxError)
}

func cmdLMPop(c *commands.Call) error {
	keys, left, count, err := c.MPopArgs(1, listEndArg)
	if err != nil {
		return err
	}
	for _, key := range keys {
		l, err := c.OpenList(key)
		if err != nil {
			return err
		}
		if l.Len() > 0 {
			return popFrom(c, l, key, count, left)
		}
	}
	c.W.NullArray()
	return nil
}

// popFrom pops up to count elements and replies with the key and the elements.
func popFrom(c *commands.Call, l *collection.List, key []byte, count int64, left bool) error {
	count = min(count, int64(l.Len()))
	c.W.Array(2)
	c.W.Bulk(key)
	c.W.Array(int(count))
	return pop(c, l, count, left)
}

func cmdLLen(c *commands.Call) error {
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(l.Len() > 0)
	c.W.Int(int64(l.Len()))
	return nil
}

// indexArg parses argument i as an index into n elements. Negative indexes count from the end. ok
// is false if the index is out of range.
func indexArg(c *commands.Call, i, n int) (at int, ok bool, err error) {
	v, err := c.IntArg(i)
	if err != nil {
		return 0, false, err
	}
	if v < 0 {
		v += int64(n)
	}
	return int(v), v >= 0 && v < int64(n), nil
}

func cmdLIndex(c *commands.Call) error {
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(l.Len() > 0)
	if l.Len() == 0 {
		c.W.Null()
		return nil
	}
	at, ok, err := indexArg(c, 2, l.Len())
	if err != nil {
		return err
	}
	if !ok {
		c.W.Null()
		return nil
	}
	if c.Scratch, err = l.Index(at, c.Scratch[:0]); err == nil {
		c.W.Bulk(c.Scratch)
	}
	return err
}

// listPosAt returns the position of the element with index at.
func listPosAt(l *collection.List, at int) (pos collection.ListPos, err error) {
	err = l.Each(at, at > l.Len()/2, func(p collection.ListPos, _ []byte) bool { pos = p.Clone(); return false })
	return pos, err
}

func cmdLSet(c *commands.Call) error {
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	if l.Len() == 0 {
		return c.Fail(commands.ErrNoKey)
	}
	at, ok, err := indexArg(c, 2, l.Len())
	if err != nil {
		return err
	}
	if !ok {
		return c.Fail("ERR index out of range")
	}
	pos, err := listPosAt(l, at)
	if err != nil {
		return err
	}
	if err := l.Replace(pos, c.Args[3]); err != nil {
		return err
	}
	c.W.OK()
	return l.Save()
}

// indexRangeArgs parses arguments i and i+1 as an inclusive range of indexes into n elements. It
// returns from > to for an empty range.
func indexRangeArgs(c *commands.Call, i, n int) (from, to int, err error) {
	a, err := c.IntArg(i)
	if err != nil {
		return 0, 0, err
	}
	b, err := c.IntArg(i + 1)
	if err != nil {
		return 0, 0, err
	}
	from, to = commands.ClampIndexes(a, b, n)
	return from, to, nil
}

func cmdLRange(c *commands.Call) error {
	if _, err := c.IntArg(2); err != nil {
		return err
	}
	if _, err := c.IntArg(3); err != nil {
		return err
	}
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(l.Len() > 0)
	from, to, err := indexRangeArgs(c, 2, l.Len())
	if err != nil {
		return err
	}
	left := to - from + 1
	c.W.Array(left)
	if left <= 0 {
		return nil
	}
	return l.Each(from, false, func(_ collection.ListPos, e []byte) bool {
		c.W.Bulk(e)
		left--
		return left > 0 && !c.W.Overflow()
	})
}

func cmdLTrim(c *commands.Call) error {
	if _, err := c.IntArg(2); err != nil {
		return err
	}
	if _, err := c.IntArg(3); err != nil {
		return err
	}
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	c.W.OK()
	if l.Len() == 0 {
		return nil
	}
	from, to, err := indexRangeArgs(c, 2, l.Len())
	if err != nil {
		return err
	}
	if from == 0 && to == l.Len()-1 {
		return nil
	}
	if err := l.Trim(from, to); err != nil {
		return err
	}
	return l.Save()
}

// lposOptions parses the RANK, COUNT and MAXLEN options.
func lposOptions(c *commands.Call) (rank, count, maxLen int64, err error) {
	rank, count = 1, -1
	for i := 3; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			return 0, 0, 0, c.Fail(commands.SyntaxError)
		}
		switch {
		case c.ArgIs(i, "rank"):
			rank, err = c.IntArg(i + 1)
			if rank = max(rank, -math.MaxInt64); err == nil && rank == 0 {
				err = c.Fail("ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list")
			}
		case c.ArgIs(i, "count"):
			const text = "ERR COUNT can't be negative"
			if count, err = c.IntArgOrFail(i+1, text); err == nil && count < 0 {
				err = c.Fail(text)
			}
		case c.ArgIs(i, "maxlen"):
			const text = "ERR MAXLEN can't be negative"
			if maxLen, err = c.IntArgOrFail(i+1, text); err == nil && maxLen < 0 {
				err = c.Fail(text)
			}
		default:
			err = c.Fail(commands.SyntaxError)
		}
		if err != nil {
			return 0, 0, 0, err
		}
	}
	return rank, count, maxLen, nil
}

func cmdLPos(c *commands.Call) error {
	rank, count, maxLen, err := lposOptions(c)
	if err != nil {
		return err
	}
	l, err := c.OpenList(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(l.Len() > 0)
	if l.Len() == 0 {
		if count >= 0 {
			c.W.Array(0)
		} else {
			c.W.Null()
		}
		return nil
	}
	reverse, at, step := rank < 0, 0, 1
	if reverse {
		rank, at, step = -rank, l.Len()-1, -1
	}
	var found []int
	looked := int64(0)
	if err := l.Each(at, reverse, func(_ collection.ListPos, e []byte) bool {
		if string(e) == string(c.Args[2]) {
			if rank--; rank <= 0 {
				found = append(found, at)
			}
		}
		at += step
		looked++
		return looked != maxLen && (count == 0 || int64(len(found)) < max(count, 1))
	}); err != nil {
		return err
	}
	switch {
	case count >= 0:
		c.W.Array(len(found))
		for _, i := range found {
			c.W.Int(int64(i))
		}
	case len(found) > 0:
		c.W.Int(int64(found[0]))
	default:
		c.W.Null()
	}
	return nil
}

// cmdLMove implements LMOVE and RPOPLPUSH.
func cmdLMove(c *commands.Call) error {
	fromLeft, toLeft := false, true
	if c.Cmd.Name == "lmove" {
		var err error
		if fromLeft, err = listEndArg(c, 3); err != nil {
			return err
		}
		if toLeft, err = listEndArg(c, 4); err != nil {
			return err
		}
	}
	moved, err := moveElement(c, c.Args[1], c.Args[2], fromLeft, toLeft)
	if err == nil && !moved {
		c.W.Null()
	}
	return err
}

// moveElement moves one element from source to target, which may be the same list, and replies with
// it. It returns false if source is empty.
func moveElement(c *commands.Call, source, target []byte, fromLeft, toLeft bool) (bool, error) {
	from := &c.List
	if err := c.OpenBlockingKey(from, kv.TypeList, source); err != nil || from.Len() == 0 {
		return false, err
	}
	to := from
	if string(source) != string(target) {
		from.Detach()
		to = new(collection.List)
		if err := c.OpenCollection(to, kv.TypeList, target); err != nil {
			return false, err
		}
		to.Detach()
	}
	var err error
	if c.Scratch, err = from.Pop(fromLeft, c.Scratch[:0]); err != nil {
		return false, err
	}
	if err := to.Push(c.Scratch, toLeft); err != nil {
		return false, err
	}
	c.W.Bulk(c.Scratch)
	if to != from {
		c.Txn.MarkSource(source)
		if err := from.Save(); err != nil {
			return false, err
		}
	}
	return true, to.Save()
}
