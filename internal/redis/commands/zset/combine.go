package zset

import (
	"bytes"
	"math"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// storeResult replaces the key at argument 1 with the elements that collect returns, and replies
// with their number. The rules of [commands.Precompute] apply to collect.
func storeResult(c *commands.Call, collect func(*commands.Call) ([]collection.ScoredMember, error)) error {
	result, err := commands.Precompute(c, func(c *commands.Call) (collection.ZSetContents, error) {
		list, err := collect(c)
		if err != nil {
			return collection.ZSetContents{}, err
		}
		return collection.NewZSetContents(list), nil
	})
	if err != nil || c.W.Overflow() {
		return err
	}
	c.W.Int(int64(result.Len()))
	return result.Store(c.Txn, c.Args[1])
}

// reserveMembers is [commands.Call.ReserveRows] for n members. Its error is sticky, so a callback
// may just stop.
func reserveMembers(c *commands.Call, n int) error {
	return c.ReserveRows(collection.RowsPerMember * n)
}

// operand is a set or sorted set that is an operand of a union, intersection or difference. Members
// of a plain set have score 1.
type operand struct {
	set     *collection.Set
	zset    *collection.ZSet
	weight  float64
	counted bool // AGGREGATE COUNT: every member has score 1
}

func (s *operand) len() int {
	if s.set != nil {
		return s.set.Len()
	}
	return s.zset.Len()
}

// score returns the weighted score of a member. As in Redis, it is NaN for infinity times 0, and
// the aggregate decides what that means.
func (s *operand) score(member []byte) (score float64, ok bool, err error) {
	if s.set != nil {
		ok, err = s.set.Has(member)
		return s.product(1), ok, err
	}
	score, ok, err = s.zset.Score(member)
	return s.product(score), ok, err
}

// product multiplies score by the weight of the source.
func (s *operand) product(score float64) float64 {
	if s.counted {
		score = 1
	}
	return score * s.weight
}

// weighted is like product, but infinity times 0 is 0.
func (s *operand) weighted(score float64) float64 {
	if v := s.product(score); !math.IsNaN(v) {
		return v
	}
	return 0
}

func (s *operand) each(fn func(collection.ScoredMember) bool) error {
	if s.set != nil {
		return s.set.Each(func(m []byte) bool { return fn(collection.ScoredMember{Member: m, Score: s.weighted(1)}) })
	}
	return s.zset.All(func(e collection.ScoredMember) bool {
		e.Score = s.weighted(e.Score)
		return fn(e)
	})
}

// openOperands opens the sets and sorted sets stored at keys.
func openOperands(c *commands.Call, keys [][]byte) ([]*operand, error) {
	list, budget := make([]*operand, len(keys)), c.NewBudget()
	for i, key := range keys {
		e, ok, err := c.View.Lookup(key)
		if err != nil {
			return nil, err
		}
		if err := budget.Take(e.Value); err != nil {
			return nil, err
		}
		c.MultiRow = c.MultiRow || e.Rows != 0
		s := &operand{weight: 1}
		switch {
		case ok && e.Type == kv.TypeSet:
			s.set = new(collection.Set)
			err = s.set.Open(c.View, key, e, ok)
			s.set.Detach()
		case ok && e.Type != kv.TypeZSet:
			return nil, c.Fail(commands.WrongType)
		default:
			s.zset = new(collection.ZSet)
			err = s.zset.Open(c.View, key, e, ok)
			s.zset.Detach()
		}
		if err != nil {
			return nil, err
		}
		list[i] = s
	}
	return list, nil
}

// aggregate combines two scores of the same member.
type aggregate func(a, b float64) float64

func sumScores(a, b float64) float64 {
	if v := a + b; !math.IsNaN(v) { // inf + -inf is NaN
		return v
	}
	return 0
}

// minScore and maxScore return a if b is NaN.
func minScore(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

func maxScore(a, b float64) float64 { return -minScore(-a, -b) }

// parseSetOperation parses the arguments of ZUNION, ZINTER, ZDIFF and their STORE variants. from is
// the index of numkeys.
func parseSetOperation(c *commands.Call, from int) (list []*operand, scores bool, how aggregate, err error) {
	store, diff := c.Cmd.Has(commands.Write), c.Cmd.Name[:5] == "zdiff"
	keys, err := c.ParseNumKeys(from, 0, "ERR at least 1 input key is needed for '"+c.Cmd.Full+"' command", commands.SyntaxError)
	if err != nil {
		return nil, false, nil, err
	}
	if list, err = openOperands(c, keys); err != nil {
		return nil, false, nil, err
	}
	how = sumScores
	for i := from + 1 + len(keys); i < len(c.Args); i++ {
		switch {
		case !diff && c.ArgIs(i, "weights") && len(c.Args)-i > len(keys):
			for j := range list {
				i++
				v, ok := ParseScore(c.Args[i])
				if !ok {
					return nil, false, nil, c.Fail("ERR weight value is not a float")
				}
				list[j].weight = v
			}
		case !diff && c.ArgIs(i, "aggregate") && i+1 < len(c.Args):
			i++
			for _, s := range list {
				s.counted = c.ArgIs(i, "count")
			}
			switch c.LowerArg(i) {
			case "sum", "count":
				how = sumScores
			case "min":
				how = minScore
			case "max":
				how = maxScore
			default:
				return nil, false, nil, c.Fail(commands.SyntaxError)
			}
		case !store && c.ArgIs(i, "withscores"):
			scores = true
		default:
			return nil, false, nil, c.Fail(commands.SyntaxError)
		}
	}
	return list, scores, how, nil
}

// operation adds the elements of a union, intersection or difference to r, in any order.
type operation func(r *result, list []*operand, how aggregate) error

// runSetOperation replies with the result of combine. A write command stores it in the key named by
// argument 1 instead.
func runSetOperation(c *commands.Call, combine operation) error {
	if c.Cmd.Has(commands.Write) {
		return storeResult(c, func(c *commands.Call) ([]collection.ScoredMember, error) {
			elements, _, err := combine.collect(c, 2)
			return elements, err
		})
	}
	sorted, scores, err := combine.collect(c, 1)
	if err != nil || c.W.Overflow() {
		return err
	}
	slices.SortFunc(sorted, collection.ScoredMember.Compare)
	at, n := c.W.Len(), 0
	for _, e := range sorted {
		if n += replyScored(c, e, scores); c.W.Overflow() {
			return nil
		}
	}
	c.W.InsertArray(at, n)
	return nil
}

// collect returns the result, and whether its scores are wanted. from is the index of numkeys.
func (combine operation) collect(c *commands.Call, from int) (_ []collection.ScoredMember, scores bool, err error) {
	list, scores, how, err := parseSetOperation(c, from)
	if err != nil {
		return nil, false, err
	}
	r := result{c: c}
	err = combine(&r, list, how)
	return r.elements, scores, err
}

// result collects copies of elements, within the limits of a command.
type result struct {
	c        *commands.Call
	elements []collection.ScoredMember
}

// add adds a new member. It returns false if that has failed the command.
func (r *result) add(e collection.ScoredMember) bool {
	if !r.c.MayKeep(e.Member) {
		return false
	}
	e.Member = bytes.Clone(e.Member)
	r.elements = append(r.elements, e)
	return reserveMembers(r.c, len(r.elements)) == nil
}

func cmdZUnion(c *commands.Call) error { return runSetOperation(c, zunion) }

func zunion(r *result, list []*operand, how aggregate) error {
	largest := slices.MaxFunc(list, func(a, b *operand) int { return a.len() - b.len() })
	if err := reserveMembers(r.c, largest.len()); err != nil {
		return err
	}
	indexes := map[string]int{} // in r.elements
	for i, s := range list {
		if err := s.each(func(e collection.ScoredMember) bool {
			if at, ok := indexes[string(e.Member)]; ok {
				r.elements[at].Score = how(r.elements[at].Score, e.Score)
				return true
			}
			if i < len(list)-1 {
				if r.c.Reserve(len(e.Member)) != nil {
					return false
				}
				indexes[string(e.Member)] = len(r.elements)
			}
			return r.add(e)
		}); err != nil || r.c.W.Overflow() {
			return err
		}
	}
	return nil
}

func cmdZInter(c *commands.Call) error {
	return runSetOperation(c, func(r *result, list []*operand, how aggregate) error {
		return zintersect(list, how, r.add)
	})
}

// zintersect iterates over the smallest source and looks up each member in the others.
func zintersect(list []*operand, how aggregate, add func(collection.ScoredMember) bool) error {
	slices.SortStableFunc(list, func(a, b *operand) int { return a.len() - b.len() })
	if list[0].len() == 0 {
		return nil
	}
	var failed error
	err := list[0].each(func(e collection.ScoredMember) bool {
		for _, other := range list[1:] {
			score, ok, err := other.score(e.Member)
			if failed = err; !ok || err != nil {
				return err == nil
			}
			e.Score = how(e.Score, score)
		}
		return add(e)
	})
	if failed != nil {
		return failed
	}
	return err
}

func cmdZInterCard(c *commands.Call) error {
	keys, err := c.ParseNumKeys(1, 0, "ERR at least 1 input key is needed for '"+c.Cmd.Full+"' command", commands.SyntaxError)
	if err != nil {
		return err
	}
	list, err := openOperands(c, keys)
	if err != nil {
		return err
	}
	limit, err := c.LimitArg(2 + len(keys))
	if err != nil {
		return err
	}
	n := int64(0)
	err = zintersect(list, sumScores, func(collection.ScoredMember) bool { n++; return n != limit })
	c.W.Int(n)
	return err
}

func cmdZDiff(c *commands.Call) error {
	return runSetOperation(c, func(r *result, list []*operand, _ aggregate) error {
		var failed error
		err := list[0].each(func(e collection.ScoredMember) bool {
			for _, other := range list[1:] {
				_, ok, err := other.score(e.Member)
				if failed = err; ok || err != nil {
					return err == nil
				}
			}
			return r.add(e)
		})
		if failed != nil {
			err = failed
		}
		return err
	})
}
