package archive

import (
	"context"
	"os"
	"slices"
	"time"

	"repld/wal"
)

// relistInterval is the longest time for which an [Appender] relies on the modification time of a
// folder. That time can hide another writer's chunk: one that was stored during an upload, or on a
// share that caches attributes.
const relistInterval = time.Minute

// Appender adds chunks to the log, and finds those that other writers add.
//
// A bucket lists the chunks at one LSN in a single request. A folder can only be read whole, so the
// Appender skips that while its own uploads explain the folder's modification time. Each listing
// then covers all chunks since the one before.
type Appender struct {
	archive *Archive
	folder  string // of the log; empty in a bucket

	from     wal.LSN   // where the next listing begins; 0 before the first
	own      []Chunk   // stored since the last listing
	listed   time.Time // when that began
	modified time.Time // of the folder, if it is known to end with own; otherwise zero
}

// NewAppender returns an Appender. It is not safe for concurrent use.
func (a *Archive) NewAppender() *Appender {
	w := &Appender{archive: a}
	if s, ok := a.store.(*fileStore); ok {
		w.folder = s.path(a.objectKey("log"))
	}
	return w
}

// Others returns the chunks of other writers that begin at first, where the next upload begins, and
// any that earlier calls have missed.
func (w *Appender) Others(ctx context.Context, first wal.LSN) ([]Chunk, error) {
	if w.folder == "" {
		return w.archive.ChunksAt(ctx, first)
	}
	modified := modificationTime(w.folder) // before the listing, which may miss later changes
	if !modified.IsZero() && modified.Equal(w.modified) && time.Since(w.listed) < relistInterval {
		return nil, nil
	}
	if w.from == 0 {
		w.from = first
	}
	began := time.Now()
	chunks, err := w.archive.listChunks(ctx, "log/", chunkPrefix(w.from), func(c Chunk) bool {
		if c.First > first {
			modified = time.Time{} // a later upload may begin there
		}
		return c.First <= first
	})
	if err != nil {
		return nil, err
	}
	chunks = slices.DeleteFunc(chunks, func(c Chunk) bool {
		return slices.ContainsFunc(w.own, func(own Chunk) bool { return own.End == c.End })
	})
	w.from, w.own = first, nil
	w.listed, w.modified = began, modified
	return chunks, nil
}

// IsListingDue reports whether [Appender.Others] should be called although there is nothing to
// upload, because it has relied on the folder's time for the last uploads.
func (w *Appender) IsListingDue() bool {
	return len(w.own) > 1 && time.Since(w.listed) >= relistInterval
}

// PutFrames is like [Archive.PutFrames]. A call of [Appender.Others] must precede it.
func (w *Appender) PutFrames(ctx context.Context, frames []*wal.Frame) (Chunk, error) {
	c, err := w.archive.PutFrames(ctx, frames)
	if err != nil || w.folder == "" {
		return c, err
	}
	w.own = append(w.own, c)
	before := w.modified
	// A time that does not show this chunk would not show that of another writer either.
	if w.modified = modificationTime(w.folder); before.IsZero() || w.modified.Equal(before) {
		w.modified = time.Time{}
	}
	return c, nil
}

// modificationTime returns zero if it fails. It opens the folder, because NFS then asks its server.
func modificationTime(folder string) time.Time {
	f, err := os.Open(folder)
	if err != nil {
		return time.Time{}
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
