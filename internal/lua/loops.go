package lua

// afterLoop returns the outcome of a loop that its body has left with f.
func (f controlFlow) afterLoop() controlFlow {
	if f == flowBreak {
		return flowNext
	}
	return f
}

type whileStmt struct {
	condition expr
	body      block
}

func (s *whileStmt) exec(t *Thread) controlFlow {
	for s.condition.eval(t).Truthy() {
		if outcome := s.body.exec(t); outcome != flowNext {
			return outcome.afterLoop()
		}
	}
	return flowNext
}

type repeatStmt struct {
	body  block
	until expr
}

func (s *repeatStmt) exec(t *Thread) controlFlow {
	for {
		if outcome := s.body.exec(t); outcome != flowNext || s.until.eval(t).Truthy() {
			return outcome.afterLoop()
		}
	}
}

type numericForStmt struct {
	site               sourceSite
	counter            *local
	first, limit, step expr
	body               block
}

func (s *numericForStmt) exec(t *Thread) controlFlow {
	a, b, c := s.first.eval(t), s.limit.eval(t), s.step.eval(t)
	t.setSite(&s.site)
	first := t.checkLoopNumber(a, "initial value")
	limit, step := t.checkLoopNumber(b, "limit"), t.checkLoopNumber(c, "step")
	// Lua begins one step before the first value, which can round a fraction.
	for i := (first - step) + step; step > 0 && i <= limit || step <= 0 && i >= limit; i += step {
		s.counter.declare(t, Number(i))
		if outcome := s.body.exec(t); outcome != flowNext {
			return outcome.afterLoop()
		}
	}
	return flowNext
}

func (t *Thread) checkLoopNumber(v Value, role string) float64 {
	n, ok := t.ToNumber(v)
	if !ok {
		panic(t.runtimeError("'for' %s must be a number", role))
	}
	return n
}

type genericForStmt struct {
	site   sourceSite
	locals []*local
	values exprList
	body   block
}

func (s *genericForStmt) exec(t *Thread) controlFlow {
	base := s.values.pushExactly(t, 3)
	it := genericForState{iterator: t.stack[base], state: t.stack[base+1], control: t.stack[base+2]}
	t.setTop(base)
	for {
		t.setSite(&s.site)
		it.pushNext(t)
		if len(t.stack) == base || t.stack[base].IsNil() {
			t.setTop(base)
			return flowNext
		}
		it.control = t.stack[base]
		t.popInto(s.locals, base)
		if outcome := s.body.exec(t); outcome != flowNext {
			return outcome.afterLoop()
		}
	}
}

// genericForState is the state of a generic for loop.
type genericForState struct {
	iterator, state, control Value
}

// pushNext pushes the results of the iterator.
func (it *genericForState) pushNext(t *Thread) {
	fn, _ := it.iterator.AsFunction()
	switch tab, ok := it.state.AsTable(); {
	case ok && fn == t.nextPair:
		t.pushPairAfter(tab, it.control)
	case ok && fn == t.nextItem && it.control.isNumber():
		t.pushItemAfter(tab, int(it.control.n))
	default:
		base := len(t.stack)
		t.Push(it.state)
		t.Push(it.control)
		t.call(t.resolveCallee(it.iterator, base, varOrigin{}), base)
	}
}

func (t *Thread) pushPairAfter(tab *Table, previous Value) int {
	key, v, _ := t.pairAtCursor(tab, t.cursorAfter(tab, previous))
	if key.IsNil() {
		return t.Return(key)
	}
	return t.Return(key, v)
}

func (t *Thread) pushItemAfter(tab *Table, previous int) int {
	v := tab.Item(previous + 1)
	if v.IsNil() {
		return 0
	}
	return t.Return(Int(previous+1), v)
}
