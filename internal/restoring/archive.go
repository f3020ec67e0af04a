package restoring

import (
	"context"
	"errors"
	"time"

	"repld/internal/archive"
	"repld/internal/archive/restore"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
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

// WatchArchive marks this node's history as replaced if the archive has a later one, until ctx ends
// (R31). It returns after the first look, and continues in the background.
func (s *Shard) WatchArchive(ctx context.Context) {
	looked := make(chan struct{})
	go func() {
		s.checkArchive(ctx)
		close(looked)
		for sleep(ctx, archiveInterval) == nil {
			s.checkArchive(ctx)
		}
	}()
	select {
	case <-looked:
	case <-time.After(archivePatience):
	}
}

// checkArchive ignores errors, which the archiver reports.
func (s *Shard) checkArchive(ctx context.Context) {
	history := s.HistoryOf(s.o.DataDir)
	if history == "" {
		return
	}
	ar, err := s.openArchive(ctx)
	if err != nil {
		return
	}
	if replaced, _ := ar.Replaces(ctx, history); replaced {
		s.markReplaced(history)
	}
}

// readArchive describes the group's own archive. It also returns its log if the copy may lack a
// part of that.
func (s *Shard) readArchive(
	ctx context.Context, req admin.RestoreRequest,
) (facts shardrestore.Archive, logs []restore.Frames) {
	ar, err := s.openArchive(ctx)
	if err == nil {
		facts.Histories, err = ar.Owners(ctx)
	}
	var chunks []archive.Chunk
	if err == nil && (req.ToLSN == 0 || !req.OwnArchive) { // else the copy is above its epochs
		chunks, err = ar.Chunks(ctx)
	}
	if err != nil {
		facts.Unreadable = err.Error()
		return facts, nil
	}
	for _, c := range chunks {
		if c.End.Ahead(facts.End) {
			facts.End = c.End
		}
	}
	if !req.OwnArchive {
		return facts, nil
	}
	return facts, []restore.Frames{func(from wal.Position, fn func(*wal.Frame) error) error {
		path, err := ar.VerifiedReplayPath(ctx, chunks, from, 0, 0)
		if err != nil {
			return err
		}
		return ar.WalkFrames(ctx, path, from, fn)
	}}
}
