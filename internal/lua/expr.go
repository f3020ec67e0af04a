package lua

// expr is an expression. eval returns its first value and leaves the length of the stack unchanged.
type expr interface {
	eval(t *Thread) Value
}

// multiExpr is an expression with any number of values: a call or "...".
type multiExpr interface {
	expr
	push(t *Thread)
}

// exprList is a list of expressions, of which only the last can have several values.
type exprList struct {
	fixed []expr
	rest  multiExpr // may be nil
}

func listOf(all ...expr) exprList {
	last := len(all) - 1
	if rest, ok := all[last].(multiExpr); ok {
		return exprList{all[:last], rest}
	}
	return exprList{fixed: all}
}

func (l *exprList) push(t *Thread) {
	for _, e := range l.fixed {
		t.Push(e.eval(t))
	}
	if l.rest != nil {
		l.rest.push(t)
	}
}

// pushExactly pushes n values and returns the position of the first.
func (l *exprList) pushExactly(t *Thread, n int) (base int) {
	base = len(t.stack)
	l.push(t)
	t.setTop(base + n)
	return base
}

type constant struct{ value Value }

func (e *constant) eval(*Thread) Value { return e.value }

// firstValue is a multiExpr in parentheses.
type firstValue struct{ expr }

type varargExpr struct{}

func (varargExpr) eval(t *Thread) Value {
	if t.varargs == 0 {
		return Nil()
	}
	return t.extraArguments()[0]
}

func (varargExpr) push(t *Thread) { t.pushAll(t.extraArguments()) }

// callExpr is target(args) or target:method(args). It is also a statement.
type callExpr struct {
	site   sourceSite
	target expr
	method Value // nil for a plain call
	args   exprList
}

// pushArgs pushes the arguments, and returns the function and the position of the first.
func (e *callExpr) pushArgs(t *Thread) (fn *Function, base int) {
	base = len(t.stack)
	f := e.target.eval(t)
	if !e.method.IsNil() {
		t.Push(f)
		t.setSite(&e.site)
		f = t.index(f, e.method, e.target)
	}
	e.args.push(t)
	t.setSite(&e.site)
	return t.resolveCallee(f, base, e.site.callee), base
}

func (e *callExpr) push(t *Thread) { t.call(e.pushArgs(t)) }

func (e *callExpr) eval(t *Thread) Value {
	fn, base := e.pushArgs(t)
	t.call(fn, base)
	return t.popFirst(base)
}

func (e *callExpr) exec(t *Thread) controlFlow {
	e.eval(t)
	return flowNext
}

type functionExpr struct{ chunk *Chunk }

func (e functionExpr) eval(t *Thread) Value {
	fn := &Function{chunk: e.chunk}
	t.captureUpvalues(fn)
	return fn.Value()
}

// captureUpvalues gives a new closure its upvalues.
func (t *Thread) captureUpvalues(fn *Function) {
	upvalues := fn.chunk.upvalues
	t.ChargeBytes(objectBytes + len(upvalues)*valueBytes)
	fn.captured = make([]Value, len(upvalues))
	for i, u := range upvalues {
		if u.outer != nil {
			fn.captured[i] = t.fn.captured[u.outer.index]
		} else {
			fn.captured[i] = t.stack[t.base+u.variable.slot]
		}
	}
}

// tableExpr is a table constructor.
type tableExpr struct {
	fields []operands // key and value; list items have no key
	keyed  int        // the number of fields with a key
	rest   multiExpr  // the last list item, if it can have several values
}

func (e *tableExpr) eval(t *Thread) Value {
	tab, base := t.NewTable(len(e.fields)-e.keyed, e.keyed), len(t.stack)
	for i := range e.fields {
		if f := &e.fields[i]; f.left == nil {
			t.Push(f.right.eval(t))
		} else {
			key, v := f.values(t)
			t.setSite(&f.site)
			t.RawSet(tab, key, v)
		}
	}
	if e.rest != nil {
		e.rest.push(t)
		t.resizeTable(tab, len(t.stack)-base, e.keyed)
	}
	copy(tab.array, t.stack[base:])
	t.setTop(base)
	return tab.Value()
}
