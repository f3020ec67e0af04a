package server

import (
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// committedReader holds the view of committed state that the reads of a batch share. The view is
// opened by the first read that needs it. It must be closed before the session waits for its
// client, because replacing the state waits for all open views.
type committedReader struct {
	srv          *Server
	call         *commands.Call // reads through the view while it is open
	clock        *commandClock
	long         *longWork
	confirmation *readConfirmation
	reserve      func(bytes int) error // see [backend.View.LimitReads]

	view    backend.View
	err     error     // why the view could not be opened; kept until close
	seenLSN uint64    // [tracking.Table.NextLSN] before the view was opened
	misses  missScore // see [Session.IsCold]

	underLease bool               // see [Session.tryUnderLease]
	leased     backend.LeasedView // view, if it was opened under the lease
}

// open sets the call's view to the committed state. If pin is true, all following reads see the
// same state.
func (r *committedReader) open(pin bool) error {
	if r.view == nil && r.err == nil {
		if r.err = r.confirmation.admit(); r.err != nil {
			return r.err
		}
		r.seenLSN = r.srv.tracking.NextLSN()
		if r.underLease {
			r.view, r.err = r.openLeased()
		} else if r.view, r.err = r.srv.opts.Backend.View(r.clock.wall); r.err == nil {
			r.view.LinearizeExpiry()
		}
		if r.err == nil {
			r.view.LimitReads(r.reserve)
		}
	}
	if r.err != nil {
		return r.err
	}
	if pin {
		if err := r.view.Pin(); err != nil {
			return err
		}
	}
	r.view.SelectDB(r.call.DB)
	r.call.View = r.view
	return nil
}

// close closes the current view. The next read opens a new one.
func (r *committedReader) close() {
	if r.view != nil {
		if err := r.view.Close(); err != nil {
			r.srv.opts.Logger.Warn("failed to close a read view", "error", err)
		}
	}
	r.view, r.err, r.call.View = nil, nil, nil
	r.leased = nil
}

// end replaces *err if a read since [Session.beginViewReads] has missed, or needs the active.
func (r *committedReader) end(err *error) {
	r.long.batchEffort += r.view.Effort()
	r.misses.recordRead(r.view.ReadTables())
	if miss := r.view.EndNonblocking(); miss != nil {
		*err = miss
		if !miss.IsLong() {
			r.misses.recordDiskRead()
		}
	}
	if r.leased != nil {
		*err = r.confirmLeased(*err)
	}
}

// isStale reports whether the view is pinned, and writes have been applied since. The key was not
// yet tracked when the invalidations for those writes were sent.
func (r *committedReader) isStale() bool {
	return r.view != nil && r.view.Pinned() && r.srv.tracking.NextLSN() != r.seenLSN
}
