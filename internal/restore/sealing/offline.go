package sealing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
)

// offlineRestore continues a restore whose copy was built in the group's directory while the node
// was stopped.
type offlineRestore struct {
	failure error // of the last attempt
	next    time.Time
}

// Intervals between attempts. The second follows one that has interrupted the group.
const (
	previewBackoff = time.Second
	sealBackoff    = time.Minute
)

// advance returns why the directory cannot be used yet, or nil.
func (r *offlineRestore) advance(ctx context.Context, s *Service) (why, err error) {
	dir := s.o.Data
	for _, path := range []string{s.o.Restored(), filepath.Join(dir, datadir.Restoring)} {
		// The caller installs the first, and refuses the second.
		if found, err := durable.Exists(s.o.FS, path); found || err != nil {
			return nil, err
		}
	}
	history := s.o.History(dir)
	if s.isReplaced(history) {
		return nil, nil
	}
	record, state, err := s.o.Record(dir)
	switch {
	case err != nil:
		return nil, err
	case state == rules.Replaced:
		return nil, s.rejoinOrStop(ctx, history)
	case state == rules.Committed:
		if s.o.Shard {
			s.markReplaced(record.Replaces...)
		}
		return nil, nil
	case state == rules.Refused && history != "" && s.hasLaterRestore():
		s.markReplaced(history) // it has never served, and a later restore needs its place
		return nil, nil
	case state == rules.Refused:
		return refusedCopyError(record, dir), nil
	case time.Now().Before(r.next):
		return r.failure, nil
	}
	return r.try(ctx, s, record)
}

func (s *Service) hasLaterRestore() bool {
	return s.o.Directory != nil && s.o.Directory.ReplacesBlankCopy(s.o.Group)
}

func (r *offlineRestore) try(ctx context.Context, s *Service, record rules.Record) (why, err error) {
	dir := s.o.Data
	a := &attempt{Service: s, dir: dir}
	_, err = a.runPatiently(ctx, a.decideAndCommit)
	if err == nil || ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if isFinal(err) {
		record.Refused, record.Refusal = true, err.Error()
		return refusedCopyError(record, dir), rules.WriteRecord(s.o.FS, dir, record)
	}
	r.failure = fmt.Errorf("the restored copy is not opened yet: %w", err)
	r.next = time.Now().Add(previewBackoff)
	if a.seal.Attempt != "" {
		r.next = time.Now().Add(sealBackoff)
	}
	return r.failure, nil
}

// isFinal reports whether a refusal needs a new command. Such a copy must not replace the group
// much later, when the operator no longer expects it.
func isFinal(err error) bool {
	refusal, ok := errors.AsType[*admin.Error](err)
	if !ok {
		return false
	}
	switch refusal.Reason {
	case rules.ReasonBusy, rules.ReasonNotSealed, rules.ReasonNoArchive:
		return false
	}
	return true
}

func refusedCopyError(record rules.Record, dir string) error {
	return fmt.Errorf("the restored copy is not opened: %s. To let the group keep its data, stop "+
		"this node and move %s away; wherever --force has moved that data aside, put it back",
		cmp.Or(record.Refusal, "the group was still running"), dir)
}
