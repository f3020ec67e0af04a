package zset

import (
	"bytes"

	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// zrange is a range of a sorted set, given by two bounds in sort order or by two ranks.
type zrange struct {
	from, to collection.Bound
	empty    bool
	ranks    bool
	a, b     int64 // the ranks as given; they may be negative
}

const (
	errScoreRange = "ERR min or max is not a float"
	errLexRange   = "ERR min or max not valid string range item"
)

// scoreBound parses argument i as a bound of a score range. open means exclusive.
func scoreBound(c *commands.Call, i int) (score float64, open bool, err error) {
	b := c.Args[i]
	if open = len(b) > 0 && b[0] == '('; open {
		b = b[1:]
	}
	b, _, _ = bytes.Cut(b, []byte{0}) // strtod stops at a zero byte
	if len(b) == 0 {
		return 0, open, nil
	}
	score, _, ok := commands.ParseDouble(bytes.TrimLeft(b, " \t\n\v\f\r"))
	if !ok {
		return 0, false, c.Fail(errScoreRange)
	}
	return score, open, nil
}

// scoreRange parses arguments i and j as a score range.
func scoreRange(c *commands.Call, i, j int) (r zrange, err error) {
	low, lowOpen, err := scoreBound(c, i)
	if err != nil {
		return r, err
	}
	high, highOpen, err := scoreBound(c, j)
	if err != nil {
		return r, err
	}
	r.empty = low > high || low == high && (lowOpen || highOpen)
	r.from, r.to = collection.BoundBefore(low, nil), collection.BoundAfterScore(high)
	if lowOpen {
		r.from = collection.BoundAfterScore(low)
	}
	if highOpen {
		r.to = collection.BoundBefore(high, nil)
	}
	return r, nil
}

// each calls fn for up to count elements of the range after skipping offset elements. A negative
// count means no limit.
func (r *zrange) each(z *collection.ZSet, reverse bool, offset, count int64, fn func(collection.ScoredMember) bool) error {
	if r.ranks {
		from, to := commands.ClampIndexes(r.a, r.b, z.Len())
		if from > to {
			return nil
		}
		left := to - from + 1
		return z.EachFromRank(from, reverse, func(e collection.ScoredMember) bool { left--; return fn(e) && left > 0 })
	}
	if r.empty || count == 0 || offset < 0 {
		return nil
	}
	return z.EachFromOffset(r.from, r.to, int(offset), reverse, func(e collection.ScoredMember) bool {
		count--
		return fn(e) && count != 0
	})
}

// cmdZRemRange implements ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX.
func cmdZRemRange(c *commands.Call) error {
	r, err := zrangeArgs(c, 2, 3)
	if err != nil {
		return err
	}
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	if c.Cmd.Name == "zremrangebylex" {
		if r, err = lexRange(c, z, 2, 3); err != nil {
			return err
		}
	}
	if z.Len() == 0 {
		c.W.Int(0)
		return nil
	}
	n := 0
	if from, to := commands.ClampIndexes(r.a, r.b, z.Len()); r.ranks && from <= to {
		n = to - from + 1
		err = z.RemoveRanks(from, n)
	} else if !r.ranks && !r.empty {
		n, err = z.RemoveBetween(r.from, r.to)
	}
	if err != nil {
		return err
	}
	c.W.Int(int64(n))
	return z.Save()
}

// zrangeArgs parses arguments i and j as the kind of range that the command takes. A
// lexicographical range is only validated, because its bounds depend on the contents of the set.
func zrangeArgs(c *commands.Call, i, j int) (r zrange, err error) {
	switch c.Cmd.Name {
	case "zremrangebyscore", "zcount":
		return scoreRange(c, i, j)
	case "zremrangebylex", "zlexcount":
		return lexRange(c, nil, i, j)
	}
	r.ranks = true
	if r.a, err = c.IntArg(i); err == nil {
		r.b, err = c.IntArg(j)
	}
	return r, err
}

// cmdZCount implements ZCOUNT and ZLEXCOUNT.
func cmdZCount(c *commands.Call) error {
	r, err := zrangeArgs(c, 2, 3)
	if err != nil {
		return err
	}
	z, err := c.OpenZSet(c.Args[1])
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	if c.Cmd.Name == "zlexcount" {
		if r, err = lexRange(c, z, 2, 3); err != nil {
			return err
		}
	}
	n := 0
	if z.Len() > 0 && !r.empty {
		n, err = z.Count(r.from, r.to)
	}
	c.W.Int(int64(n))
	return err
}

// zrangeOptions holds the options of ZRANGE and its older variants.
type zrangeOptions struct {
	by            byte // 'r'ank, 's'core, 'l'ex
	reverse       bool
	scores        bool
	offset, count int64
}

func parseRange(c *commands.Call, from int) (o zrangeOptions, err error) {
	o.by, o.count = 'r', -1
	plain := c.Cmd.Name == "zrange" || c.Cmd.Name == "zrangestore"
	switch c.Cmd.Name {
	case "zrangebyscore", "zrevrangebyscore":
		o.by = 's'
	case "zrangebylex", "zrevrangebylex":
		o.by = 'l'
	}
	o.reverse = c.Cmd.Name[:4] == "zrev"
	for i := from; i < len(c.Args); i++ {
		switch {
		case c.Cmd.Name != "zrangestore" && c.ArgIs(i, "withscores"):
			o.scores = true
		case c.ArgIs(i, "limit") && i+2 < len(c.Args):
			if o.offset, err = c.IntArg(i + 1); err != nil {
				return o, err
			}
			if o.count, err = c.IntArg(i + 2); err != nil {
				return o, err
			}
			i += 2
		case plain && !o.reverse && c.ArgIs(i, "rev"):
			o.reverse = true
		case plain && o.by == 'r' && c.ArgIs(i, "bylex"):
			o.by = 'l'
		case plain && o.by == 'r' && c.ArgIs(i, "byscore"):
			o.by = 's'
		default:
			return o, c.Fail(commands.SyntaxError)
		}
	}
	if o.count != -1 && o.by == 'r' {
		return o, c.Fail("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	}
	if o.scores && o.by == 'l' {
		return o, c.Fail("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	}
	return o, nil
}

// cmdZRange implements ZRANGE, ZRANGESTORE and the older commands that ZRANGE replaces.
func cmdZRange(c *commands.Call) error {
	key := 1
	if c.Cmd.Name == "zrangestore" {
		key = 2
	}
	o, err := parseRange(c, key+3)
	if err != nil {
		return err
	}
	low, high := key+1, key+2
	if o.reverse && o.by != 'r' {
		low, high = high, low
	}
	var r zrange
	switch o.by {
	case 's':
		r, err = scoreRange(c, low, high)
	case 'l':
		r, err = lexRange(c, nil, low, high)
	default:
		r.ranks = true
		if r.a, err = c.IntArg(low); err == nil {
			r.b, err = c.IntArg(high)
		}
	}
	if err != nil {
		return err
	}
	q := rangeQuery{zrange: r, zrangeOptions: o, key: key, low: low, high: high}
	if key == 2 {
		return storeResult(c, q.collect)
	}
	z, r, err := q.open(c)
	if err != nil {
		return err
	}
	c.CountHitOrMiss(z.Len() > 0)
	at, n := c.W.Len(), 0
	if z.Len() > 0 {
		err = r.each(z, o.reverse, o.offset, o.count, func(e collection.ScoredMember) bool {
			n += replyScored(c, e, o.scores)
			return !c.W.Overflow()
		})
	}
	c.W.InsertArray(at, n)
	return err
}

// replyScored writes a member and, if scores is set, its score (as a pair in RESP3). It returns the
// number of array items written.
func replyScored(c *commands.Call, e collection.ScoredMember, scores bool) int {
	if !scores {
		c.W.Bulk(e.Member)
		return 1
	}
	n := 2
	if c.W.Proto() == 3 {
		c.W.Array(2)
		n = 1
	}
	c.W.Bulk(e.Member)
	c.WriteDouble(e.Score)
	return n
}

// rangeQuery is a parsed ZRANGE.
type rangeQuery struct {
	zrange
	zrangeOptions
	key, low, high int // indexes of arguments
}

// open returns the sorted set, and the range within it.
func (q rangeQuery) open(c *commands.Call) (*collection.ZSet, zrange, error) {
	z, err := c.OpenZSet(c.Args[q.key])
	if err != nil || q.by != 'l' {
		return z, q.zrange, err
	}
	r, err := lexRange(c, z, q.low, q.high)
	return z, r, err
}

// collect returns copies of the elements.
func (q rangeQuery) collect(c *commands.Call) ([]collection.ScoredMember, error) {
	z, r, err := q.open(c)
	if err != nil || z.Len() == 0 {
		return nil, err
	}
	found := result{c: c}
	err = r.each(z, q.reverse, q.offset, q.count, found.add)
	return found.elements, err
}
