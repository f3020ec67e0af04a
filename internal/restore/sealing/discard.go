package sealing

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
)

// expiryInterval is how often the age of a kept state and the free disk space are checked.
const expiryInterval = 2 * time.Second

// discardCopy deletes the uncommitted copy and what the standbys have prepared for it. It keeps the
// state of a plan for the run.
func (s *Service) discardCopy(ctx context.Context, history string) error {
	s.coordinating.Lock() // an interrupted preparation may still be ending
	defer s.coordinating.Unlock()
	dir := s.o.Restoring()
	if s.o.History(dir) != history {
		return nil
	}
	req := prepareRequest{History: history}
	record, _ := rules.ReadRecord(s.o.FS, dir) // otherwise the standbys let their states expire
	if planned, _ := durable.Exists(s.o.FS, s.o.Planning()); planned {
		s.deleteState(s.o.Planned())
		_ = s.o.FS.Rename(s.o.Planning(), s.o.Planned()) // otherwise the run reads the archive
		signal(s.stateKept)
	}
	if err := copies.Discard(s.o.FS, dir); err != nil {
		return err
	}
	var calls sync.WaitGroup
	for _, m := range s.o.Peers.Machines(s.o.Group, nil) {
		if slices.Contains(record.Prepared, m.Node) {
			calls.Go(func() { _ = s.call(ctx, m.Endpoint, callDiscard, req, func(io.Reader) error { return nil }) })
		}
	}
	calls.Wait()
	return nil
}

func (s *Service) serveDiscard(ctx context.Context, from string, body *json.Decoder) error {
	req, err := s.decodePrepare(from, body)
	if err != nil {
		return err
	}
	if err := occupy(ctx, s.preparing); err != nil {
		return err
	}
	defer func() { <-s.preparing }()
	return s.deletePrepared(func(history string) bool { return history == req.History })
}

// deletePrepared deletes the unfinished state and the matching ones. The caller holds preparing.
func (s *Service) deletePrepared(matches func(history string) bool) error {
	files, dir := s.o.FS, s.o.Prepared()
	unfinished := filepath.Join(dir, unfinishedName)
	if err := files.RemoveAll(unfinished); err != nil {
		return err
	}
	names, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, history := range names {
		if matches(history) {
			err = errors.Join(err, durable.RemoveWhole(files, filepath.Join(dir, history), unfinished))
		}
	}
	_ = files.Remove(dir) // if it is empty
	return err
}

func (s *Service) deleteState(dir string) {
	if err := s.o.FS.RemoveAll(dir); err != nil {
		s.o.Logger.Warn("could not delete an unused state of a restore", "path", dir, "error", err)
	}
}

// StartExpiry begins to delete the states of plans and of interrupted restores when they are old or
// the disk is nearly full (R36).
func (s *Service) StartExpiry() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var expiry sync.WaitGroup
	expiry.Go(func() { s.runExpiry(ctx) })
	return func() {
		cancel()
		expiry.Wait()
	}
}

func (s *Service) runExpiry(ctx context.Context) {
	for {
		again := time.After(time.Minute) // an interrupted command tells no node
		if s.hasKeptState() {
			again = time.After(expiryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.stateKept:
		case now := <-again:
			if err := s.expireStates(ctx, now); err != nil && ctx.Err() == nil {
				s.o.Logger.Debug("could not delete the unused states of restores", "error", err)
			}
		}
	}
}

func (s *Service) hasKeptState() bool {
	planned, _ := durable.Exists(s.o.FS, s.o.Planned())
	prepared, _ := durable.Exists(s.o.FS, s.o.Prepared())
	return planned || prepared || builder.IsInterrupted(s.o.FS, s.o.Restoring()) ||
		builder.IsInterrupted(s.o.FS, s.o.Staging())
}

func (s *Service) expireStates(ctx context.Context, now time.Time) error {
	if err := occupy(ctx, s.preparing); err != nil {
		return err
	}
	defer func() { <-s.preparing }()
	l, err := rules.ReadLedger(s.o.FS, s.o.Ledger())
	if err != nil {
		return err
	}
	expired := func(dir, history string) bool {
		info, err := s.o.FS.Stat(dir)
		return err == nil && !l.KeepsPrepared(history, now.Sub(info.ModTime()), s.checkSpace(0) != nil)
	}
	if expired(s.o.Planned(), "") {
		err = s.o.FS.RemoveAll(s.o.Planned())
	}
	for _, dir := range []string{s.o.Restoring(), s.o.Staging()} {
		if expired(dir, "") && builder.IsInterrupted(s.o.FS, dir) {
			err = errors.Join(err, copies.Discard(s.o.FS, dir)) // unless the command still runs
		}
	}
	return errors.Join(err, s.deletePrepared(func(history string) bool {
		return expired(filepath.Join(s.o.Prepared(), history), history)
	}))
}
