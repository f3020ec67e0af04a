package lua

import "math"

type operator uint8

const (
	opAdd operator = iota
	opSub
	opMul
	opDiv
	opMod
	opPow
	opNegate
	opEqual
	opNotEqual
	opLess
	opLessOrEqual
	opGreater
	opGreaterOrEqual
	opConcat
	opAnd
	opOr
)

var arithmeticEvents = [...]string{
	opAdd: "__add", opSub: "__sub", opMul: "__mul", opDiv: "__div", opMod: "__mod", opPow: "__pow",
	opNegate: "__unm",
}

// operands are the two sides of an operation.
type operands struct {
	site        sourceSite
	left, right expr
}

// values evaluates both sides. Lua reads a local variable only when the operation executes, so in
// n + f() it sees what f has assigned to n.
func (o *operands) values(t *Thread) (a, b Value) {
	if l, ok := o.left.(*local); ok {
		b = o.right.eval(t)
		return l.eval(t), b
	}
	a = o.left.eval(t)
	return a, o.right.eval(t)
}

type arithmeticExpr struct {
	operands
	op operator
}

func (e *arithmeticExpr) eval(t *Thread) Value {
	a, b := e.values(t)
	if a.isNumber() && b.isNumber() {
		return Number(arithmetic(e.op, a.n, b.n))
	}
	return e.coercedArithmetic(t, e.op, a, b)
}

func arithmetic(op operator, a, b float64) float64 {
	switch op {
	case opAdd:
		return a + b
	case opSub:
		return a - b
	case opMul:
		return a * b
	case opDiv:
		return a / b
	case opMod:
		return a - float64(math.Floor(a/b)*b) // the conversion prevents a fused multiply-add
	case opPow:
		return pow(a, b)
	default:
		return -a
	}
}

// coercedArithmetic performs arithmetic on values of any type.
func (o *operands) coercedArithmetic(t *Thread, op operator, a, b Value) Value {
	x, leftOK := t.ToNumber(a)
	y, rightOK := t.ToNumber(b)
	if leftOK && rightOK {
		return Number(arithmetic(op, x, y))
	}
	t.setSite(&o.site)
	if handler := t.eitherMetamethod(a, b, arithmeticEvents[op]); !handler.IsNil() {
		return t.Call(handler, a, b)
	}
	invalid, from := a, o.left
	if leftOK {
		invalid, from = b, o.right
	}
	panic(t.operandError("perform arithmetic on", invalid, originOf(from)))
}

// negateExpr is -left.
type negateExpr struct{ operands }

func (e *negateExpr) eval(t *Thread) Value {
	v := e.left.eval(t)
	if v.isNumber() {
		return Number(-v.n)
	}
	return e.coercedArithmetic(t, opNegate, v, v)
}

type compareExpr struct {
	operands
	op operator
}

func (e *compareExpr) eval(t *Thread) Value {
	a, b := e.values(t)
	t.setSite(&e.site)
	switch e.op {
	case opEqual:
		return Bool(t.equal(a, b))
	case opNotEqual:
		return Bool(!t.equal(a, b))
	case opLess:
		return Bool(t.less(a, b))
	case opLessOrEqual:
		return Bool(t.lessOrEqual(a, b))
	case opGreater:
		return Bool(t.less(b, a))
	default:
		return Bool(t.lessOrEqual(b, a))
	}
}

// logicalExpr is "left and right" or "left or right".
type logicalExpr struct {
	left, right expr
	op          operator
}

func (e *logicalExpr) eval(t *Thread) Value {
	if v := e.left.eval(t); v.Truthy() == (e.op == opOr) {
		return v
	}
	return e.right.eval(t)
}

type notExpr struct{ operand expr }

func (e *notExpr) eval(t *Thread) Value { return Bool(!e.operand.eval(t).Truthy()) }

type lengthExpr struct {
	site    sourceSite
	operand expr
}

func (e *lengthExpr) eval(t *Thread) Value {
	v := e.operand.eval(t)
	if tab, ok := v.AsTable(); ok {
		return Int(t.tableLength(tab))
	}
	if s, ok := v.AsString(); ok {
		return Int(len(s))
	}
	t.setSite(&e.site)
	panic(t.operandError("get length of", v, originOf(e.operand)))
}

// concatExpr is a chain of "..". It is reduced from the right, with one allocation for each run of
// strings and numbers.
type concatExpr struct {
	site  sourceSite
	parts []expr
}

func (e *concatExpr) eval(t *Thread) Value {
	base := len(t.stack)
	for _, part := range e.parts {
		t.Push(part.eval(t))
	}
	t.setSite(&e.site)
	for len(t.stack) > base+1 {
		first, result := e.reduce(t, t.stack[base:])
		t.stack = append(t.stack[:base+first], result)
	}
	return t.popFirst(base)
}

// reduce concatenates values[first:], which are at least two.
func (e *concatExpr) reduce(t *Thread, values []Value) (first int, result Value) {
	first = len(values) - 2
	a, b := values[first], values[first+1]
	if a.isStringOrNumber() && b.isStringOrNumber() {
		for first > 0 && values[first-1].isStringOrNumber() {
			first--
		}
		return first, t.concat(values[first:]...)
	}
	if handler := t.eitherMetamethod(a, b, "__concat"); !handler.IsNil() {
		return first, t.Call(handler, a, b)
	}
	invalid := first
	if a.isStringOrNumber() {
		invalid++
	}
	panic(t.operandError("concatenate", values[invalid], originOf(e.parts[invalid])))
}
