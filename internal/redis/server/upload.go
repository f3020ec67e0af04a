package server

import (
	"context"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
)

// uploader writes the large strings of a batch to the state in chunks before its commands run.
// Other clients' writes can proceed between chunks, and the record of a SET stays small whatever it
// stores. If an upload fails, the commands write their values themselves, or are refused as they
// would have been anyway.
type uploader struct {
	s        *Session
	scanned  bool // find has run for the current batch
	list     []*kv.Upload
	inFlight bool // a chunk has been submitted to the Backend
}

// valueArgs locates the arguments that each command stores unchanged as string values: the index of
// the first key, that of its value, and the distance to the next pair.
var valueArgs = map[string]struct{ key, first, step int }{
	"set": {1, 2, 1 << 30}, "setnx": {1, 2, 1 << 30}, "getset": {1, 2, 1 << 30},
	"setex": {1, 3, 1 << 30}, "psetex": {1, 3, 1 << 30},
	"mset": {1, 2, 2}, "msetnx": {1, 2, 2}, "msetex": {2, 3, 2},
}

// pending reports whether a chunk of a large string must be written next.
func (up *uploader) pending() bool {
	if !up.scanned && up.s.batch.next == 0 {
		up.scanned = true
		up.find()
	}
	for _, u := range up.list {
		if u.Remaining() > 0 {
			return true
		}
	}
	return false
}

// find collects the large strings of the batch. It skips transactions, which copy their
// arguments and form a single record.
func (up *uploader) find() {
	s := up.s
	if s.tx.open {
		return
	}
	for i := range s.batch.entries {
		e := &s.batch.entries[i]
		if e.size < kv.LargeStringBytes {
			if e.cmd != nil && e.cmd.Has(commands.Control) {
				return
			}
			continue
		}
		if e.cmd == nil || !s.accepts(e) {
			continue
		}
		where, ok := valueArgs[e.cmd.Name]
		key := where.key
		for at := where.first; ok && at < len(e.args); key, at = key+where.step, at+where.step {
			if len(e.args[at]) >= kv.LargeStringBytes {
				up.list = append(up.list, kv.NewUpload(e.args[key], e.args[at]))
			}
		}
	}
}

// submitChunk submits the next chunk to the Backend.
func (up *uploader) submitChunk(ctx context.Context) conn.State {
	s := up.s
	s.clock.read()
	s.submission.begin()
	up.inFlight = true
	s.srv.opts.Backend.Submit(ctx, up.writeChunk, s.submission.result.done)
	return s.submission.settleIfDone()
}

// writeChunk writes one chunk. It runs under the sequencer lock.
func (up *uploader) writeChunk(seq backend.Sequence) error {
	for _, u := range up.list {
		if u.Remaining() > 0 {
			return seq.Record(up.s.clock.wall, func(t *kv.Txn) error { t.SelectDB(up.s.call.DB); return t.UploadNextPart(u) })
		}
	}
	return nil
}

// finishChunk processes the result of writeChunk.
func (up *uploader) finishChunk(err error) {
	up.inFlight = false
	if err != nil {
		up.end()
		up.scanned = true // do not retry for this batch
	}
}

// end releases the uploads when the batch no longer needs them.
func (up *uploader) end() {
	for _, u := range up.list {
		u.End()
	}
	*up = uploader{s: up.s}
}
