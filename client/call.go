package client

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// call is a command on its way.
type call struct {
	kind commandKind
	args []any
	// Result is that of the last attempt, and in the end that for the caller.
	Result
	sent attemptOutcome // of all attempts so far: refused or unknown
}

// newCall checks a command, and gives it the prefix that its kind needs.
func (c *Client) newCall(command Command) (call, error) {
	args := command.args
	switch {
	case command.kind == kindDo && (command.id == "" || len(args) == 0):
		return call{}, errors.New("client: Do needs an id and a command")
	case len(args) == 0:
		return call{}, errors.New("client: the command is empty")
	case command.kind == kindDo:
		args = append([]any{"REPLD.ONCE", command.id, c.o.Retention.Milliseconds()}, args...)
	}
	return call{kind: command.kind, args: args, sent: refused}, checkShareable(args)
}

var (
	errAfterRepeated = errors.New("an earlier command of the pipeline has no reply")
	errBeforeWrite   = errors.New("it is not repeated, because a later write of the pipeline may have run")
)

// settleAll takes in the results of an attempt, and returns the commands that must be sent again.
func settleAll(calls []*call) (again []*call) {
	lastWrite := -1 // that may have run
	for i, one := range calls {
		if one.kind != kindRead && classifyAttempt(one.Err) != refused {
			lastWrite = i
		}
	}
	for i, one := range calls {
		switch {
		case !one.settle(len(again) > 0):
		case one.kind == kindRead && i < lastWrite:
			one.giveUp(errBeforeWrite) // it would see that write, or undo it
		default:
			again = append(again, one)
		}
	}
	return again
}

// settle takes in the result of an attempt, and reports whether the command must be sent again.
// afterRepeated says that an earlier command of its pipeline must.
func (c *call) settle(afterRepeated bool) (again bool) {
	o := classifyAttempt(c.Err)
	if o == answered && afterRepeated && c.kind == kindRead {
		// It has overtaken that command.
		o, c.Result = unknown, Result{Err: errAfterRepeated}
	}
	if o == unknown {
		c.sent = unknown
	}
	switch {
	case o == answered && c.sent == unknown && rejectedBeforeIDLookup(c.Err):
		c.Result = Result{Err: fmt.Errorf("%w: %w", ErrUnknown, callerError(c.Err, o, nil))}
	case o == answered:
		c.Err = callerError(c.Err, o, nil)
	case errors.Is(c.Err, ErrClosed), errors.Is(c.Err, errNoAccess), c.kind == kindWrite && o == unknown:
		c.giveUp(nil)
	default:
		return true
	}
	return false
}

func (c *call) giveUp(why error) { c.Result = Result{Err: callerError(c.Err, c.sent, why)} }

func failAll(calls []*call, err error) {
	for _, c := range calls {
		c.Result = Result{Err: err}
	}
}

// limit is when a call or an attempt ends. Most end long before, so it becomes a context only for a
// wait that no socket's deadline covers.
type limit struct {
	ctx      context.Context // the caller's
	deadline time.Time
	cause    error // of the deadline
}

func (l limit) context() (context.Context, context.CancelFunc) {
	return context.WithDeadlineCause(l.ctx, l.deadline, l.cause)
}

// within returns a limit that ends after d at the latest.
func (l limit) within(d time.Duration) limit {
	if end := time.Now().Add(d); end.Before(l.deadline) {
		l.deadline, l.cause = end, context.DeadlineExceeded
	}
	return l
}

// err returns why l has ended, or nil.
func (l limit) err() error {
	if l.ctx.Err() != nil {
		return context.Cause(l.ctx)
	}
	if time.Until(l.deadline) <= 0 {
		return l.cause
	}
	return nil
}

// sleep waits for d or until wake is closed, and returns [limit.err].
func (l limit) sleep(d time.Duration, wake <-chan struct{}) error {
	select {
	case <-time.After(min(d, time.Until(l.deadline))):
	case <-wake:
	case <-l.ctx.Done():
	}
	return l.err()
}
