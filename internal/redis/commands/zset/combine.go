package zset

import (
	"bytes"
	"math"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// storeScored stores list as a sorted set at the key named by argument 1 and replies with its size.
func storeScored(c *commands.Call, list []collection.ScoredMember) error {
	return StoreScoredAt(c, c.Args[1], list)
}

func StoreScoredAt(c *commands.Call, key []byte, list []collection.ScoredMember) error {
	if err := reserveMembers(c, len(list)); err != nil {
		return err
	}
	if _, err := c.Txn.Delete(key); err != nil {
		return err
	}
	var target collection.ZSet
	if err := target.Open(c.Txn, key, kv.Entry{}, false); err != nil {
		return err
	}
	for _, e := range list {
		if err := target.Set(e, 0, false); err != nil {
			return err
		}
	}
	c.W.Int(int64(len(list)))
	return target.Save()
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

// runSetOperation replies with the result of combine. A write command stores it in the key named by
// argument 1 instead.
func runSetOperation(c *commands.Call, combine func(list []*operand, how aggregate) (map[string]float64, error)) error {
	from := 1
	if c.Cmd.Has(commands.Write) {
		from = 2
	}
	list, scores, how, err := parseSetOperation(c, from)
	if err != nil {
		return err
	}
	all, err := combine(list, how)
	if err != nil || c.W.Overflow() {
		return err
	}
	sorted := make([]collection.ScoredMember, 0, len(all))
	for member, score := range all {
		if err := c.Reserve(len(member)); err != nil {
			return err
		}
		sorted = append(sorted, collection.ScoredMember{Member: []byte(member), Score: score})
	}
	slices.SortFunc(sorted, func(a, b collection.ScoredMember) int {
		switch {
		case a.Score < b.Score:
			return -1
		case a.Score > b.Score:
			return 1
		}
		return bytes.Compare(a.Member, b.Member)
	})
	if from == 2 {
		return storeScored(c, sorted)
	}
	at, n := c.W.Len(), 0
	for _, e := range sorted {
		if n += replyScored(c, e, scores); c.W.Overflow() {
			return nil
		}
	}
	c.W.InsertArray(at, n)
	return nil
}

// addResult adds a new member to the result of an operation. It returns false if that has failed
// the command.
func addResult(c *commands.Call, all map[string]float64, e collection.ScoredMember) bool {
	if !c.MayKeep(e.Member) {
		return false
	}
	all[string(e.Member)] = e.Score
	return reserveMembers(c, len(all)) == nil
}

func cmdZUnion(c *commands.Call) error {
	return runSetOperation(c, func(list []*operand, how aggregate) (map[string]float64, error) {
		largest := slices.MaxFunc(list, func(a, b *operand) int { return a.len() - b.len() })
		if err := reserveMembers(c, largest.len()); err != nil {
			return nil, err
		}
		all := map[string]float64{}
		for _, s := range list {
			if err := s.each(func(e collection.ScoredMember) bool {
				if old, ok := all[string(e.Member)]; ok {
					e.Score = how(old, e.Score)
					all[string(e.Member)] = e.Score
					return true
				}
				return addResult(c, all, e)
			}); err != nil {
				return nil, err
			}
		}
		return all, nil
	})
}

func cmdZInter(c *commands.Call) error {
	return runSetOperation(c, func(list []*operand, how aggregate) (map[string]float64, error) {
		all := map[string]float64{}
		err := zintersect(list, how, func(e collection.ScoredMember) bool {
			return addResult(c, all, e)
		})
		return all, err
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
	return runSetOperation(c, func(list []*operand, _ aggregate) (map[string]float64, error) {
		all := map[string]float64{}
		var failed error
		err := list[0].each(func(e collection.ScoredMember) bool {
			for _, other := range list[1:] {
				_, ok, err := other.score(e.Member)
				if failed = err; ok || err != nil {
					return err == nil
				}
			}
			return addResult(c, all, e)
		})
		if failed != nil {
			err = failed
		}
		return all, err
	})
}
