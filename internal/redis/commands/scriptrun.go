package commands

import (
	"context"
	"errors"
	"strings"
	"time"

	"repld/internal/redis/resp"
	"repld/internal/redis/script"
)

// scriptRun executes the commands of one run.
type scriptRun struct {
	outer    *Call
	inner    *Call
	readOnly bool
	failure  error // of the state: nothing of the script may be kept
	log      func(level int, line string)

	// Others look at these with Scripts.mu.
	function string // "" for a script
	begun    time.Time
	heap     uint64 // what the process held when it was first looked at; 0: not yet
	swollen  bool   // it was ended for its memory
	cancel   context.CancelCauseFunc
	timer    *time.Timer
}

const keepReply = 64 << 10

// Call implements script.Host.
func (r *scriptRun) Call(args [][]byte) []byte {
	w := r.inner.W
	w.Reset(keepReply)
	cmd, _ := r.outer.Home.Table.Lookup(args)
	if text := r.refuses(cmd, args); text != "" {
		w.Error(text)
		return w.Bytes()
	}
	r.inner.Cmd, r.inner.Args = cmd, args
	cmd.Stats.Calls.Add(1)
	if err := cmd.Do(r.inner); err != nil && !errors.Is(err, ErrReplied) {
		var coded *resp.Error
		if !errors.As(err, &coded) {
			coded = resp.Errorf("ERR", "%v", err)
		}
		r.failure = err
		w.Reset(keepReply)
		w.Error(coded.Error())
	}
	if w.Overflow() {
		r.failure = r.outer.TooLong()
	}
	return w.Bytes()
}

func (r *scriptRun) refuses(cmd *Command, args [][]byte) string {
	switch {
	case r.failure != nil:
		return "ERR the script has failed before"
	case cmd == nil:
		return "ERR Unknown Redis command called from script"
	case !cmd.ArityOK(len(args)):
		return "ERR Wrong number of args calling Redis command from script"
	case cmd.Has(NoScript|Blocking|Own|Control) || cmd.Has(Alone) && !cmd.Has(Read) || cmd.Do == nil:
		return "ERR This Redis command is not allowed from script"
	case cmd.TimeoutWord != "" && cmd.TimeoutAt(args) > 0:
		return "ERR " + cmd.Name + " command is not allowed with BLOCK option from scripts"
	case r.readOnly && cmd.Has(Write|NotTwice):
		return "ERR Write commands are not allowed from read-only scripts."
	}
	return r.outer.Host.Refuses(cmd, args)
}

// Speak implements script.Host.
func (r *scriptRun) Speak(version int) { r.inner.W.SetProto(version) }

// Allows implements script.Host.
func (r *scriptRun) Allows(args [][]byte) (yes, known bool) {
	cmd, _ := r.outer.Home.Table.Lookup(args)
	return cmd != nil && r.outer.Host.Refuses(cmd, args) == "", cmd != nil
}

// Log implements script.Host.
func (r *scriptRun) Log(level int, line string) {
	if r.log != nil {
		r.log(level, line)
	}
}

// keysAndArgs are the arguments behind the number of keys.
func (c *Call) keysAndArgs(notInt string) (keys, args [][]byte, err error) {
	n, err := c.IntOr(2, notInt)
	if err != nil {
		return nil, nil, err
	}
	if n > int64(len(c.Args)-3) {
		return nil, nil, c.Fail("ERR Number of keys can't be greater than number of args")
	}
	if n < 0 {
		return nil, nil, c.Fail("ERR Number of keys can't be negative")
	}
	return c.Args[3 : 3+n], c.Args[3+n:], nil
}

// ErrOverrun ends a script that takes longer than the caller may be held up. Nothing of it was done: it is to be executed again where it may take its time.
var ErrOverrun = errors.New("the script exceeded its time budget")

// within makes c the call of the commands of a script that outer runs.
func (c *Call) within(outer *Call) {
	if c.W == nil || c.W.Limit() != outer.W.Limit() {
		c.W = resp.NewWriter(outer.W.Limit())
	}
	c.W.SetProto(2)
	c.Now, c.NowMs, c.View, c.Txn, c.DB, c.Home, c.Host = outer.Now, outer.NowMs, outer.View, outer.Txn, outer.DB, outer.Home, outer.Host
	c.InExec, c.Script, c.Scattered = true, true, false
}

// leave lets go of what the script has used.
func (c *Call) leave() {
	c.W.Truncate(0) // forgets a reply that was too long
	c.W.Reset(keepReply)
	c.Args, c.View, c.Txn, c.Host, c.Scratch = nil, nil, nil, nil, nil
}

// run has a script or a function of these flags run by start. function is the latter's name.
func (c *Call) run(function string, flags script.Flags, start func(context.Context, *script.Engine, script.Host)) error {
	reads := !c.Cmd.Has(Write)
	if reads && flags&(script.Plain|script.NoWrites) == 0 {
		return c.Fail("ERR Can not execute a script with write flag using *_ro command.")
	}
	s := c.Home.Scripts
	e := s.engine()
	e.call.within(c)
	r := &scriptRun{outer: c, function: function, readOnly: reads || flags&script.NoWrites != 0, log: s.Log, inner: &e.call}
	ctx := s.begin(r)
	from := c.W.Len()
	start(ctx, e.Engine, r)
	c.View.Use(c.DB) // what a script selects is its own
	ended := context.Cause(ctx)
	c.Scattered = c.Scattered || r.inner.Scattered || c.Txn == nil
	e.call.leave()
	s.end(r, e)
	if ended == ErrOverrun {
		return ErrOverrun
	}
	if r.failure == nil && ended != nil { // the error of the record, so that nothing of it is kept
		text, isError := strings.CutPrefix(string(c.W.Bytes()[from:]), "-")
		if !isError { // the script finished before it noticed
			return resp.Errorf("ERR", "the script was stopped and its writes were discarded: %v", ended)
		}
		code, message, _ := strings.Cut(strings.TrimSuffix(text, "\r\n"), " ")
		r.failure = resp.Errorf(code, "%s", message)
	}
	return r.failure
}
