package lua

// variable is an expression that can be assigned to.
type variable interface {
	expr
	// assign stores v. For an indexExpr, the caller has evaluated object and key.
	assign(t *Thread, object, key, v Value)
}

// local is a local variable, and the expression that reads it.
//
// A closure copies the slots of the variables that it captures. If such a variable is assigned
// anywhere, it is boxed: its slot holds a pointer to the value. So closures never point into the
// stack, and leaving a scope, even by an error, needs no cleanup.
type local struct {
	name  string
	slot  int
	boxed bool

	// What the parser has seen.
	owner             *Chunk
	shadowed          *local // the previous variable of this name
	used              bool
	captured          bool
	assigned          bool
	assignedByClosure bool
}

// declare creates a new instance of the variable.
func (l *local) declare(t *Thread, v Value) {
	if l.boxed {
		t.ChargeBytes(valueBytes)
		box := v
		v = Value{ref: &box}
	}
	t.stack[t.base+l.slot] = v
}

// storage returns where the value is, given the variable's slot or a copy of it.
func (l *local) storage(slot *Value) *Value {
	if l.boxed {
		return slot.ref.(*Value)
	}
	return slot
}

func (l *local) eval(t *Thread) Value { return *l.storage(&t.stack[t.base+l.slot]) }

func (l *local) assign(t *Thread, _, _, v Value) { *l.storage(&t.stack[t.base+l.slot]) = v }

// upvalue is a local variable of an enclosing function.
type upvalue struct {
	variable *local
	index    int      // in Function.captured
	outer    *upvalue // in the directly enclosing function; nil if that declares the variable
}

func (u *upvalue) eval(t *Thread) Value { return *u.variable.storage(&t.fn.captured[u.index]) }

func (u *upvalue) assign(t *Thread, _, _, v Value) {
	*u.variable.storage(&t.fn.captured[u.index]) = v
}

type globalExpr struct {
	site sourceSite
	key  Value
	hash uint32
}

func (e *globalExpr) eval(t *Thread) Value {
	if v := t.globals.lookup(e.key, e.hash); !v.IsNil() {
		return v
	}
	t.setSite(&e.site)
	return t.index(t.globals.Value(), e.key, nil)
}

func (e *globalExpr) assign(t *Thread, _, _, v Value) {
	t.setIndex(t.globals.Value(), e.key, v, nil)
}

// indexExpr is left[right] or left.name.
type indexExpr struct{ operands }

func (e *indexExpr) eval(t *Thread) Value {
	object, key := e.values(t)
	t.setSite(&e.site)
	return t.index(object, key, e.left)
}

func (e *indexExpr) assign(t *Thread, object, key, v Value) { t.setIndex(object, key, v, e.left) }
