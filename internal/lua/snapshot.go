package lua

import "slices"

// Snapshot records the state of everything that some functions can reach, so that [Thread.Restore]
// can undo what their calls have changed. A table is copied only when a run first changes it.
type Snapshot struct {
	variables []savedVariable // those that a closure assigns to
	bytes     int64
}

type savedVariable struct {
	storage *Value
	value   Value
}

type savedTable struct {
	table    *Table
	contents Table
}

// Bytes estimates the memory of the reachable values.
func (s *Snapshot) Bytes() int64 { return s.bytes }

// Snapshot returns a snapshot of what the functions can reach, other than through globals. It
// returns nil if that includes state that cannot be restored: a coroutine, or a native function
// such as the iterator of string.gmatch. Read-only tables and library functions have no state.
func (t *Thread) Snapshot(functions []Value) *Snapshot {
	s, seen := &Snapshot{}, map[any]bool{}
	for pending := slices.Clone(functions); len(pending) > 0; {
		t.ChargeSteps(1)
		value := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		switch v := value.ref.(type) {
		case *Thread:
			return nil
		case *byte:
			s.bytes += int64(value.n)
		case *Table:
			if !v.ReadOnly && !seen[v] {
				seen[v] = true
				pending = t.addTable(s, v, pending)
			}
		case *Function:
			if v.native != nil && !v.library {
				return nil
			}
			if v.native == nil && !seen[v] {
				seen[v] = true
				pending = s.addClosure(v, seen, pending)
			}
		}
	}
	return s
}

// addTable marks a table for copying, and appends the values that it refers to.
func (t *Thread) addTable(s *Snapshot, tab *Table, pending []Value) []Value {
	tab.copyOnWrite = true
	s.bytes += int64(tab.bytes())
	if tab.Meta != nil {
		pending = append(pending, tab.Meta.Value())
	}
	for key, v := range t.Pairs(tab) {
		if !key.isNumber() {
			pending = append(pending, key)
		}
		if !v.isNumber() {
			pending = append(pending, v)
		}
	}
	return pending
}

// addClosure saves the variables of fn that can change, and appends the values that it captures.
func (s *Snapshot) addClosure(fn *Function, seen map[any]bool, pending []Value) []Value {
	s.bytes += int64(objectBytes + len(fn.captured)*valueBytes)
	for _, u := range fn.chunk.upvalues {
		storage := u.variable.storage(&fn.captured[u.index])
		if seen[storage] {
			continue
		}
		if u.variable.assignedByClosure {
			seen[storage] = true
			s.variables = append(s.variables, savedVariable{storage, *storage})
		}
		pending = append(pending, *storage)
	}
	return pending
}

func (tab *Table) bytes() int {
	return objectBytes + len(tab.array)*valueBytes + cap(tab.entries)*entryBytes
}

// beforeChange must be called before a table that a script can reach is changed.
func (t *Thread) beforeChange(tab *Table) {
	if tab.copyOnWrite {
		t.saveTable(tab)
	}
}

// saveTable sets the contents of tab aside for [Thread.Restore], and gives it a copy of them.
func (t *Thread) saveTable(tab *Table) {
	t.ChargeBytes(tab.bytes())
	saved := *tab
	copied := Table{Meta: saved.Meta, array: cloneInterruptibly(t, saved.array), entries: cloneInterruptibly(t, saved.entries), buckets: cloneInterruptibly(t, saved.buckets)}
	t.savedTables, *tab = append(t.savedTables, savedTable{tab, saved}), copied
}

// cloneInterruptibly returns a copy of s with the same capacity. It keeps nil.
func cloneInterruptibly[T any](t *Thread, s []T) []T {
	if s == nil {
		return nil
	}
	clone := make([]T, len(s), cap(s))
	copyInterruptibly(t, clone, s)
	return clone
}

// Restore undoes all changes to the state in s. It must be called after each run that took or used
// a snapshot, however the run ended. s is nil if the attempt has failed.
func (t *Thread) Restore(s *Snapshot) {
	for _, saved := range t.savedTables {
		*saved.table = saved.contents
	}
	if t.savedTables = nil; s == nil {
		return
	}
	for _, saved := range s.variables {
		*saved.storage = saved.value
	}
}
