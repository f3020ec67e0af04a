package lua

import "sort"

func tableLibrary(t *Thread) *Table {
	return t.NewLibrary(map[string]Native{
		"concat":   tableConcat,
		"foreach":  tableForEach,
		"foreachi": tableForEachItem,
		"getn":     func(t *Thread) int { return t.Return(Int(t.tableLength(t.checkTable(1)))) },
		"insert":   tableInsert,
		"maxn":     tableMaxN,
		"remove":   tableRemove,
		"setn":     func(t *Thread) int { panic(t.Errorf("'setn' is obsolete")) },
		"sort":     tableSort,
	})
}

func tableConcat(t *Thread) int {
	separator, tab := t.optString(2, ""), t.checkTable(1)
	from, to := t.OptInt(3, 1), t.OptInt(4, t.tableLength(tab))
	b := t.NewBuffer(0)
	for i := from; i <= to; i++ {
		v := tab.Item(i)
		if !v.isStringOrNumber() {
			panic(t.Errorf("invalid value (%s) at index %d in table for 'concat'", v.Type(), i))
		}
		b.addText(v)
		if i < to {
			b.Add(separator)
		}
	}
	return t.Return(b.Value())
}

func tableForEach(t *Thread) int {
	tab, f := t.checkTable(1), t.checkFunction(2)
	for key, v := range t.Pairs(tab) {
		if result := t.Call(f, key, v); !result.IsNil() {
			return t.Return(result)
		}
	}
	return 0
}

func tableForEachItem(t *Thread) int {
	tab, f := t.checkTable(1), t.checkFunction(2)
	for i := range t.tableLength(tab) {
		if result := t.Call(f, Int(i+1), tab.Item(i+1)); !result.IsNil() {
			return t.Return(result)
		}
	}
	return 0
}

func tableInsert(t *Thread) int {
	tab := t.checkTable(1)
	switch end := t.tableLength(tab) + 1; t.NumArgs() {
	case 2:
		t.RawSet(tab, Int(end), t.Arg(2))
	case 3:
		at := t.CheckInt(2)
		for i := end; i > at; i-- {
			t.RawSet(tab, Int(i), tab.Item(i-1))
		}
		t.RawSet(tab, Int(at), t.Arg(3))
	default:
		panic(t.Errorf("wrong number of arguments to 'insert'"))
	}
	return 0
}

func tableRemove(t *Thread) int {
	tab := t.checkTable(1)
	last := t.tableLength(tab)
	at := t.OptInt(2, last)
	if at < 1 || at > last {
		return 0
	}
	removed := tab.Item(at)
	for i := at; i <= last; i++ {
		t.RawSet(tab, Int(i), tab.Item(i+1))
	}
	return t.Return(removed)
}

func tableMaxN(t *Thread) int {
	largest := 0.0
	for key := range t.Pairs(t.checkTable(1)) {
		if n, ok := key.AsNumber(); ok {
			largest = max(largest, n)
		}
	}
	return t.Return(Number(largest))
}

func tableSort(t *Thread) int {
	s := &sorter{t: t, tab: t.checkTable(1)}
	if !t.Arg(2).IsNil() {
		s.less = t.checkFunction(2)
	}
	sort.Sort(s)
	return 0
}

// sorter accesses the table by key, because the comparison function may resize it.
type sorter struct {
	t    *Thread
	tab  *Table
	less Value // nil for the < operator
}

func (s *sorter) Len() int { return s.t.tableLength(s.tab) }

func (s *sorter) Less(i, j int) bool {
	s.t.ChargeSteps(1)
	a, b := s.tab.Item(i+1), s.tab.Item(j+1)
	if s.less.IsNil() {
		return s.t.less(a, b)
	}
	return s.t.Call(s.less, a, b).Truthy()
}

func (s *sorter) Swap(i, j int) {
	a, b := s.tab.Item(i+1), s.tab.Item(j+1)
	s.t.RawSet(s.tab, Int(i+1), b)
	s.t.RawSet(s.tab, Int(j+1), a)
}
