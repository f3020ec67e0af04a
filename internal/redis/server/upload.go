package server

import (
	"context"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// uploadState writes the large strings of a batch to the state in chunks before its commands run.
// Other clients' writes can proceed between chunks, and the record of a SET stays small whatever it
// stores. If an upload fails, the commands write their values themselves, or are refused as they
// would have been anyway.
type uploading struct {
	looked bool // findUploads has run for the current batch
	list   []*kv.Upload
	part   bool // a chunk has been submitted to the Backend
}

// valueArgs locates the arguments that each command stores unchanged as string values: the index of
// the first, and the distance to the next.
var storedWhole = map[string]struct{ first, step int }{
	"set": {2, 1 << 30}, "setnx": {2, 1 << 30}, "getset": {2, 1 << 30}, "setex": {3, 1 << 30}, "psetex": {3, 1 << 30}, "mset": {2, 2}, "msetnx": {2, 2},
}

// mustUpload reports whether a chunk of a large string must be written next.
func (s *Session) mustUpload() bool {
	up := &s.uploading
	if !up.looked && s.next == 0 {
		up.looked = true
		s.findUploads()
	}
	for _, u := range up.list {
		if u.Left() > 0 {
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
		if e.size < kv.LongString {
			if e.cmd != nil && e.cmd.Has(commands.Control) {
				return
			}
			continue
		}
		if e.cmd == nil || s.reject(e) != "" {
			continue
		}
		where, ok := storedWhole[e.cmd.Name]
		key := 1
		for at := where.first; ok && at < len(e.args); key, at = key+where.step, at+where.step {
			if len(e.args[at]) >= kv.LongString {
				s.uploading.list = append(s.uploading.list, kv.NewUpload(e.args[key], e.args[at]))
			}
		}
	}
}

// upload submits the next chunk to the Backend.
func (s *Session) upload(ctx context.Context) State {
	s.begin()
	s.base = s.out.Len()
	s.waiting, s.evaluated, s.uploading.part = true, false, true
	s.srv.opts.Backend.Submit(ctx, s.uploadPart, s.doneFn)
	select {
	case <-s.doneCh:
		s.Settle()
		return s.after(Flush)
	default:
		return Waiting
	}
}

// uploadPart writes one chunk. It runs under the sequencer lock.
func (s *Session) uploadPart(seq backend.Sequence) error {
	for _, u := range s.uploading.list {
		if u.Left() > 0 {
			return seq.Record(s.wall, func(t *kv.Txn) error { t.Use(s.call.DB); return t.Upload(u) })
		}
	}
	return nil
}

// finishUploadPart processes the result of upload.
func (s *Session) uploaded(err error) {
	s.uploading.part = false
	if err != nil {
		s.endUploads()
		s.uploading.looked = true // do not retry for this batch
	}
}

// endUploads releases the uploads when the batch no longer needs them.
func (s *Session) endUploads() {
	for _, u := range s.uploading.list {
		u.End()
	}
	s.uploading = uploading{}
}
