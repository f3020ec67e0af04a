package sealing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/internal/base/sleep"
	"repld/internal/group/restore/rules"
	"repld/internal/recovery"
	"repld/internal/restore/copies"
	"repld/wal"
)

const (
	// archiveInterval is how often a member looks for a later history in the archive.
	archiveInterval = 30 * time.Second
	// archivePatience is how long the first look may delay the start of a group. An archive that is
	// down must not stop it.
	archivePatience = 2 * time.Second
	// openTimeout limits how long an archive that is down keeps a group sealed.
	openTimeout = 15 * time.Second
	// archiveTimeout limits a look at the archive for an answer.
	archiveTimeout = 5 * time.Second
)

// SetArchive gives the group's own archive. Its URL is empty if there is none.
func (s *Service) SetArchive(o archive.Options) { s.archive.Store(&o) }

// AwaitsArchive reports whether a restore has just asked that the log be archived without delay.
func (s *Service) AwaitsArchive() bool {
	asked := s.archiveAwaited.Load()
	return asked != nil && time.Since(*asked) < archivePatience
}

func (s *Service) openArchive(ctx context.Context) (*archive.Archive, error) {
	o := s.archive.Load()
	if o == nil || o.URL == "" {
		return nil, fmt.Errorf("%w: archive.url is not set", archive.ErrNotFound)
	}
	return archive.Open(ctx, *o)
}

// watchArchive notes when the archive has a later history than the data directory, until ctx ends
// (R31). It returns after the first look, and continues in the background. It ignores errors, which
// the archiver reports.
func (s *Service) watchArchive(ctx context.Context) {
	if o := s.archive.Load(); o == nil || o.URL == "" {
		return
	}
	look := func() {
		history := s.o.History(s.o.Data)
		if history == "" {
			return
		}
		ar, err := s.openArchive(ctx)
		if err != nil {
			return
		}
		switch later, _ := ar.Replaces(ctx, history); {
		case !later || ctx.Err() != nil:
		case s.o.Shard:
			s.markReplaced(history)
		default:
			s.outdated.Store(&history)
			s.notify()
		}
	}
	looked := make(chan struct{})
	go func() {
		look()
		close(looked)
		for sleep.For(ctx, archiveInterval) == nil {
			look()
		}
	}()
	select {
	case <-looked:
	case <-time.After(archivePatience):
	}
}

// readArchive describes the group's own archive, and returns it if it can be read. consent may be
// nil.
func (s *Service) readArchive(
	ctx context.Context, consent *rules.Consent,
) (facts rules.Archive, _ *archive.Archive) {
	opening, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	ar, err := s.openArchive(opening)
	facts.Missing = errors.Is(err, archive.ErrNotFound)
	if err == nil {
		facts.Histories, err = ar.Owners(ctx)
	}
	if err == nil {
		facts.End, err = ar.Latest(ctx)
	}
	if err == nil && consent != nil {
		facts.Uncovered, err = hasUncoveredWrite(ctx, ar, facts, *consent)
	}
	if err != nil {
		facts.Unreadable = err.Error()
		return facts, nil
	}
	return facts, ar
}

// hasUncoveredWrite reads what has been archived since a command. Records that are no longer there,
// or only in a backup, may have been writes.
func hasUncoveredWrite(
	ctx context.Context, ar *archive.Archive, facts rules.Archive, consent rules.Consent,
) (bool, error) {
	archived := rules.Copy{History: cmp.Or(facts.Histories...)}
	at, known := consent.Seen[archived.History]
	if !known {
		return hasRecentWrite(ctx, ar, consent.Age)
	}
	if !facts.End.Ahead(at) {
		return false, nil
	}
	err := recovery.FromArchive(ctx, ar.Log)(at, func(f *wal.Frame) error {
		if !consent.Covers(archived, f.End(), time.Since(f.Time)) && copies.HasWrite(f) {
			return archive.ErrStop
		}
		at = f.End()
		return nil
	})
	if errors.Is(err, archive.ErrGap) || errors.Is(err, archive.ErrHistory) {
		return true, nil
	}
	return facts.End.Ahead(at), err
}

// hasRecentWrite reports whether the archived log has a write that is younger than age.
func hasRecentWrite(ctx context.Context, ar *archive.Archive, age time.Duration) (bool, error) {
	chunks, err := ar.Chunks(ctx)
	since := time.Now().Add(-age)
	var found, older bool
	for i := len(chunks) - 1; i >= 0 && err == nil && !found && !older; i-- {
		err = ar.ReadChunk(ctx, chunks[i], func(f *wal.Frame) error {
			older = older || !f.Time.After(since)
			found = found || (f.Time.After(since) && copies.HasWrite(f))
			return nil
		})
	}
	return found, err
}

// archivedEnd returns the end of the group's own archive, if that has one of the given histories.
func (s *Service) archivedEnd(ctx context.Context, histories []string) wal.Position {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	facts, _ := s.readArchive(ctx, nil)
	if !slices.Contains(histories, cmp.Or(facts.Histories...)) {
		return wal.Position{}
	}
	return facts.End
}

// archivedBefore returns an LSN up to which the source was archived before a time, or at all if
// that is zero. It returns 0 if the group's own archive does not tell.
func (a *attempt) archivedBefore(ctx context.Context, t time.Time) wal.LSN {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	facts, own := a.readArchive(ctx, nil)
	switch {
	case own == nil || !slices.Contains(a.facts.Source, cmp.Or(facts.Histories...)):
		return 0
	case t.IsZero():
		return facts.End.LSN
	}
	log, err := own.Log(ctx)
	if err != nil {
		return 0
	}
	start, _, _ := log.Seek(ctx, 0, 0, t) // fails only with an epoch
	return start.LSN
}
