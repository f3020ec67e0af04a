package zset

import (
	"bytes"
	"slices"

	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// lexBounds is a lexicographical range of members. The kind of a bound is '-' or '+' (unbounded),
// '[' (inclusive) or '(' (exclusive).
type lexBounds struct {
	low, high         []byte
	lowKind, highKind byte
}

func parseLexBounds(c *commands.Call, i, j int) (n lexBounds, err error) {
	if n.low, n.lowKind, err = lexBound(c, i); err == nil {
		n.high, n.highKind, err = lexBound(c, j)
	}
	return n, err
}

func lexBound(c *commands.Call, i int) (name []byte, kind byte, err error) {
	b := c.Args[i]
	switch {
	case string(b) == "-" || string(b) == "+":
		return nil, b[0], nil
	case len(b) > 0 && (b[0] == '[' || b[0] == '('):
		return b[1:], b[0], nil
	}
	return nil, 0, c.Fail(errLexRange)
}

func (n *lexBounds) below(member []byte) bool {
	order := bytes.Compare(member, n.low)
	return n.lowKind != '-' && (order < 0 || order == 0 && n.lowKind == '(')
}

func (n *lexBounds) above(member []byte) bool {
	order := bytes.Compare(member, n.high)
	return n.highKind != '+' && (order > 0 || order == 0 && n.highKind == '(')
}

// lexRange returns the lexicographical range from argument i to argument j; reverse commands pass i
// > j. Except in small sets, it assumes that all members have the score of the first.
func lexRange(c *commands.Call, z *collection.ZSet, i, j int) (r zrange, err error) {
	n, err := parseLexBounds(c, i, j)
	if err != nil || z == nil || z.Len() == 0 {
		return r, err
	}
	if n.lowKind == '+' || n.highKind == '-' {
		r.empty = true
		return r, nil
	}
	score, err := scoreAtEnd(z, false)
	if err != nil {
		return r, err
	}
	if z.Len() <= maxListpackMembers && !z.MayHaveLongMembers() {
		if other, err := scoreAtEnd(z, true); err != nil || other != score {
			few, err := members(c, z)
			return n.linearSearch(few, i > j), err
		}
	}
	r.from, r.to = collection.Start, collection.End
	switch n.lowKind {
	case '[':
		r.from = collection.BoundBefore(score, n.low)
	case '(':
		r.from = collection.BoundAfter(score, n.low)
	}
	switch n.highKind {
	case '[':
		r.to = collection.BoundAfter(score, n.high)
	case '(':
		r.to = collection.BoundBefore(score, n.high)
	}
	return r, nil
}

// maxListpackMembers is the largest sorted set that Redis stores as a listpack.
const maxListpackMembers = 128

func scoreAtEnd(z *collection.ZSet, high bool) (score float64, err error) {
	err = z.EachFromRank(0, high, func(e collection.ScoredMember) bool { score = e.Score; return false })
	return score, err
}

func members(c *commands.Call, z *collection.ZSet) (list []collection.ScoredMember, err error) {
	err = z.All(func(e collection.ScoredMember) bool {
		if !c.MayKeep(e.Member) {
			return false
		}
		list = append(list, collection.ScoredMember{Member: bytes.Clone(e.Member), Score: e.Score})
		return true
	})
	return list, err
}

// linearSearch finds the range among members with different scores. Redis leaves this case
// unspecified, but clients rely on its behavior for small sets: it skips from one end to the first
// member that is not before the range, and stops at the first member after the range.
func (n *lexBounds) linearSearch(list []collection.ScoredMember, reverse bool) (r zrange) {
	if len(list) == 0 || n.below(list[len(list)-1].Member) || n.above(list[0].Member) {
		return zrange{empty: true}
	}
	before, after := n.below, n.above
	if reverse {
		slices.Reverse(list)
		before, after = after, before
	}
	list = list[slices.IndexFunc(list, func(e collection.ScoredMember) bool { return !before(e.Member) }):]
	if end := slices.IndexFunc(list, func(e collection.ScoredMember) bool { return after(e.Member) }); end >= 0 {
		list = list[:end]
	}
	if len(list) == 0 {
		return zrange{empty: true}
	}
	first, last := list[0], list[len(list)-1]
	if reverse {
		first, last = last, first
	}
	return zrange{from: collection.BoundBefore(first.Score, first.Member), to: collection.BoundAfter(last.Score, last.Member)}
}
