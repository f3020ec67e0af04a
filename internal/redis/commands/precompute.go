package commands

import (
	"bytes"
	"slices"

	"repld/internal/kv"
	"repld/internal/redis/resp"
)

// Precompute returns the result of compute, the part of a write that only reads. If that turns
// out to be long, it runs without the sequencer lock:
//
//  1. The Host stops the command, and restarts it.
//  2. Before that, it calls [Call.RunPrecomputation], which computes on committed state.
//  3. Under the lock, Precompute returns that result if nothing that it read has changed. Otherwise
//     it computes again, so the command is atomic and ends in either case.
//
// compute may depend only on the arguments, and on the View of the Call that it is given. It writes
// no reply except an error. Its result must not point into the view, and nobody may change it.
func Precompute[T any](c *Call, compute func(*Call) (T, error)) (result T, err error) {
	p := &c.Precomputation
	if job := p.job; job != nil && job.result != nil && job.isFor(c) {
		switch same, err := c.Txn.WouldRead(job.reads); {
		case err != nil:
			return result, err
		case same:
			return job.result.(T), c.Reserve(job.copied)
		}
		p.discardResult()
	}
	p.computing = c.Txn != nil
	result, err = compute(c)
	p.computing = false
	if p.requested {
		p.requested = false
		p.job = &precomputationJob{
			cmd: c.Cmd, args: c.Args, db: c.DB, reads: c.Txn.NewReadSet(), maxRows: c.Txn.RoomForRows(),
			compute: func(c *Call) (any, error) { return compute(c) },
		}
	}
	return result, err
}

// pauseAfterConflict is the number of long commands that a client runs under the lock after a
// result was of no use. A collection that changes all the time is thus rarely read twice.
const pauseAfterConflict = 8

// Precomputation is a session's state of [Precompute]. Only the first long command of a transaction
// is precomputed, and none of a script.
type Precomputation struct {
	computing bool               // Precompute is computing under the lock
	requested bool               // and is being stopped
	job       *precomputationJob // of the command in progress; may be nil
	pause     int                // see pauseAfterConflict
}

type precomputationJob struct {
	cmd     *Command
	args    [][]byte
	db      int
	maxRows int
	compute func(*Call) (any, error) // nil once it has run

	reads  *kv.ReadSet
	result any // nil unless compute has succeeded
	copied int // the memory of result
}

func (j *precomputationJob) isFor(c *Call) bool {
	return c.Txn != nil && j.cmd == c.Cmd && j.db == c.DB && slices.EqualFunc(j.args, c.Args, bytes.Equal)
}

// Request is called when the command in progress has become long. If it returns true, the Host must
// stop the command.
func (p *Precomputation) Request() bool {
	switch {
	case !p.computing || p.job != nil:
	case p.pause > 0:
		p.pause--
	default:
		p.requested = true
	}
	return p.requested
}

// Pending reports whether the Host should call [Call.RunPrecomputation].
func (p *Precomputation) Pending() bool { return p.job != nil && p.job.compute != nil }

// Reset frees the result. The Host calls it before the arguments of the command become invalid.
func (p *Precomputation) Reset() { *p = Precomputation{pause: p.pause} }

func (p *Precomputation) discardResult() {
	p.job.result = nil
	p.pause = pauseAfterConflict
}

// RunPrecomputation computes the pending result from c.View, which is nil if this node cannot read.
// It ignores errors: the command meets them again under the lock, if they are real.
func (c *Call) RunPrecomputation() {
	job := c.Precomputation.job
	compute := job.compute
	job.compute = nil
	if c.View == nil {
		return
	}
	c.View.SelectDB(job.db)
	job.reads.Begin(c.View)
	reader := &Call{
		W: resp.NewWriter(c.W.Limit()), Cmd: job.cmd, Args: job.args, DB: job.db, View: job.reads,
		Shared: c.Shared, Host: c.Host, ReserveMemory: c.ReserveMemory, precomputing: job,
	}
	if result, err := compute(reader); err == nil && !reader.W.Overflow() {
		job.result, job.copied = result, reader.copied
	} else {
		c.Precomputation.discardResult()
	}
}

// reserveRows is [Call.ReserveRows] for a job. As in a Txn, its error is sticky.
func (j *precomputationJob) reserveRows(c *Call, n int) error {
	if n > j.maxRows {
		c.W.SetOverflow()
		return kv.ErrTooLarge
	}
	return nil
}
