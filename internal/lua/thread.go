package lua

import (
	"context"
	"math"
	"slices"
)

// Thread is the main thread of an interpreter, or one of its coroutines. An interpreter is used by
// one goroutine at a time.
//
// A caller pushes the arguments on the stack, and the call replaces them with the results. While a
// Lua function runs, the top of the stack is:
//
//	… │ extra arguments │ parameters, other locals │ temporaries
//	                    ▲ base                     ▲ base + Chunk.slots
//
// There are no temporaries between two statements. Evaluating any expression can move the stack.
type Thread struct {
	*interpreter
	activation

	stack    []Value
	frames   []frame
	nested   int        // counts toward maxNested
	reserved int        // the greatest depth so far
	label    string     // the target of the goto in progress
	co       *coroutine // nil for the main thread
}

// interpreter is the state that a main thread shares with its coroutines.
type interpreter struct {
	globals    *Table
	stringMeta *Table
	// The iterators that pairs and ipairs return. A for loop recognizes them and avoids the calls.
	nextPair, nextItem *Function
	savedTables        []savedTable    // for [Thread.Restore]
	onLargeAllocation  func(bytes int) // may be nil

	// These belong to the current run.
	ctx            context.Context
	steps          int   // since the last poll
	allowance      int64 // bytes that may still be allocated
	unreported     int   // bytes allocated since the last call of onLargeAllocation
	coroutines     map[*Thread]struct{}
	coroutineDepth int // the sum of their reserved depths
}

// activation is the state of the running function. A call saves and restores it.
type activation struct {
	fn      *Function
	base    int
	varargs int // the number of extra arguments
	depth   int // counts toward maxDepth
}

// frame describes an active call, for error messages.
type frame struct {
	chunk     *Chunk      // nil for a native function
	site      *sourceSite // set before any operation that can fail or call
	tailCalls int         // the number of calls that this one has replaced
}

// sourceSite is the place of an operation in the source.
type sourceSite struct {
	line   int
	callee varOrigin // only for calls
}

// Unlimited lets a run allocate any amount of memory.
const Unlimited = math.MaxInt64

// keptStack is the capacity of the largest stack that the next run reuses.
const keptStack = 512

// New returns the main thread of a new interpreter, whose globals are the base, coroutine, math,
// string and table libraries.
func New() *Thread {
	t := &Thread{interpreter: &interpreter{coroutines: map[*Thread]struct{}{}}}
	t.reset()
	t.openLibraries()
	return t
}

// SetupBytes estimates what a new interpreter has allocated. It is valid until the first run.
func (t *Thread) SetupBytes() int64 { return Unlimited - t.allowance }

// Globals returns the table of global variables.
func (t *Thread) Globals() *Table { return t.globals }

// SetGlobals replaces the table of global variables, for existing functions too.
func (t *Thread) SetGlobals(globals *Table) { t.globals = globals }

// Run calls f, which may use the main thread t. allowance limits the bytes that the run allocates,
// garbage included. Coroutines end with the run.
//
// The error is an *Error that no script caught, ctx.Err(), ErrAllocation or ErrInternal. After the
// last three, tables that the run could change must not be used again, unless [Thread.Restore]
// restores them.
func (t *Thread) Run(ctx context.Context, allowance int64, f func()) error {
	t.ctx, t.allowance = ctx, allowance
	t.unreported = 0
	defer t.reset()
	return catch(f)
}

func (t *Thread) reset() {
	for thread := range t.coroutines {
		thread.endCoroutine()
	}
	if cap(t.stack) > keptStack || cap(t.frames) > keptStack {
		t.stack, t.frames = nil, nil
	}
	clear(t.stack[:cap(t.stack)])
	clear(t.frames[:cap(t.frames)])
	*t = Thread{interpreter: t.interpreter, stack: t.stack[:0], frames: t.frames[:0]}
	t.ctx, t.allowance, t.steps = context.Background(), Unlimited, 0
}

// Call calls f and returns its first result.
func (t *Thread) Call(f Value, args ...Value) Value {
	base := len(t.stack)
	t.pushAll(args)
	t.callNested(f, base)
	return t.popFirst(base)
}

// callNested makes a call on behalf of a native function or an operator.
func (t *Thread) callNested(f Value, base int) {
	if t.nested++; t.nested > maxNested {
		panic(t.runtimeError("C stack overflow"))
	}
	t.call(t.resolveCallee(f, base, varOrigin{}), base)
	t.nested--
}

// resolveCallee returns the function that a call of f runs. If that is a __call metamethod, it
// inserts f before the arguments at base.
func (t *Thread) resolveCallee(f Value, base int, from varOrigin) *Function {
	if fn, ok := f.AsFunction(); ok {
		return fn
	}
	fn, ok := t.metamethod(f, "__call").AsFunction()
	if !ok {
		panic(t.operandError("call", f, from))
	}
	t.stack = slices.Insert(t.stack, base, f)
	return fn
}

// call replaces the arguments in stack[base:] with the results of fn.
func (t *Thread) call(fn *Function, base int) {
	caller, level := t.activation, len(t.frames)
	if fn.native != nil {
		t.frames = append(t.frames, frame{})
		t.base = base
		results := fn.native(t)
		t.removeStackRange(base, len(t.stack)-results)
	} else {
		t.callClosure(fn, base)
	}
	t.activation, t.frames = caller, t.frames[:level]
}

// callClosure runs a Lua function and its tail calls.
func (t *Thread) callClosure(fn *Function, base int) {
	depth, level := t.depth, len(t.frames)
	for tailCalls := 0; ; tailCalls++ {
		c := fn.chunk
		t.fn, t.base, t.depth = fn, base, depth+c.height
		t.ChargeStack(0)
		t.bindArguments(c)
		t.frames = append(t.frames[:level], frame{chunk: c, tailCalls: tailCalls})
		outcome := c.body.exec(t)
		t.ChargeSteps(c.body.steps) // again, or returning from a deep recursion would not poll
		t.removeStackRange(base, t.base+c.slots)
		if outcome != flowTailCall {
			return
		}
		fn, _ = t.Pop().AsFunction()
	}
}

// bindArguments turns the arguments in stack[t.base:] into the local variables of c.
func (t *Thread) bindArguments(c *Chunk) {
	if c.variadic {
		first, extra := t.base, t.base+len(c.params)
		t.setTop(max(len(t.stack), extra))
		t.base, t.varargs = len(t.stack), len(t.stack)-extra
		t.pushAll(t.stack[first:extra])
	}
	t.setTop(t.base + c.slots)
	for _, param := range c.params {
		if param.boxed {
			param.declare(t, t.stack[t.base+param.slot])
		}
	}
	switch {
	case c.arg == nil:
	case c.usesDots:
		c.arg.declare(t, Nil())
	default:
		arg := t.NewTable(t.varargs, 1)
		copy(arg.array, t.extraArguments())
		t.RawSetField(arg, "n", Int(t.varargs))
		c.arg.declare(t, arg.Value())
	}
}

func (t *Thread) extraArguments() []Value { return t.stack[t.base-t.varargs : t.base] }

// setSite records the operation that the running Lua function is about to perform.
func (t *Thread) setSite(s *sourceSite) { t.frames[len(t.frames)-1].site = s }
