package commands

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
)

// SortCommands returns SORT and SORT_RO.
func SortCommands() []*Command {
	const cats = "@set @sortedset @list @dangerous"
	return WithDocGroup("generic", []*Command{
		{Name: "sort", Arity: -2, Flags: Write | DenyOOM | MovableKeys, ACLCategories: cats, Keys: Key1, Specs: "RO access|RO access @?|OW update @?", Since: "1.0.0", Doc: "Returns or stores the elements of a list, a set or a sorted set in order.", Do: cmdSort},
		{Name: "sort_ro", Arity: -2, Flags: Read | Pin | MovableKeys, ACLCategories: cats, Keys: Key1, Specs: "RO access|RO access @?", Since: "7.0.0", Doc: "Returns the elements of a list, a set or a sorted set in order.", Do: cmdSort},
	})
}

type sortArgs struct {
	by            []byte   // BY pattern for the keys that hold the weights
	get           [][]byte // GET patterns
	offset, count int64
	desc, alpha   bool
	noSort        bool // keep the collection's own order
	store         []byte
}

func (c *Call) parseSortArgs() (o sortArgs, err error) {
	o.count = -1
	for i := 2; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		switch {
		case c.ArgIs(i, "asc"):
			o.desc = false
		case c.ArgIs(i, "desc"):
			o.desc = true
		case c.ArgIs(i, "alpha"):
			o.alpha = true
		case c.ArgIs(i, "limit") && left >= 2:
			if o.offset, err = c.IntArg(i + 1); err == nil {
				o.count, err = c.IntArg(i + 2)
			}
			if err != nil {
				return o, err
			}
			i += 2
		case c.Cmd.Name == "sort" && c.ArgIs(i, "store") && left >= 1:
			i++
			o.store = c.Args[i]
		case c.ArgIs(i, "by") && left >= 1:
			i++
			o.by = c.Args[i]
			o.noSort = o.noSort || !bytes.ContainsRune(o.by, '*')
		case c.ArgIs(i, "get") && left >= 1:
			i++
			o.get = append(o.get, c.Args[i])
		default:
			return o, c.Fail(SyntaxError)
		}
	}
	return o, c.checkSortPatterns(o.by, o.get)
}

// sortStoreKeyIndex returns the index of the key in the last STORE option of SORT, or 0 if there is
// none.
func sortStoreKeyIndex(args [][]byte) (at int) {
	for i := 2; i+1 < len(args); i++ {
		switch {
		case EqualFold(args[i], "limit"):
			i += 2
		case EqualFold(args[i], "by"), EqualFold(args[i], "get"):
			i++
		case EqualFold(args[i], "store"):
			i++
			at = i
		}
	}
	return at
}

// sortItem is an element and its sort key.
type sortItem struct {
	element []byte
	weight  float64
	text    []byte // sort key for ALPHA; nil if missing
}

func (c *Call) loadSortItems(o *sortArgs) (list []sortItem, err error) {
	e, ok, err := c.View.Lookup(c.Args[1])
	if err != nil || !ok {
		return nil, err
	}
	c.MultiRow = c.MultiRow || e.Rows != 0
	add := func(element []byte) bool {
		if !c.MayKeep(element) {
			return false
		}
		list = append(list, sortItem{element: bytes.Clone(element)})
		return true
	}
	switch e.Type {
	case kv.TypeList:
		if err = c.List.Open(c.View, c.Args[1], e, ok); err == nil {
			err = c.List.Each(0, false, func(_ collection.ListPos, element []byte) bool { return add(element) })
		}
		if o.noSort && o.desc {
			slices.Reverse(list)
		}
	case kv.TypeSet:
		if o.noSort && (o.store != nil || c.Script) {
			// Sets are unordered, but stored results and scripts need a deterministic order.
			o.noSort, o.alpha, o.by = false, true, nil
		}
		if err = c.Set.Open(c.View, c.Args[1], e, ok); err == nil {
			err = c.Set.Each(add)
		}
	case kv.TypeZSet:
		if err = c.zset.Open(c.View, c.Args[1], e, ok); err == nil {
			err = c.zset.EachBetween(collection.Start, collection.End, o.noSort && o.desc, func(e collection.ScoredMember) bool { return add(e.Member) })
		}
	default:
		err = c.Fail(WrongType)
	}
	return list, err
}

// lookupPattern replaces * in pattern with element and returns the string at that key, or the hash
// field for "key->field". It returns nil if there is no such value.
func (c *Call) lookupPattern(pattern, element []byte) ([]byte, error) {
	if string(pattern) == "#" {
		return element, nil
	}
	before, after, ok := bytes.Cut(pattern, []byte{'*'})
	if !ok {
		return nil, nil
	}
	var field []byte
	if tail, f, ok := bytes.Cut(after, []byte("->")); ok && len(f) > 0 {
		after, field = tail, f
	}
	key := slices.Concat(before, element, after)
	e, ok, err := c.View.Get(key)
	if err != nil || !ok || field == nil && e.Type != kv.TypeString || field != nil && e.Type != kv.TypeHash {
		return nil, err
	}
	if field == nil {
		return append([]byte{}, e.Value...), nil
	}
	c.MultiRow = c.MultiRow || e.Rows != 0
	if err := c.Hash.Open(c.View, key, e, true); err != nil {
		return nil, err
	}
	value, ok, err := c.Hash.Get(field)
	if err != nil || !ok {
		return nil, err
	}
	return append([]byte{}, value...), nil
}

// sharedWeightLen is the length above which equal elements share one copy of their weight.
const sharedWeightLen = 64

// loadWeights fills in the sort key of each element.
func (c *Call) loadWeights(o *sortArgs, list []sortItem) error {
	wrong, budget := false, c.NewBudget()
	weighed := map[string]*sortItem{} // elements with a long weight, which a list may repeat
	for i := range list {
		s := &list[i]
		if same := weighed[string(s.element)]; same != nil {
			*s = *same
			continue
		}
		s.text = s.element
		if o.by != nil {
			var err error
			if s.text, err = c.lookupPattern(o.by, s.element); err != nil {
				return err
			}
			if len(s.text) > sharedWeightLen {
				weighed[string(s.element)] = s
			}
		}
		if o.alpha && o.by != nil {
			if err := budget.Take(s.text); err != nil {
				return err
			}
		}
		if !o.alpha && s.text != nil {
			text, _, _ := bytes.Cut(s.text, []byte{0}) // strtod stops at a zero byte
			v, inRange, ok := ParseDouble(bytes.TrimLeft(text, " \t\n\v\f\r"))
			wrong = wrong || len(text) > 0 && (!ok || !inRange) || math.IsNaN(v)
			s.weight, s.text = v, nil
		}
	}
	if wrong {
		return c.Fail("ERR One or more scores can't be converted into double")
	}
	return nil
}

func (o *sortArgs) compare(a, b sortItem) int {
	n := 0
	switch {
	case !o.alpha:
		n = cmp.Or(cmp.Compare(a.weight, b.weight), bytes.Compare(a.element, b.element))
	case a.text == nil || b.text == nil:
		if a.text != nil {
			n = 1
		} else if b.text != nil {
			n = -1
		}
	default:
		n = bytes.Compare(a.text, b.text)
	}
	if o.desc {
		return -n
	}
	return n
}

// sortedItems returns all elements in the order of the reply.
func (o *sortArgs) sortedItems(c *Call) ([]sortItem, error) {
	order := *o // loadSortItems adjusts it to the type of the key
	list, err := c.loadSortItems(&order)
	if err != nil || c.W.Overflow() || order.noSort {
		return list, err
	}
	if err := c.loadWeights(&order, list); err != nil {
		return nil, err
	}
	slices.SortStableFunc(list, order.compare)
	return list, nil
}

// cmdSort implements SORT and SORT_RO.
func cmdSort(c *Call) error {
	o, err := c.parseSortArgs()
	if err != nil {
		return err
	}
	var list []sortItem
	if o.by == nil || o.noSort {
		list, err = Precompute(c, o.sortedItems)
	} else { // checking each weight under the lock would take as long as reading it
		list, err = o.sortedItems(c)
	}
	if err != nil || c.W.Overflow() {
		return err
	}
	list = list[min(max(o.offset, 0), int64(len(list))):]
	if o.count >= 0 {
		list = list[:min(o.count, int64(len(list)))]
	}
	if len(o.get) == 0 {
		o.get = [][]byte{[]byte("#")}
	}
	if o.store != nil {
		return c.storeSorted(&o, list)
	}
	c.W.Array(len(list) * len(o.get))
	for _, s := range list {
		for _, pattern := range o.get {
			v, err := c.lookupPattern(pattern, s.element)
			if err != nil {
				return err
			}
			if v == nil {
				c.W.Null()
			} else {
				c.W.Bulk(v)
			}
			if c.W.Overflow() {
				return c.OutputLimitError()
			}
		}
	}
	return nil
}

func (c *Call) storeSorted(o *sortArgs, list []sortItem) error {
	var values [][]byte
	budget := c.NewBudget()
	for _, s := range list {
		for _, pattern := range o.get {
			v, err := c.lookupPattern(pattern, s.element)
			if err != nil {
				return err
			}
			if err := budget.Take(v); err != nil {
				return err
			}
			values = append(values, v)
		}
	}
	if _, err := c.Txn.Delete(o.store); err != nil {
		return err
	}
	var target collection.List
	if err := target.Open(c.Txn, o.store, kv.Entry{}, false); err != nil {
		return err
	}
	for _, v := range values {
		if err := target.Push(v, false); err != nil {
			return err
		}
	}
	c.W.Int(int64(len(values)))
	return target.Save()
}
