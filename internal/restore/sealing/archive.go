package sealing

import (
	"context"
	"errors"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
	"repld/wal"
)

const (
	// archiveInterval is how often a member looks for a later history in the archive.
	archiveInterval = 30 * time.Second
	// archivePatience is how long the first look may delay the start of a group. An archive that is
	// down must not stop it.
	archivePatience = 2 * time.Second
)

// SetArchive gives the group's own archive. Its URL is empty if there is none.
func (s *Shard) SetArchive(o archive.Options) { s.archive.Store(&o) }

func (s *Shard) openArchive(ctx context.Context) (*archive.Archive, error) {
	o := s.archive.Load()
	if o == nil || o.URL == "" {
		return nil, errors.New("archive.url is not set")
	}
	return archive.Open(ctx, *o)
}

// WatchArchive calls replaced whenever the archive has a later history than the data directory dir,
// until ctx ends (R31). It returns after the first look, and continues in the background. It
// ignores errors, which the archiver reports.
func WatchArchive(ctx context.Context, o archive.Options, dir string, replaced func(id string)) {
	if o.URL == "" {
		return
	}
	look := func() {
		history := historyOf(dir, o.Group)
		if history == "" {
			return
		}
		ar, err := archive.Open(ctx, o)
		if err != nil {
			return
		}
		if later, _ := ar.Replaces(ctx, history); later && ctx.Err() == nil {
			replaced(history)
		}
	}
	looked := make(chan struct{})
	go func() {
		look()
		close(looked)
		for sleep(ctx, archiveInterval) == nil {
			look()
		}
	}()
	select {
	case <-looked:
	case <-time.After(archivePatience):
	}
}

// WatchArchive runs [WatchArchive] for the shard.
func (s *Shard) WatchArchive(ctx context.Context) {
	WatchArchive(ctx, *s.archive.Load(), s.o.DataDir, func(history string) {
		s.markReplaced(history)
	})
}

// readArchive describes the group's own archive. It also returns its log if the copy may lack a
// part of that.
func (s *Shard) readArchive(
	ctx context.Context, req admin.RestoreRequest,
) (facts rules.Archive, logs []builder.Frames) {
	ar, err := s.openArchive(ctx)
	if err == nil {
		facts.Histories, err = ar.Owners(ctx)
	}
	var chunks []archive.Chunk
	if err == nil && (req.ToLSN == 0 || !req.OwnArchive) { // else the copy is above its epochs
		if facts.End, err = ar.Latest(ctx); err == nil {
			chunks, err = ar.Chunks(ctx)
		}
	}
	if err != nil {
		facts.Unreadable = err.Error()
		return facts, nil
	}
	if !req.OwnArchive {
		return facts, nil
	}
	return facts, []builder.Frames{func(from wal.Position, fn func(*wal.Frame) error) error {
		path, err := ar.VerifiedReplayPath(ctx, chunks, from, 0, 0)
		if err != nil {
			return err
		}
		return ar.WalkFrames(ctx, path, from, fn)
	}}
}
