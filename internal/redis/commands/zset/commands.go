package zset

import (
	"math"
	"math/rand/v2"
	"strconv"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/glob"
	"repld/internal/redis/resp"
)

// Commands returns the non-blocking sorted set commands.
func Commands() []*commands.Command {
	const add = commands.Write | commands.DenyOOM | commands.Fast
	read := func(name string, arity int, since, doc string, do func(*commands.Call) error) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: commands.Read, Keys: commands.Key1, Specs: "RO access", Since: since, Doc: doc, Do: do}
	}
	fast := func(name string, arity int, since, doc string, do func(*commands.Call) error) *commands.Command {
		c := read(name, arity, since, doc, do)
		c.Flags |= commands.Fast
		return c
	}
	remove := func(name, since, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: 4, Flags: commands.Write, Keys: commands.Key1, Specs: "RW delete", Since: since, Doc: doc, Do: cmdZRemRange}
	}
	pop := func(name, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -2, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW access delete", Since: "5.0.0", Doc: doc, Do: cmdZPop}
	}
	combine := func(name string, do func(*commands.Call) error, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -3, Flags: commands.Read | commands.Pin | commands.MovableKeys, Specs: "RO access @1#", Since: "6.2.0", Doc: doc, Do: do}
	}
	store := func(name, since string, do func(*commands.Call) error, doc string) *commands.Command {
		return &commands.Command{Name: name, Arity: -4, Flags: commands.Write | commands.DenyOOM | commands.MovableKeys, Keys: commands.Key1, Specs: "OW update @1|RO access @2#", Since: since, Doc: doc, Do: do}
	}
	card, random := fast("zcard", 2, "1.2.0", "Counts the members.", cmdZCard), read("zrandmember", -2, "6.2.0", "Returns random members.", cmdZRandMember)
	card.Specs, random.Tips = "RO", "nondeterministic_output"
	scan := read("zscan", -3, "2.8.0", "Iterates over the members of a sorted set.", cmdZScan)
	scan.Tips = "nondeterministic_output"
	interCard := combine("zintercard", cmdZInterCard, "Counts the members of the intersection of sorted sets.")
	interCard.Since = "7.0.0"
	return commands.WithDocGroup("sorted-set", []*commands.Command{
		{Name: "zadd", Arity: -4, Flags: add, Keys: commands.Key1, Specs: "RW update", Since: "1.2.0", Doc: "Adds members or updates their scores.", Do: CmdZAdd},
		{Name: "zincrby", Arity: 4, Flags: add, Keys: commands.Key1, Specs: "RW access update", Since: "1.2.0", Doc: "Increments the score of a member.", Do: CmdZAdd},
		{Name: "zrem", Arity: -3, Flags: commands.Write | commands.Fast, Keys: commands.Key1, Specs: "RW delete", Since: "1.2.0", Doc: "Removes members.", Do: cmdZRem},
		remove("zremrangebyscore", "1.2.0", "Removes the members within a range of scores."),
		remove("zremrangebyrank", "2.0.0", "Removes the members between two ranks."),
		remove("zremrangebylex", "2.8.9", "Removes the members within a lexicographical range. All scores should be equal."),
		store("zunionstore", "2.0.0", cmdZUnion, "Stores the union of sorted sets."),
		store("zinterstore", "2.0.0", cmdZInter, "Stores the intersection of sorted sets."),
		store("zdiffstore", "6.2.0", cmdZDiff, "Stores the difference between the first sorted set and the others."),
		combine("zunion", cmdZUnion, "Returns the union of sorted sets."),
		combine("zinter", cmdZInter, "Returns the intersection of sorted sets."),
		interCard,
		combine("zdiff", cmdZDiff, "Returns the difference between the first sorted set and the others."),
		read("zrange", -4, "1.2.0", "Returns a range of members by rank, score or lexicographical order.", cmdZRange),
		{Name: "zrangestore", Arity: -5, Flags: commands.Write | commands.DenyOOM, Keys: commands.KeyPair, Specs: "OW update|RO access", Since: "6.2.0", Doc: "Stores the members within a range.", Do: cmdZRange},
		read("zrangebyscore", -4, "1.0.5", "Returns the members within a range of scores.", cmdZRange),
		read("zrevrangebyscore", -4, "2.2.0", "Returns the members within a range of scores, in reverse order.", cmdZRange),
		read("zrangebylex", -4, "2.8.9", "Returns the members within a lexicographical range. All scores should be equal.", cmdZRange),
		read("zrevrangebylex", -4, "2.8.9", "Returns the members within a lexicographical range, in reverse order.", cmdZRange),
		read("zrevrange", -4, "1.2.0", "Returns the members between two ranks, in reverse order.", cmdZRange),
		fast("zcount", 4, "2.0.0", "Counts the members within a range of scores.", cmdZCount),
		fast("zlexcount", 4, "2.8.9", "Counts the members within a lexicographical range.", cmdZCount),
		card,
		fast("zscore", 3, "1.2.0", "Returns the score of a member.", cmdZScore),
		fast("zmscore", -3, "6.2.0", "Returns the scores of several members.", cmdZMScore),
		fast("zrank", -3, "2.0.0", "Returns the rank of a member. WITHSCORE includes its score.", cmdZRank),
		fast("zrevrank", -3, "2.0.0", "Returns the rank of a member, counted from the highest score.", cmdZRank),
		pop("zpopmin", "Removes the members with the lowest scores and returns them."),
		pop("zpopmax", "Removes the members with the highest scores and returns them."),
		{Name: "zmpop", Arity: -4, Flags: commands.Write | commands.MovableKeys, Specs: "RW access delete @1#", Since: "7.0.0", Doc: "Pops from the first of several sorted sets that has members.", Do: cmdZMPop},
		random, scan,
	})
}

// ScoreArg parses argument i as a score.
func ScoreArg(c *commands.Call, i int) (float64, error) {
	v, ok := ParseScore(c.Args[i])
	if !ok {
		return 0, c.Fail(commands.NotFloat)
	}
	return v, nil
}

// ParseScore parses a score. It rejects values that overflow or that underflow to 0.
func ParseScore(b []byte) (float64, bool) {
	v, inRange, ok := commands.ParseDouble(b)
	return v, ok && inRange
}

// zaddOptions holds the options that precede the scores in ZADD.
type zaddOptions struct{ nx, xx, gt, lt, ch, incr bool }

func parseAdd(c *commands.Call) (o zaddOptions, at int, err error) {
	if c.Cmd.Name == "zincrby" {
		return zaddOptions{incr: true}, 2, nil
	}
	for at = 2; at < len(c.Args); at++ {
		switch {
		case c.ArgIs(at, "nx"):
			o.nx = true
		case c.ArgIs(at, "xx"):
			o.xx = true
		case c.ArgIs(at, "gt"):
			o.gt = true
		case c.ArgIs(at, "lt"):
			o.lt = true
		case c.ArgIs(at, "ch"):
			o.ch = true
		case c.ArgIs(at, "incr"):
			o.incr = true
		default:
			return o, at, checkZAdd(c, o, at)
		}
	}
	return o, at, checkZAdd(c, o, at)
}

func checkZAdd(c *commands.Call, o zaddOptions, at int) error {
	switch n := len(c.Args) - at; {
	case n == 0 || n%2 != 0:
		return c.Fail(commands.SyntaxError)
	case o.nx && o.xx:
		return c.Fail("ERR XX and NX options at the same time are not compatible")
	case o.gt && o.nx || o.lt && o.nx || o.gt && o.lt:
		return c.Fail("ERR GT, LT, and/or NX options at the same time are not compatible")
	case o.incr && n > 2:
		return c.Fail("ERR INCR option supports a single increment-element pair")
	}
	return nil
}

// CmdZAdd implements ZADD and ZINCRBY.
func CmdZAdd(c *commands.Call) error {
	o, at, err := parseAdd(c)
	if err != nil {
		return err
	}
	scores := make([]float64, 0, (len(c.Args)-at)/2)
	for i := at; i < len(c.Args); i += 2 {
		score, err := ScoreArg(c, i)
		if err != nil {
			return err
		}
		scores = append(scores, score)
	}
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	added, updated := int64(0), int64(0)
	for i, score := range scores {
		e := collection.ScoredMember{Member: c.Args[at+2*i+1], Score: score}
		old, had, err := z.Score(e.Member)
		if err != nil {
			return err
		}
		if had && o.nx || !had && o.xx {
			if o.incr {
				c.W.Null()
			}
			continue
		}
		if had && o.incr {
			if e.Score += old; math.IsNaN(e.Score) {
				return c.Fail("ERR resulting score is not a number (NaN)")
			}
		}
		if had && (o.gt && e.Score <= old || o.lt && e.Score >= old) {
			if o.incr {
				c.W.Null()
			}
			continue
		}
		if !had || e.Score != old {
			if err := z.Set(e, old, had); err != nil {
				return err
			}
			if had {
				updated++
			} else {
				added++
			}
		}
		if o.incr {
			c.WriteDouble(e.Score)
		}
	}
	if !o.incr {
		if o.ch {
			added += updated
		}
		c.W.Int(added)
	}
	return z.Save()
}

func cmdZRem(c *commands.Call) error {
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	if err := c.ApplyEachAndReplyCount(func(member []byte) (bool, error) {
		score, ok, err := z.Score(member)
		if !ok || err != nil {
			return false, err
		}
		return true, z.Remove(collection.ScoredMember{Member: member, Score: score})
	}); err != nil {
		return err
	}
	return z.Save()
}

func cmdZCard(c *commands.Call) error {
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	c.W.Int(int64(z.Len()))
	return nil
}

func replyScore(c *commands.Call, z *collection.ZSet, member []byte) error {
	score, ok, err := z.Score(member)
	if err != nil {
		return err
	}
	if ok {
		c.WriteDouble(score)
	} else {
		c.W.Null()
	}
	return nil
}

func cmdZScore(c *commands.Call) error {
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	return replyScore(c, z, c.Args[2])
}

func cmdZMScore(c *commands.Call) error {
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	c.W.Array(len(c.Args) - 2)
	for _, m := range c.Args[2:] {
		if err := replyScore(c, z, m); err != nil {
			return err
		}
	}
	return nil
}

// cmdZRank implements ZRANK and ZREVRANK.
func cmdZRank(c *commands.Call) error {
	withScore := len(c.Args) == 4
	switch {
	case len(c.Args) > 4:
		return c.FailArity()
	case withScore && !c.ArgIs(3, "withscore"):
		return c.Fail(commands.SyntaxError)
	}
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	score, ok, err := z.Score(c.Args[2])
	if err != nil {
		return err
	}
	switch {
	case !ok && withScore:
		c.W.NullArray()
		return nil
	case !ok:
		c.W.Null()
		return nil
	}
	rank, err := z.Rank(collection.ScoredMember{Member: c.Args[2], Score: score}, c.Cmd.Name == "zrevrank")
	if !withScore {
		c.W.Int(int64(rank))
		return err
	}
	c.W.Array(2)
	c.W.Int(int64(rank))
	c.WriteDouble(score)
	return err
}

// popScored removes up to count elements from one end of z and calls each for every one.
func popScored(
	c *commands.Call, z *collection.ZSet, count int, highest bool,
	each func(collection.ScoredMember),
) error {
	var cut []collection.ScoredMember
	if count > 0 {
		if err := z.EachFromRank(0, highest, func(e collection.ScoredMember) bool {
			if !c.MayKeep(e.Member) {
				return false
			}
			cut = append(cut, collection.ScoredMember{Member: append([]byte(nil), e.Member...), Score: e.Score})
			return len(cut) < count
		}); err != nil || c.W.Overflow() {
			return err
		}
	}
	for _, e := range cut {
		each(e)
	}
	if highest {
		for i, j := 0, len(cut)-1; i < j; i, j = i+1, j-1 {
			cut[i], cut[j] = cut[j], cut[i]
		}
	}
	if err := z.RemoveConsecutive(cut, !highest, highest); err != nil {
		return err
	}
	return z.Save()
}

// cmdZPop implements ZPOPMIN and ZPOPMAX.
func cmdZPop(c *commands.Call) error {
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
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	n := int(min(max(count, -count), int64(z.Len())))
	pairs := c.W.Proto() == 3 && count >= 0
	if pairs {
		c.W.Array(n)
	} else {
		c.W.Array(2 * n)
	}
	return popScored(c, z, n, c.Cmd.Name == "zpopmax", func(e collection.ScoredMember) {
		if pairs {
			c.W.Array(2)
		}
		c.W.Bulk(e.Member)
		c.WriteDouble(e.Score)
	})
}

// minMaxArg parses argument i as MIN or MAX and returns true for MIN.
func minMaxArg(c *commands.Call, i int) (bool, error) {
	if i < len(c.Args) && (c.ArgIs(i, "min") || c.ArgIs(i, "max")) {
		return c.ArgIs(i, "min"), nil
	}
	return false, c.Fail(commands.SyntaxError)
}

func cmdZMPop(c *commands.Call) error {
	keys, low, count, err := c.MPopArgs(1, minMaxArg)
	if err != nil {
		return err
	}
	for _, key := range keys {
		z, err := c.OpenZSet(key)
		if err != nil {
			return err
		}
		if z.Len() > 0 {
			return zpopFrom(c, z, key, count, !low)
		}
	}
	c.W.NullArray()
	return nil
}

// zpopFrom pops up to count elements and replies with the key and the elements.
func zpopFrom(c *commands.Call, z *collection.ZSet, key []byte, count int64, highest bool) error {
	n := int(min(count, int64(z.Len())))
	c.W.Array(2)
	c.W.Bulk(key)
	c.W.Array(n)
	return popScored(c, z, n, highest, func(e collection.ScoredMember) {
		c.W.Array(2)
		c.W.Bulk(e.Member)
		c.WriteDouble(e.Score)
	})
}

func cmdZRandMember(c *commands.Call) error {
	if len(c.Args) == 2 {
		z, err := c.OpenZSet(c.Args[1])
		if err != nil {
			return err
		}
		if z.Len() == 0 {
			c.W.Null()
			return nil
		}
		e, err := z.Random(c.Rand())
		if err == nil {
			c.W.Bulk(e.Member)
		}
		return err
	}
	n, repeats, err := c.SampleCountArg(2)
	if err != nil {
		return err
	}
	values := len(c.Args) == 4 && c.ArgIs(3, "withscores")
	if len(c.Args) > 4 || len(c.Args) == 4 && !values {
		return c.Fail(commands.SyntaxError)
	}
	if values && n > math.MaxInt64/2 {
		return c.Fail("ERR value is out of range")
	}
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	if z.Len() == 0 || n == 0 {
		c.W.Array(0)
		return nil
	}
	return c.ReplySample(commands.Population{
		Len: z.Len(),
		Each: func(visit commands.Visitor) error {
			return z.All(func(e collection.ScoredMember) bool { return visit(e.Member, func() { c.WriteDouble(e.Score) }) })
		},
		Random: func(r *rand.Rand) ([]byte, func(), error) {
			e, err := z.Random(r)
			return e.Member, func() { c.WriteDouble(e.Score) }, err
		},
	}, n, repeats, values)
}

func cmdZScan(c *commands.Call) error {
	var z collection.ZSet
	return c.ScanCollection(&z, kv.TypeZSet, func(o commands.ScanOptions) (uint64, int, error) {
		n, small := 0, z.Encoding() == "listpack"
		next, err := z.Scan(o.Cursor, o.Count, func(e collection.ScoredMember) {
			if o.Pattern == nil || glob.Match(o.Pattern, e.Member, false) {
				c.W.Bulk(e.Member)
				if n++; !o.NoValues {
					c.W.Bulk(formatScore(e.Score, small, c.Shared.Version))
					n++
				}
			}
		})
		return next, n, err
	})
}

// formatScore formats a score for ZSCAN, where Redis uses a string even in RESP3. For a small set,
// it returns the text that Redis stores, in which integral scores are integers. For a large one,
// every version writes 17 digits.
func formatScore(v float64, small bool, as resp.Version) []byte {
	switch {
	case small && v == math.Trunc(v) && math.Abs(v) <= math.MaxInt64/2:
		return strconv.AppendInt(nil, int64(v), 10)
	case small:
		return resp.AppendDouble(nil, v, as)
	}
	return resp.AppendDouble(nil, v, resp.Redis70)
}
