package lua

// Push pushes a value on the stack.
func (t *Thread) Push(v Value) {
	if len(t.stack) == cap(t.stack) {
		t.growStack(len(t.stack) + 1)
	}
	t.stack = append(t.stack, v)
}

// Pop removes the top value from the stack and returns it.
func (t *Thread) Pop() Value { return t.popFirst(len(t.stack) - 1) }

func (t *Thread) pushAll(values []Value) {
	t.ChargeSteps(len(values))
	if size := len(t.stack) + len(values); size > cap(t.stack) {
		t.growStack(size)
	}
	t.stack = append(t.stack, values...)
}

func (t *Thread) growStack(size int) {
	if size > maxStack {
		panic(t.runtimeError("stack overflow"))
	}
	size = min(2*size, maxStack)
	t.ChargeBytes(size * valueBytes)
	stack := make([]Value, len(t.stack), size)
	copyInterruptibly(t, stack, t.stack)
	t.stack = stack
}

// setTop truncates the stack or pads it with nil.
func (t *Thread) setTop(size int) {
	if size > cap(t.stack) {
		t.growStack(size)
	}
	if size > len(t.stack) {
		clear(t.stack[len(t.stack):size])
	}
	t.stack = t.stack[:size]
}

// popFirst removes stack[base:] and returns its first value, or nil.
func (t *Thread) popFirst(base int) (first Value) {
	if base < len(t.stack) {
		first = t.stack[base]
	}
	t.stack = t.stack[:base]
	return first
}

// removeStackRange removes stack[to:from].
func (t *Thread) removeStackRange(to, from int) {
	n := len(t.stack) - from
	if n == 1 {
		t.stack[to] = t.stack[from]
	} else {
		copy(t.stack[to:], t.stack[from:])
	}
	t.stack = t.stack[:to+n]
	t.ChargeSteps(1 + n)
}
