package lua

// stmt is a statement.
type stmt interface {
	exec(t *Thread) controlFlow
}

// controlFlow says where execution continues after a statement.
type controlFlow uint8

const (
	flowNext   controlFlow = iota
	flowBreak              // after the innermost loop
	flowGoto               // at Thread.label
	flowReturn             // in the caller; the results have been pushed
	// In another function; the arguments and then the function have been pushed.
	flowTailCall
)

type block struct {
	stmts  []stmt
	labels map[string]label
	steps  int // an upper bound of the work in one pass, apart from loops and calls
}

type label struct {
	next   int // the index of the statement that follows
	locals int // the number of local variables in scope
}

func (b *block) exec(t *Thread) controlFlow {
	t.ChargeSteps(b.steps)
	for i := 0; i < len(b.stmts); {
		switch outcome := b.stmts[i].exec(t); outcome {
		case flowNext:
			i++
		case flowGoto:
			target, ok := b.labels[t.label]
			if !ok {
				return outcome
			}
			t.ChargeSteps(b.steps)
			i = target.next
		default:
			return outcome
		}
	}
	return flowNext
}

type localStmt struct {
	locals []*local
	values exprList
}

func (s *localStmt) exec(t *Thread) controlFlow {
	if len(s.locals) == 1 && len(s.values.fixed) == 1 && s.values.rest == nil {
		s.locals[0].declare(t, s.values.fixed[0].eval(t))
	} else {
		t.popInto(s.locals, s.values.pushExactly(t, len(s.locals)))
	}
	return flowNext
}

// popInto removes stack[base:] and declares variables with these values.
func (t *Thread) popInto(locals []*local, base int) {
	t.setTop(base + len(locals))
	for i, l := range locals {
		l.declare(t, t.stack[base+i])
	}
	t.stack = t.stack[:base]
}

type localFunctionStmt struct {
	name  *local
	chunk *Chunk
}

func (s *localFunctionStmt) exec(t *Thread) controlFlow {
	fn := &Function{chunk: s.chunk}
	s.name.declare(t, fn.Value()) // first, because the function may capture itself
	t.captureUpvalues(fn)
	return flowNext
}

// assignStmt assigns one value to one variable.
type assignStmt struct {
	site   sourceSite
	target variable
	value  expr
}

func (s *assignStmt) exec(t *Thread) controlFlow {
	object, key := evalAssignTarget(t, s.target)
	v := s.value.eval(t)
	object, key = rereadLocals(t, s.target, object, key)
	t.setSite(&s.site)
	s.target.assign(t, object, key, v)
	return flowNext
}

// evalAssignTarget evaluates the object and the key of a target, if it has them.
func evalAssignTarget(t *Thread, target variable) (object, key Value) {
	if e, ok := target.(*indexExpr); ok {
		return e.values(t)
	}
	return object, key
}

// rereadLocals updates the results of locate after the right side of an assignment has been
// evaluated, for the reason given at operands.values.
func rereadLocals(t *Thread, target variable, object, key Value) (Value, Value) {
	if e, ok := target.(*indexExpr); ok {
		if l, ok := e.left.(*local); ok {
			object = l.eval(t)
		}
		if l, ok := e.right.(*local); ok {
			key = l.eval(t)
		}
	}
	return object, key
}

// multiAssignStmt evaluates both sides completely, and then assigns from right to left.
type multiAssignStmt struct {
	site    sourceSite
	targets []variable
	values  exprList
}

func (s *multiAssignStmt) exec(t *Thread) controlFlow {
	base := len(t.stack)
	for _, target := range s.targets {
		object, key := evalAssignTarget(t, target)
		t.Push(object)
		t.Push(key)
	}
	values := s.values.pushExactly(t, len(s.targets))
	for i, target := range s.targets {
		place := t.stack[base+2*i:]
		place[0], place[1] = rereadLocals(t, target, place[0], place[1])
	}
	t.setSite(&s.site)
	for i := len(s.targets) - 1; i >= 0; i-- {
		s.targets[i].assign(t, t.stack[base+2*i], t.stack[base+2*i+1], t.stack[values+i])
	}
	t.setTop(base)
	return flowNext
}

type ifStmt struct{ branches []branch }

type branch struct {
	condition expr // nil for else
	body      block
}

func (s *ifStmt) exec(t *Thread) controlFlow {
	for i := range s.branches {
		if b := &s.branches[i]; b.condition == nil || b.condition.eval(t).Truthy() {
			return b.body.exec(t)
		}
	}
	return flowNext
}

type breakStmt struct{}

func (breakStmt) exec(*Thread) controlFlow { return flowBreak }

// gotoStmt is from Lua 5.2. Redis rejects it, but scripts stored by earlier releases may contain
// it.
type gotoStmt struct{ label string }

func (s *gotoStmt) exec(t *Thread) controlFlow {
	t.label = s.label
	return flowGoto
}

type returnStmt struct{ values exprList }

func (s *returnStmt) exec(t *Thread) controlFlow {
	s.values.push(t)
	return flowReturn
}

type tailCallStmt struct{ call *callExpr }

func (s *tailCallStmt) exec(t *Thread) controlFlow {
	fn, base := s.call.pushArgs(t)
	if fn.native != nil { // its error messages need the caller's frame
		t.call(fn, base)
		return flowReturn
	}
	t.Push(fn.Value())
	return flowTailCall
}
