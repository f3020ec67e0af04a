package saves

import (
	"cmp"
	"context"
	"errors"
	"time"

	"repld/internal/redis/redisdir"
	"repld/wal"
)

// facts is all that decides whether the files have the writes that they must have.
type facts struct {
	// needed is the last write that the files must have. latest is the last one of the node, which
	// may go on to expire keys or to follow an active.
	needed, latest wal.Position

	keepsAOF bool
	aof      wal.Position // zero if a file of it is missing, or is not the node's own
	cursor   bool         // an append can continue it

	saves    bool         // the snapshot is needed too
	snapshot wal.Position // zero if it is missing or outdated
}

// has is false for a position beyond the node's, which is of a history that has been discarded.
func (f facts) has(file wal.Position) bool {
	return file == f.needed || (file.Ahead(f.needed) && !file.Ahead(f.latest))
}

func (f facts) aofLags() bool { return f.keepsAOF && !f.has(f.aof) }

func (f facts) snapshotLags() bool {
	return f.saves && (f.snapshot == wal.Position{} || !f.has(f.snapshot))
}

// step is a way to bring the files up to date. The steps are tried in this order, each at most
// once.
type step int

const (
	noStep     step = iota
	appendStep      // first, because a container's grace period may end during a slow step
	saveStep
	rewriteStep // it needs less space than a save, and no other node
)

// next is the rule of a stop, and of turning appendonly off. It returns the step that follows last.
func (f facts) next(last step) step {
	switch {
	case last < appendStep && f.keepsAOF && f.cursor: // an empty one lets the next start resume
		return appendStep
	case last < saveStep && f.saves && (f.snapshotLags() || f.aofLags()):
		return saveStep
	case last < rewriteStep && f.aofLags():
		return rewriteStep
	}
	return noStep
}

var (
	errAOFLags      = errors.New("the AOF lacks writes")
	errSnapshotLags = errors.New("the snapshot has not been saved")
)

// result depends only on the files, and not on what the steps have returned.
func (f facts) result() error {
	switch {
	case f.aofLags():
		return errAOFLags
	case f.snapshotLags():
		return errSnapshotLags
	}
	return nil
}

// facts describes the files as of the last call of a method of [Files].
func (s *Saver) facts(needed wal.Position, saves bool) facts {
	hasAOF := s.o.Files.HasAOF()
	s.mu.Lock()
	defer s.mu.Unlock()
	f := facts{
		needed: needed, latest: s.o.Latest(), saves: saves,
		keepsAOF: s.mu.status.AppendOnly, cursor: s.cursor != nil,
	}
	if hasAOF {
		f.aof = s.mu.aofSaved
	}
	if !s.outdated {
		f.snapshot = s.mu.saved
	}
	return f
}

// aofLags reports whether the node keeps an AOF that lacks any write.
func (s *Saver) aofLags() bool { return s.facts(s.o.Latest(), false).aofLags() }

// complete gives all earlier writes to the AOF, if the node keeps one, and to the snapshot if saves
// is set.
func (s *Saver) complete(saves bool) error {
	needed := s.o.Latest()
	var cause error
	for last := noStep; ; {
		conflict := s.o.Files.Check(s.recentExports())
		f := s.facts(needed, saves)
		switch last = f.next(last); last {
		case appendStep:
			restore := s.o.Files.UseReserve()
			s.appendChanges()
			restore()
		case saveStep:
			s.recordAOF()
			s.o.Logger.Info("saving before the stop; if this is interrupted, only the files of " +
				"Redis lack writes")
			s.outdated = true
			s.save(context.Background())
			cause = s.snapshot.err
		case rewriteStep:
			cause = cmp.Or(cause, s.rewriteOwnState())
		case noStep:
			s.recordAOF()
			if err := f.result(); err != nil {
				return errors.Join(err, cmp.Or(cause, conflict))
			}
			return nil
		}
	}
}

// rewriteOwnState waits for no other node, because a stop without a save is the way out if saves
// fail.
func (s *Saver) rewriteOwnState() error {
	if s.isAOFDeleted() {
		return redisdir.ErrAOFDeleted
	}
	c, err := s.o.Pin()
	if c == nil {
		return err
	}
	c.Close()
	s.o.Logger.Info("rewriting the AOF, because it cannot take an append; if this is " +
		"interrupted, only the AOF lacks writes")
	s.dropCursor(errReplaced)
	s.attempt(context.Background(), attempt{appendOnly: true, aof: true, began: time.Now()})
	return s.aof.err
}

// endAOF answers [Saver.SetAppendOnly]. A failure does not keep the AOF on, because turning it off
// is the way out if it does not fit.
func (s *Saver) endAOF(ended chan struct{}) {
	if err := s.complete(false); err != nil {
		s.o.Logger.Error("turning appendonly off, although the AOF is incomplete", "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.aofEnded == ended { // otherwise it has been turned on again
		s.mu.status.AppendOnly = false
		s.releaseAOFEndedLocked()
	}
}

// Finish completes the files that the mode of the stop asks for, and returns an error unless they
// then have all writes. Call it once the clients have gone and the context of [Saver.Run] has
// ended.
func (s *Saver) Finish() (err error) {
	<-s.stopped
	defer s.dropCursor(errStopping)
	_ = s.o.Files.Check(s.recentExports()) // complete or the next start reports a conflict
	saved := s.o.Files.Saved()
	s.outdated = s.outdated || saved.Outdated || !saved.Complete
	s.mu.Lock()
	mode := s.mu.atStop
	s.mu.Unlock()
	if mode != WriteNothing {
		err = s.complete(s.SavesAtStop(mode))
	}
	if s.Status().Changes == 0 && s.o.Latest().LSN == s.o.Files.Saved().LSN {
		return err // putting these files back would change nothing
	}
	if err := s.o.Files.Stamp(); err != nil {
		s.o.Logger.Warn("failed to update the record of the files of Redis", "error", err)
	}
	return err
}
