package lua

import (
	"errors"
	"fmt"
	"slices"
)

// Error is a Lua error. Panicking with it raises it.
type Error struct {
	Value Value
	Line  int // in the innermost Lua function; 0 if unknown
}

func (e *Error) Error() string { return rawToString(e.Value) }

// ErrInternal ends a run in which Go code has panicked, which is a bug.
var ErrInternal = errors.New("internal error")

// abort is a panic that scripts cannot catch.
type abort struct{ err error }

// catch calls f and returns the reason for its panic.
func catch(f func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *Error:
			err = r
		case abort:
			err = r.err
		default:
			err = fmt.Errorf("%w: %v", ErrInternal, r)
		}
	}()
	f()
	return nil
}

// catchableOrAbort returns a result of catch if scripts may see it, and continues to abort
// otherwise.
func catchableOrAbort(err error) *Error {
	raised, ok := err.(*Error)
	if err != nil && !ok {
		panic(abort{err})
	}
	return raised
}

// try calls f. If f raises an error, try unwinds the calls and truncates the stack to top.
func (t *Thread) try(top int, f func()) *Error {
	saved, level, nested := t.activation, len(t.frames), t.nested
	raised := catchableOrAbort(catch(f))
	if raised != nil {
		t.activation, t.frames, t.nested, t.stack = saved, t.frames[:level], nested, t.stack[:top]
		t.AbortIfCanceled()
	}
	return raised
}

// NewError returns an error with any value.
func (t *Thread) NewError(v Value) *Error {
	for _, f := range slices.Backward(t.frames) {
		if f.site != nil {
			return &Error{Value: v, Line: f.site.line}
		}
	}
	return &Error{Value: v}
}

// Errorf returns an error of a native function. The message begins with the caller's position.
func (t *Thread) Errorf(format string, args ...any) *Error {
	return t.errorAt(1, String(fmt.Sprintf(format, args...)))
}

// runtimeError returns an error of an operation in the running function.
func (t *Thread) runtimeError(format string, args ...any) *Error {
	return t.errorAt(0, String(fmt.Sprintf(format, args...)))
}

// errorAt prefixes a string or number with the position of an active function, if that is a Lua
// function. Level 0 is the running function, level 1 its caller, and so on.
func (t *Thread) errorAt(level int, message Value) *Error {
	if !message.isStringOrNumber() {
		return t.NewError(message)
	}
	position := ""
	for i := len(t.frames) - 1; i >= 0 && level >= 0; i-- {
		f := t.frames[i]
		if level == 0 && f.site != nil {
			position = fmt.Sprintf("%s:%d: ", f.chunk.source, f.site.line)
		}
		level -= 1 + f.tailCalls
	}
	return t.NewError(t.concat(String(position), message))
}

// varOrigin names the variable that a value was read from. It is zero for other expressions.
type varOrigin struct{ kind, name string }

func originOf(e expr) varOrigin {
	switch e := e.(type) {
	case *local:
		return varOrigin{"local", e.name}
	case *upvalue:
		return varOrigin{"upvalue", e.variable.name}
	case *globalExpr:
		name, _ := e.key.AsString()
		return varOrigin{"global", name}
	case *indexExpr:
		if key, ok := e.right.(*constant); ok {
			if name, ok := key.value.AsString(); ok {
				return varOrigin{"field", name}
			}
		}
		return varOrigin{"field", "?"}
	}
	return varOrigin{}
}

func (t *Thread) operandError(action string, v Value, from varOrigin) *Error {
	if from.kind == "" {
		return t.runtimeError("attempt to %s a %s value", action, v.Type())
	}
	return t.runtimeError("attempt to %s %s '%.200s' (a %s value)",
		action, from.kind, from.name, v.Type())
}
