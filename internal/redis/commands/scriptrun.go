package commands

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/base/writelimit"
	"repld/internal/redis/resp"
	"repld/internal/redis/script"
)

// scriptRun is one execution of a script or function. It executes the commands that the script
// calls.
type scriptRun struct {
	scripts  *Scripts // nil while a library loads
	outer    *Call
	inner    *Call
	readOnly bool
	slot     KeySlot // in cluster mode, of the keys used so far
	failure  error   // if set, all of the script's writes must be discarded
	log      func(level int, line string)
	used     *time.Duration // see ScriptTime

	firstWriteDecides bool // see checkOOM

	// Other goroutines access the fields below while holding Scripts.mu.
	function    string           // "" for a script
	started     time.Time        // as if the discarded runs were part of this one
	heap        scriptHeap       // what the script holds
	charge      membudget.Charge // for that memory
	outOfMemory bool             // the run was canceled for exceeding the memory limit
	cancel      context.CancelCauseFunc
	timer       *time.Timer
}

const retainedReplyBytes = 64 << 10

// Call implements script.Host.
func (r *scriptRun) Call(args [][]byte) []byte {
	w := r.inner.W
	w.Reset(retainedReplyBytes)
	cmd, _ := r.outer.Shared.Table.Lookup(args)
	if text := r.rejectReason(cmd, args); text != "" {
		w.Error(text)
		return w.Bytes()
	}
	r.checkOOM(cmd)
	r.inner.Cmd, r.inner.Args = cmd, args
	r.inner.Counts.addCalls(cmd, 1)
	if counter := r.outer.Shared.HotKeys.Load(); counter != nil {
		r.inner.Counts.addKeys(counter, cmd, args, r.inner.DB)
	}
	err := cmd.Do(r.inner)
	r.inner.ReleaseCopies()
	if t := r.inner.Txn; t != nil {
		err = cmp.Or(t.Missed(), err)
	}
	if err != nil && !errors.Is(err, ErrReplied) {
		var coded *resp.Error
		if !errors.As(err, &coded) {
			coded = resp.Errorf("ERR", "%v", err)
		}
		r.failure = writelimit.WithInner(err, cmd.Full)
		w.Reset(retainedReplyBytes)
		w.Error(coded.Error())
	}
	if w.Overflow() {
		r.failure = r.outer.OutputLimitError()
		w.Truncate(0)
		w.Error(r.failure.Error())
	}
	if r.failure != nil {
		r.cancel(r.failure) // the script fails or is restarted, even if it catches the error
	}
	r.heap.addCommand(args, w.Bytes())
	return w.Bytes()
}

func (r *scriptRun) rejectReason(cmd *Command, args [][]byte) string {
	switch {
	case r.failure != nil:
		return "ERR the script has failed before"
	case cmd == nil:
		return "ERR Unknown Redis command called from script"
	case !r.outer.Shared.Enabled(cmd.Module):
		return "ERR Unknown Redis command called from script (" + cmd.Module.HowToEnable() + ")"
	case !cmd.ArityOK(len(args)):
		return "ERR Wrong number of args calling Redis command from script"
	case cmd.Has(NoScript|Blocking|ChangesConn|Control) || cmd.Has(Unbatched) && !cmd.Has(Read|Describes) || cmd.Do == nil:
		return "ERR This Redis command is not allowed from script"
	case r.readOnly && cmd.Has(Write|NoRetry):
		return "ERR Write commands are not allowed from read-only scripts."
	}
	if text := r.outer.Host.Refuses(cmd, args); text != "" {
		r.outer.Host.LogRefusal(cmd, args)
		return text
	}
	return r.slotRefusal(cmd, args)
}

// SetProtocol implements script.Host.
func (r *scriptRun) SetProtocol(version int) { r.inner.W.SetProto(version) }

// Allows implements script.Host.
func (r *scriptRun) Allows(args [][]byte) (yes, known bool) {
	cmd, _ := r.outer.Shared.Table.Lookup(args)
	cmd = r.outer.Shared.visible(cmd)
	return cmd != nil && r.outer.Host.Refuses(cmd, args) == "", cmd != nil
}

// Log implements script.Host.
func (r *scriptRun) Log(level int, line string) {
	if r.log != nil {
		r.log(level, line)
	}
}

// keysAndArgs splits the arguments after numkeys into KEYS and ARGV.
func (c *Call) keysAndArgs(notInt string) (keys, args [][]byte, err error) {
	n, err := c.IntArgOrFail(2, notInt)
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

// ErrOverrun is returned when a script exceeds Host.ScriptBudget. The script had no effect, and the
// caller must rerun it on a goroutine where it may use the full timeout. A command that needs
// preparation outside the sequencer lock asks for a restart in the same way.
var ErrOverrun = errors.New("the script exceeded its time budget")

// enterScript prepares c to execute the commands of the script that outer runs.
func (c *Call) enterScript(outer *Call) {
	if c.W == nil || c.W.Limit() != outer.W.Limit() {
		c.W = resp.NewWriter(outer.W.Limit())
	}
	c.W.SetProto(2)
	if outer.W.Gate() != nil {
		c.W.SetGate(c.reserveInnerReply)
	}
	c.ReserveMemory = outer.ReserveMemory
	c.Now, c.NowMs, c.View, c.Txn, c.DB, c.Shared, c.Host = outer.Now, outer.NowMs, outer.View, outer.Txn, outer.DB, outer.Shared, outer.Host
	c.InExec, c.Script, c.MultiRow, c.RandState, c.Replay = true, true, false, outer.RandState, outer.Replay
}

// reserveInnerReply is the [resp.Gate] of the replies that a script gets. Like other copies, they
// are garbage before the record has its peak, and so is the buffer that a larger one replaces.
func (c *Call) reserveInnerReply(bytes int) bool {
	return c.reserveTotal(c.copied+bytes-c.W.Cap()) == nil
}

// leaveScript releases the references and buffers that the script used.
func (c *Call) leaveScript() {
	c.W.Truncate(0) // clears the overflow state
	c.W.Reset(retainedReplyBytes)
	c.W.SetGate(nil)
	c.ReserveMemory = nil
	c.Args, c.View, c.Txn, c.Host, c.Scratch = nil, nil, nil, nil, nil
}

// runScript calls start to run a script or function with the given flags. function is the
// function's name, or "" for a script.
func (c *Call) runScript(function string, flags script.Flags, start func(context.Context, *script.Engine, script.Host)) error {
	reads := !c.Cmd.Has(Write)
	if reads && flags&(script.NoShebang|script.NoWrites) == 0 {
		return c.Fail("ERR Can not execute a script with write flag using *_ro command.")
	}
	if flags&script.NoCluster != 0 && c.Shared.ClusterMode() {
		return c.Fail("ERR Can not run script on cluster, 'no-cluster' flag is set.")
	}
	s := c.Shared.Scripts
	e := s.acquireEngine()
	e.call.enterScript(c)
	r := &scriptRun{outer: c, function: function, readOnly: reads || flags&script.NoWrites != 0, log: s.Log, inner: &e.call}
	r.heap.granted = int64(c.Granted)
	r.beginOOMCheck(flags)
	ctx := s.beginRun(r)
	from := c.W.Len()
	start(ctx, e.Engine, r)
	c.View.SelectDB(c.DB) // SELECT in a script does not affect the caller
	ended := context.Cause(ctx)
	c.MultiRow = c.MultiRow || r.inner.MultiRow || c.Txn == nil
	c.RandState = r.inner.RandState
	c.Counts.moveFrom(&r.inner.Counts)
	e.call.leaveScript()
	s.endRun(r, e)
	if ended == ErrOverrun {
		return ErrOverrun
	}
	if r.failure == nil && ended != nil {
		return stoppedScriptError(c.W.Bytes()[from:], ended)
	}
	return r.failure
}

// stoppedScriptError returns the reply of a canceled script as an error, so that its record is
// discarded.
func stoppedScriptError(reply []byte, cause error) error {
	// The script may have finished before it noticed the cancellation.
	err := resp.Errorf("ERR", "the script was stopped and its writes were discarded: %v", cause)
	if text, isError := strings.CutPrefix(string(reply), "-"); isError {
		err.Code, err.Message, _ = strings.Cut(strings.TrimSuffix(text, "\r\n"), " ")
	}
	if exceeded := writelimit.Find(cause); exceeded != nil {
		return exceeded.Limit.Mark(err)
	}
	return err
}
