package document

import (
	"bytes"
	"encoding/json/jsontext"
	"iter"
)

// Document is normalized text, and the edits that have been planned for it. Its values keep showing
// the original text.
type Document struct {
	text   []byte
	budget *Budget
	edits  []Edit
	isCut  bool
	index  index
}

// New returns a document for normalized text, and raises the budget according to its size.
func New(text []byte, b *Budget) *Document {
	d := &Document{text: text, budget: b}
	d.Renew()
	return d
}

// Renew raises the budget for a further path that the command names.
func (d *Document) Renew() {
	d.budget.earned = min(d.budget.earned+workPerByte*int64(len(d.text)), maxWork)
	d.budget.Spend(len(d.text))
}

// Root returns the outermost value.
func (d *Document) Root() Value { return Value{doc: d} }

// Budget returns the budget that was passed to [New].
func (d *Document) Budget() *Budget { return d.budget }

// Kind is the type of a value, by the name that JSON.TYPE reports.
type Kind string

// The kinds. An Integer is written without a fraction or an exponent, and fits into 64 bits.
const (
	Null    Kind = "null"
	Boolean Kind = "boolean"
	Integer Kind = "integer"
	Float   Kind = "number"
	String  Kind = "string"
	Array   Kind = "array"
	Object  Kind = "object"
)

// Value is a value in a document. Its end is searched only when it is needed, so that a path reads
// no further than its match.
type Value struct {
	doc   *Document
	name  int // offset of its name in an object; otherwise start
	start int
	depth int // number of arrays and objects around it
}

// ValueBytes is the memory that a Value takes.
const ValueBytes = 32

// Kind returns the type of v.
func (v Value) Kind() Kind {
	switch v.doc.text[v.start] {
	case '{':
		return Object
	case '[':
		return Array
	case '"':
		return String
	case 't', 'f':
		return Boolean
	case 'n':
		return Null
	}
	if isInteger(v.Text()) {
		return Integer
	}
	return Float
}

// IsNumber reports whether v is an Integer or a Float.
func (v Value) IsNumber() bool { return startsNumber(v.doc.text[v.start]) }

// HasChildren reports whether v is an array or an object, and not empty.
func (v Value) HasChildren() bool {
	return opens(v.doc.text[v.start]) && !closes(v.doc.text[v.start+1])
}

// Text returns v as JSON.
func (v Value) Text() []byte { return v.doc.text[v.start:v.end()] }

// Name returns the name of a member, as a String.
func (v Value) Name() Value { return Value{doc: v.doc, name: v.name, start: v.name} }

func (v Value) quotedName() []byte { return v.doc.text[v.name : v.start-1] }

// Unquote returns the content of a String.
func (v Value) Unquote() []byte {
	text := v.Text()
	if bytes.IndexByte(text, '\\') < 0 {
		return text[1 : len(text)-1]
	}
	v.doc.budget.Hold(len(text))
	content, _ := jsontext.AppendUnquote(make([]byte, 0, len(text)), text) // the text is valid
	return content
}

// Children yields the elements of an array or the members of an object, with their indexes.
func (v Value) Children() iter.Seq2[int, Value] {
	return func(yield func(int, Value) bool) {
		if !v.HasChildren() {
			return
		}
		for i, at := 0, v.start; !closes(v.doc.text[at]); i++ {
			child := v.childAfter(at)
			if !yield(i, child) {
				return
			}
			at = child.end()
		}
	}
}

// childAfter returns the child that follows the bracket or comma at an offset.
func (v Value) childAfter(at int) Value {
	child := Value{doc: v.doc, name: at + 1, start: at + 1, depth: v.depth + 1}
	if v.doc.text[v.start] == '{' {
		child.start = endOfString(v.doc.text, child.name) + 1
	}
	v.doc.budget.Spend(visitWork + child.start - child.name)
	return child
}

// scan returns the first child that matches, for a v that is not in the index.
func (v Value) scan(matches func(int, Value) bool) (last Value, found bool) {
	for i, child := range v.Children() {
		last = child
		if found = matches(i, child); found {
			break
		}
	}
	v.markIfFar(last.start)
	return last, found
}

// Len returns the number of children.
func (v Value) Len() (n int) {
	if ends := v.childEnds(); ends != nil {
		return len(ends)
	}
	v.scan(func(int, Value) bool {
		n++
		return false
	})
	return n
}

// Child returns the child with an index that is not negative, if there is one.
func (v Value) Child(index int) (Value, bool) {
	switch ends := v.childEnds(); {
	case ends == nil:
		return v.scan(func(i int, _ Value) bool { return i == index })
	case index < len(ends):
		return v.childAfter(v.before(ends, index)), true
	}
	return Value{}, false
}

// Element returns the child with an index that is below v.Len().
func (v Value) Element(index int) Value {
	child, ok := v.Child(index)
	if !ok {
		panic("document: index out of range")
	}
	return child
}

// Member returns the member with a name, which is quoted as by [AppendString].
func (v Value) Member(name []byte) (Value, bool) {
	if v.doc.text[v.start] != '{' {
		return Value{}, false
	}
	ends := v.childEnds()
	if ends == nil {
		return v.scan(func(_ int, child Value) bool { return bytes.Equal(child.quotedName(), name) })
	}
	for i := range ends {
		v.doc.budget.Spend(visitWork)
		if at := v.before(ends, i); bytes.HasPrefix(v.doc.text[at+1:], name) {
			return v.childAfter(at), true
		}
	}
	return Value{}, false
}

// members returns the members of an object by their quoted names.
func (v Value) members() map[string]Value {
	byName := map[string]Value{}
	for _, child := range v.Children() {
		v.doc.budget.Hold(2*ValueBytes + len(child.quotedName()))
		byName[string(child.quotedName())] = child
	}
	return byName
}

func (v Value) end() int {
	if v.start == 0 {
		return len(v.doc.text)
	}
	end := endOfValue(v.doc.text, v.start)
	v.doc.budget.Spend(end - v.start)
	return end
}
