package lua

import (
	"context"
	"iter"
)

// coroutine is the part of a Thread that the main thread lacks. Its goroutine starts at the first
// resume, and runs only while the resumer waits.
type coroutine struct {
	body   *Function
	status coroutineStatus
	nested int   // Thread.nested at the last resume
	err    error // why the body has failed

	next  func() (struct{}, bool)
	yield func(struct{}) bool
	stop  func()
}

type coroutineStatus string

const (
	statusSuspended coroutineStatus = "suspended"
	statusRunning   coroutineStatus = "running"
	statusNormal    coroutineStatus = "normal" // it has resumed another one
	statusDead      coroutineStatus = "dead"
)

// coroutineHeight is the Go stack that a coroutine needs before its first call.
const coroutineHeight = 16

func coroutineLibrary(t *Thread) *Table {
	return t.NewLibrary(map[string]Native{
		"create":  func(t *Thread) int { return t.Return(Value{ref: t.newCoroutine()}) },
		"resume":  coroutineResume,
		"running": coroutineRunning,
		"status":  func(t *Thread) int { return t.Return(String(string(t.status(t.checkThread())))) },
		"wrap":    coroutineWrap,
		"yield":   coroutineYield,
	})
}

// newCoroutine returns a thread for the function in the first argument.
func (t *Thread) newCoroutine() *Thread {
	body, ok := t.Arg(1).AsFunction()
	if !ok || body.native != nil {
		panic(t.ArgError(1, "Lua function expected"))
	}
	t.ChargeBytes(2 * objectBytes)
	return &Thread{
		interpreter: t.interpreter,
		activation:  activation{depth: coroutineHeight},
		co:          &coroutine{body: body, status: statusSuspended},
	}
}

func (t *Thread) checkThread() *Thread {
	thread, ok := t.Arg(1).ref.(*Thread)
	if !ok {
		panic(t.ArgError(1, "coroutine expected"))
	}
	return thread
}

// status returns the status of a coroutine while t runs.
func (t *Thread) status(thread *Thread) coroutineStatus {
	if thread != t && thread.co.status == statusRunning {
		return statusNormal
	}
	return thread.co.status
}

func coroutineRunning(t *Thread) int {
	if t.co == nil {
		return t.Return(Nil())
	}
	return t.Return(Value{ref: t})
}

func coroutineResume(t *Thread) int {
	if raised := t.resume(t.checkThread(), t.base+1); raised != nil {
		return t.Return(Bool(false), raised.Value)
	}
	t.stack[t.base] = Bool(true)
	return t.NumArgs()
}

func coroutineWrap(t *Thread) int {
	thread := t.newCoroutine()
	return t.Return(Native(func(t *Thread) int {
		if raised := t.resume(thread, t.base); raised != nil {
			panic(t.errorAt(1, raised.Value))
		}
		return t.NumArgs()
	}).Value())
}

func coroutineYield(t *Thread) int {
	if t.co == nil || t.nested > t.co.nested {
		panic(t.runtimeError("attempt to yield across metamethod/C-call boundary"))
	}
	if !t.co.yield(struct{}{}) {
		panic(abort{context.Canceled}) // the run is over
	}
	return t.NumArgs()
}

// resume passes stack[base:] to a coroutine, and replaces it with what that yields or returns.
func (t *Thread) resume(thread *Thread, base int) *Error {
	co := thread.co
	if co.status != statusSuspended {
		return t.runtimeError("cannot resume %s coroutine", t.status(thread))
	}
	if t.nested >= maxNested {
		return t.runtimeError("C stack overflow")
	}
	thread.setTop(thread.base)
	thread.pushAll(t.stack[base:])
	if co.next == nil {
		thread.startCoroutine()
	}
	co.status, co.nested, thread.nested = statusRunning, t.nested+1, t.nested+1
	_, yielded := co.next()
	co.status = statusSuspended
	results := thread.stack[thread.base:]
	if !yielded {
		thread.endCoroutine()
	}
	if co.err != nil {
		return catchableOrAbort(co.err)
	}
	t.setTop(base)
	t.pushAll(results)
	return nil
}

// startCoroutine creates the goroutine of a coroutine.
func (t *Thread) startCoroutine() {
	t.coroutines[t] = struct{}{}
	t.co.next, t.co.stop = iter.Pull(func(yield func(struct{}) bool) {
		t.co.yield = yield
		t.co.err = catch(func() { t.call(t.co.body, 0) })
		t.base = 0
	})
}

// endCoroutine ends the goroutine of a coroutine and releases its stack.
func (t *Thread) endCoroutine() {
	t.co.stop()
	t.co.status, t.stack, t.frames = statusDead, nil, nil
	t.coroutineDepth -= t.reserved
	delete(t.coroutines, t)
}
