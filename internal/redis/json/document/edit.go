package document

import (
	"cmp"
	"slices"
)

// Edit replaces the bytes from Start up to End. It is an alias, so that the state can declare the
// same type without an import.
type Edit = struct {
	Start, End int
	Text       []byte
}

const editBytes = 40

func growth(e Edit) int { return len(e.Text) - (e.End - e.Start) }

func (d *Document) replace(start, end int, text []byte) {
	d.budget.Hold(editBytes)
	d.edits = append(d.edits, Edit{Start: start, End: end, Text: text})
}

// Edits returns the planned edits, sorted and disjoint. A path can match a value twice, or match
// values within each other, so it leaves out repeated edits and those within a replaced range.
func (d *Document) Edits() []Edit {
	slices.SortFunc(d.edits, func(a, b Edit) int { return cmp.Or(a.Start-b.Start, b.End-a.End) })
	kept, last := d.edits[:0], Edit{Start: -1}
	for _, e := range d.edits {
		if e.Start >= last.End && e.Start > last.Start {
			kept, last = append(kept, e), e
		}
	}
	if d.edits = kept; d.editedLen() > MaxBytes {
		panic(abort{ErrSize})
	}
	return kept
}

func (d *Document) editedLen() int {
	n := len(d.text)
	for _, e := range d.edits {
		n += growth(e)
	}
	return n
}

// Edited returns the text after the edits.
func (d *Document) Edited() []byte {
	d.Edits()
	d.budget.Hold(d.editedLen())
	out := make([]byte, 0, d.editedLen())
	for piece := range d.editedPieces {
		out = append(out, piece...)
	}
	return out
}

func (d *Document) editedPieces(yield func([]byte) bool) {
	at := 0
	for _, e := range d.Edits() {
		if !yield(d.text[at:e.Start]) || !yield(e.Text) {
			return
		}
		at = e.End
	}
	yield(d.text[at:])
}

// EditsMayAffect reports whether a planned edit overlaps one of the matches of a path or, if it has
// none, could give it one.
func (d *Document) EditsMayAffect(matches []Value) bool {
	if len(d.edits) == 0 {
		return false
	}
	return len(matches) == 0 || slices.ContainsFunc(matches, func(v Value) bool {
		d.budget.Spend(len(d.edits))
		end := v.end()
		return slices.ContainsFunc(d.edits, func(e Edit) bool { return e.Start < end && e.End > v.start })
	})
}

// Emptied reports whether the edits remove all children of the root.
func (d *Document) Emptied() bool { return len(d.Edits()) > 0 && d.editedLen() == len("[]") }

// admit enforces MaxDepth for a value of the given depth in the place of v.
func (v Value) admit(depth int) {
	if v.depth+depth > MaxDepth {
		panic(abort{ErrDepth})
	}
}

func (d *Document) concat(parts ...[]byte) []byte {
	for _, part := range parts {
		d.budget.Hold(len(part))
	}
	return slices.Concat(parts...)
}

// Set replaces v.
func (v Value) Set(l Literal) {
	v.admit(l.depth)
	v.doc.replace(v.start, v.end(), l.Text)
}

// AddMember adds a member to an object that lacks the name, which is quoted as by [AppendString].
func (v Value) AddMember(name []byte, l Literal) {
	v.admit(1 + l.depth)
	v.appendChildren(v.doc.concat([]byte(","), name, []byte(":"), l.Text), v.HasChildren())
}

// appendChildren adds text, which begins with a comma, before the closing bracket.
func (v Value) appendChildren(text []byte, afterOthers bool) {
	if !afterOthers {
		text = text[1:]
	}
	var at int
	if ends := v.childEnds(); ends != nil {
		at = v.before(ends, len(ends))
	} else {
		at = v.end() - 1
	}
	v.doc.replace(at, at, text)
}

// Elements are values to be inserted into arrays.
type Elements struct {
	text  []byte // with a comma before, between and after them
	depth int
}

// Add appends a value.
func (e *Elements) Add(l Literal) {
	if e.text == nil {
		e.text = []byte(",")
	}
	e.text = append(append(e.text, l.Text...), ',')
	e.depth = max(e.depth, l.depth)
}

// Append adds at least one element to the end of an array.
func (v Value) Append(e Elements) {
	v.admit(1 + e.depth)
	v.appendChildren(e.text[:len(e.text)-1], v.HasChildren())
}

// InsertBefore adds at least one element before v, which is in an array.
func (v Value) InsertBefore(e Elements) {
	v.admit(e.depth)
	v.doc.replace(v.start, v.start, e.text[1:])
}

// Extend appends the content of one String to another.
func (v Value) Extend(suffix Literal) {
	at := v.end() - 1
	v.doc.replace(at, at, suffix.Text[1:len(suffix.Text)-1])
}

// Clear empties an array or object, or sets a number to 0. It reports whether that changes v.
func (v Value) Clear() bool {
	switch {
	case v.HasChildren():
		v.doc.cut(v.start+1, v.end()-1)
	case v.IsNumber() && string(v.Text()) != "0":
		v.Set(Literal{Text: []byte("0")})
	default:
		return false
	}
	return true
}

// Trim keeps the elements of an array from first to last, both included.
func (v Value) Trim(first, last int) {
	if first > 0 {
		v.doc.cut(v.start+1, v.Element(first).start)
	}
	if from, to := v.Element(last).end(), v.end()-1; from < to {
		v.doc.cut(from, to)
	}
}

// Outermost sorts values by position, and drops those that repeat or lie within another.
func Outermost(values []Value) []Value {
	slices.SortFunc(values, func(a, b Value) int { return a.start - b.start })
	kept, end := values[:0], 0
	for _, v := range values {
		if v.start >= end {
			kept, end = append(kept, v), v.end()
		}
	}
	return kept
}

// Remove removes values other than the root, and returns the number of the [Outermost] ones. All
// children that leave one parent must be passed together, because they share commas.
func (d *Document) Remove(values ...Value) int {
	values = Outermost(values)
	for i := 0; i < len(values); {
		start, end := values[i].name, values[i].end()
		for i++; i < len(values) && values[i].name == end+1; i++ {
			end = values[i].end()
		}
		if d.text[end] == ',' {
			end++
		} else if d.text[start-1] == ',' {
			start--
		}
		d.cut(start, end)
	}
	return len(values)
}

func (d *Document) cut(start, end int) {
	d.isCut = true
	d.replace(start, end, nil)
}

// IsCut reports whether the edits remove members or elements.
func (d *Document) IsCut() bool { return d.isCut }
