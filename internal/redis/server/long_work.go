package server

import (
	"slices"
	"time"

	"repld/internal/base/maxprocs"
	"repld/internal/kv"
	"repld/internal/redis/commands"
)

// maxBatchEffort is the effort after which a batch of short commands releases the sequencer lock,
// and its rest leaves the event loop.
const maxBatchEffort = 8 * kv.LongEffort

// longWork keeps a session's long commands from delaying other clients (R22). What is long depends
// on the rows and bytes that a command has touched, not on its name; see [kv.Effort].
//
//   - On an event loop, the command is stopped and restarted on a dedicated goroutine.
//   - There it has a processor of its own, until its record is applied.
//   - A read does not stay under the sequencer lock with the writes of its pipeline.
//   - A write that can read without the sequencer lock does so; see [commands.Precompute].
type longWork struct {
	s      *Session
	onLong kv.LongHandler // handle, bound once

	// last is the command that was long when it last ran. Clients repeat their commands, so it
	// leaves the event loop before it has wasted any work.
	last        *commands.Command
	current     bool // the command in progress is long
	batchEffort kv.Effort
	precomputed time.Duration // counts as time of the next command that completes
	mustLeave   bool          // the next command must not run on an event loop
	endLong     func()        // nil unless the session has a processor
}

// handle implements [kv.LongHandler].
func (w *longWork) handle(canStop bool) (stop bool) {
	w.current = true
	if canStop && (w.s.call.Precomputation.Request() || w.isolateRead() || w.s.inLoop) {
		return true
	}
	w.takeProcessor()
	return false
}

// isolateRead reports whether the command holds the sequencer lock only because its batch has a
// write. If so, it forms a batch of its own when it is restarted.
func (w *longWork) isolateRead() bool {
	e := w.s.submission.current
	if w.s.call.Txn == nil || e.isolated || e.mayBlock || !e.cmd.Has(commands.Read) {
		return false
	}
	e.isolated = true
	return true
}

func (w *longWork) takeProcessor() {
	if w.endLong == nil {
		w.endLong = maxprocs.BeginLong()
	}
}

// expected reports whether the batch should not start or go on on an event loop.
func (w *longWork) expected() bool {
	isLast := func(e batchEntry) bool { return e.cmd == w.last }
	return w.mustLeave || (w.last != nil && slices.ContainsFunc(w.s.batch.entries, isLast))
}

func (w *longWork) beginCommand(cmd *commands.Command) {
	w.current = false
	if !w.s.inLoop {
		w.mustLeave = false
		if w.batchIsLong() || (cmd != nil && cmd == w.last) {
			w.takeProcessor()
		}
	}
}

// endCommand is called after each execution, also one that is discarded.
func (w *longWork) endCommand(cmd *commands.Command) {
	// A script can be long without touching a row.
	if w.current || (cmd != nil && cmd.RunsScript() && w.s.clock.elapsed() >= loopScriptBudget) {
		w.last = cmd
	} else if w.last == cmd {
		w.last = nil
	}
	if w.batchIsLong() && w.s.inLoop && w.s.batch.unfinished() {
		w.mustLeave = true
	}
}

func (w *longWork) batchIsLong() bool { return w.batchEffort > maxBatchEffort }

// endBatch is called when the batch is complete, or begins to wait for another client.
func (w *longWork) endBatch() {
	w.batchEffort = 0
	if w.endLong != nil {
		w.endLong()
		w.endLong = nil
	}
}

// precompute does the reads of the restarted write that begins the batch.
func (w *longWork) precompute() {
	s := w.s
	w.takeProcessor()
	s.mode = modeView
	s.clock.read()
	_ = s.reads.open(false) // the submission finds out why there is no view
	defer s.reads.close()
	s.memory.beginCommand(&s.batch.entries[0])
	s.call.RunPrecomputation()
	_ = s.memory.endCommand(s.out.Len(), nil) // the command asks for its memory again
	w.precomputed += s.clock.elapsed()
}
