package server

import (
	"context"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/conn"
)

// uploadState writes the large strings of a batch to the state in chunks before its commands run.
// Other clients' writes can proceed between chunks, and the record of a SET stays small whatever it
// stores. If an upload fails, the commands write their values themselves, or are refused as they
// would have been anyway.
type uploadState struct {
	scanned  bool // findUploads has run for the current batch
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

// mustUpload reports whether a chunk of a large string must be written next.
func (s *Session) mustUpload() bool {
	up := &s.uploads
	if !up.scanned && s.next == 0 {
		up.scanned = true
		s.findUploads()
	}
	for _, u := range up.list {
		if u.Remaining() > 0 {
			return true
		}
	}
	return false
}

// findUploads collects the large strings of the batch. It skips transactions, which copy their
// arguments and form a single record.
func (s *Session) findUploads() {
	if s.tx.open {
		return
	}
	for i := range s.batch {
		e := &s.batch[i]
		if e.size < kv.LargeStringBytes {
			if e.cmd != nil && e.cmd.Has(commands.Control) {
				return
			}
			continue
		}
		if e.cmd == nil || s.rejectReason(e) != "" {
			continue
		}
		where, ok := valueArgs[e.cmd.Name]
		key := where.key
		for at := where.first; ok && at < len(e.args); key, at = key+where.step, at+where.step {
			if len(e.args[at]) >= kv.LargeStringBytes {
				s.uploads.list = append(s.uploads.list, kv.NewUpload(e.args[key], e.args[at]))
			}
		}
	}
}

// submitUploadChunk submits the next chunk to the Backend.
func (s *Session) submitUploadChunk(ctx context.Context) conn.State {
	s.readClocks()
	s.base = s.out.Len()
	s.evaluated, s.uploads.inFlight = false, true
	s.srv.opts.Backend.Submit(ctx, s.writeUploadChunk, s.doneFn)
	select {
	case <-s.doneCh:
		s.SettleBatch()
		return s.stateOrClosing(conn.Flush)
	default:
		return conn.Waiting
	}
}

// writeUploadChunk writes one chunk. It runs under the sequencer lock.
func (s *Session) writeUploadChunk(seq backend.Sequence) error {
	for _, u := range s.uploads.list {
		if u.Remaining() > 0 {
			return seq.Record(s.wall, func(t *kv.Txn) error { t.SelectDB(s.call.DB); return t.UploadNextPart(u) })
		}
	}
	return nil
}

// finishUploadPart processes the result of upload.
func (s *Session) finishUploadPart(err error) {
	s.uploads.inFlight = false
	if err != nil {
		s.endUploads()
		s.uploads.scanned = true // do not retry for this batch
	}
}

// endUploads releases the uploads when the batch no longer needs them.
func (s *Session) endUploads() {
	for _, u := range s.uploads.list {
		u.End()
	}
	s.uploads = uploadState{}
}
