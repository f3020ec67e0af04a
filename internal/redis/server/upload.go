package server

import (
	"context"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// uploading brings the long strings of a batch into the state, a part at a time, before its commands are evaluated: other clients' writes pass in between, and the record of a SET stays short, whatever it stores. If it
// fails the commands write all by themselves, or are refused as they would be anyway.
type uploading struct {
	looked bool // for the batch in progress
	list   []*kv.Upload
	part   bool // one is with the Backend
}

// storedWhole says which arguments of a command become strings as they are: the first, and how many behind it the next one is.
var storedWhole = map[string]struct{ first, step int }{
	"set": {2, 1 << 30}, "setnx": {2, 1 << 30}, "getset": {2, 1 << 30}, "setex": {3, 1 << 30}, "psetex": {3, 1 << 30}, "mset": {2, 2}, "msetnx": {2, 2},
}

// mustUpload reports whether a part of a long string is to be written next.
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

// findUploads looks for long strings. There are none in a transaction: it keeps copies, and is one record.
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

// upload gives the next part to the Backend.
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

// uploadPart runs under the sequencer lock.
func (s *Session) uploadPart(seq backend.Sequence) error {
	for _, u := range s.uploading.list {
		if u.Left() > 0 {
			return seq.Record(s.wall, func(t *kv.Txn) error { t.Use(s.call.DB); return t.Upload(u) })
		}
	}
	return nil
}

// uploaded takes the result of upload.
func (s *Session) uploaded(err error) {
	s.uploading.part = false
	if err != nil {
		s.endUploads()
		s.uploading.looked = true // not again for this batch
	}
}

// endUploads is called when the batch has taken what it wanted.
func (s *Session) endUploads() {
	for _, u := range s.uploading.list {
		u.End()
	}
	s.uploading = uploading{}
}
