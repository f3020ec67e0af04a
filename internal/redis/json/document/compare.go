package document

import (
	"bytes"
	"cmp"
)

// Compare orders two numbers or two strings. For other values, ok is false.
func Compare(a, b Value) (order int, ok bool) {
	a.doc.budget.Spend(4 * visitWork)
	switch {
	case a.IsNumber() && b.IsNumber():
		order = cmp.Compare(a.Float64(), b.Float64())
		if order == 0 && !bytes.Equal(a.Text(), b.Text()) && a.Kind() == Integer && b.Kind() == Integer {
			order = a.integer().Cmp(b.integer())
		}
		return order, true
	case a.Kind() == String && b.Kind() == String:
		return bytes.Compare(a.Unquote(), b.Unquote()), true
	}
	return 0, false
}

// Equal reports whether two values have the same kind and content, in any order of members.
func Equal(a, b Value) bool {
	x, y := a.Text(), b.Text()
	if len(x) != len(y) || x[0] != y[0] {
		return false
	}
	a.doc.budget.Spend(len(x))
	if same := bytes.Equal(x, y); same || !a.HasChildren() {
		return same
	}
	// With texts of the same length, b has no more children than those that are found equal.
	for _, child := range a.Children() {
		other, ok := b.counterpart(a, child)
		if !ok || !Equal(child, other) {
			return false
		}
	}
	return true
}

// counterpart returns the child of v that must equal a child of parent, given that the earlier
// children are equal. In an array, it then has the same offset.
func (v Value) counterpart(parent, child Value) (Value, bool) {
	if v.Kind() == Object {
		return v.Member(child.quotedName())
	}
	at := v.start + child.start - parent.start
	return Value{doc: v.doc, name: at, start: at}, true
}
