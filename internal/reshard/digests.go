package reshard

import (
	"context"
	"errors"
	"time"

	"repld/internal/base/ratelimit"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
	"repld/wal"
)

// digestJob computes the digests of one snapshot for one target.
type digestJob struct {
	at      wal.Position
	cancel  context.CancelFunc
	expiry  *time.Timer // calls cancel
	limiter *ratelimit.Limiter

	done    chan struct{} // closed once the following are set
	digests []kv.SlotDigest
	err     error
}

func (j *digestJob) stop() {
	j.expiry.Stop()
	j.cancel()
}

// startDigests computes the digests of sn in the background, and then closes it.
func (tm *term) startDigests(sn snapshot, pull *protocol.Pull) {
	ctx, cancel := context.WithCancel(tm.ctx)
	job := &digestJob{at: sn.Position(), cancel: cancel, expiry: time.AfterFunc(readerTimeout, cancel), done: make(chan struct{})}
	job.limiter = ratelimit.New(pull.CheckRate, pull.CheckRate)
	started := tm.spawn(func() {
		defer close(job.done)
		defer sn.close()
		job.digests, job.err = sn.SlotDigests(ctx, job.limiter, tm.filter(pull))
	})
	if !started {
		job.stop()
		sn.close()
		return
	}
	tm.readers.setJob(pull.For, job)
}

var errNoDigests = protocol.Errorf(protocol.CodeRestart, "the source no longer has the snapshot of this check")

// serveDigests answers a digest request.
func (tm *term) serveDigests(ctx context.Context, req protocol.Request) (protocol.Reply, error) {
	if err := mayRead(tm.marks.Load().source, req); err != nil {
		return protocol.Reply{}, err
	}
	job := tm.readers.job(req.Pull.For)
	if job == nil || job.at != req.Pull.Cursor.Seen {
		return protocol.Reply{}, errNoDigests
	}
	job.expiry.Reset(readerTimeout)
	job.limiter.Set(req.Pull.CheckRate, req.Pull.CheckRate)
	switch {
	case !await(ctx, job.done):
		return protocol.Reply{}, errStopped(ctx, "its digests")
	case errors.Is(job.err, context.Canceled):
		return protocol.Reply{}, errNoDigests
	case job.err != nil:
		return protocol.Reply{}, refusef("compute the digests: %v", job.err)
	}
	return protocol.Reply{Digests: job.digests}, nil
}
