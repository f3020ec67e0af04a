package archiving

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/base/secret"
	"repld/internal/base/sleep"
	"repld/internal/base/stall"
	"repld/internal/operate/admin"
	"repld/wal"
)

// AlarmDiffers is raised while this node could not continue the archive that another one writes.
const AlarmDiffers = "different-archive"

const (
	// compareInterval is the time between comparisons while the archives agree.
	compareInterval = time.Minute
	// compareRetry is the time until the first comparison, and until a failed one is repeated.
	compareRetry = 5 * time.Second
)

// Remedies.
const (
	fixKey = "use the archive.key_file, or none, with which the archive was created; to add or " +
		"change a key, also set a new archive.url on every data node, restart the nodes, " +
		"and run replctl backup create"
	fixAccess = "give every data node the same archive.url and archive.key_file, " +
		"and the same mount or credentials; then run replctl backup check"
)

// Comparer checks, before a failover depends on it, that this node sees the same archive as the
// nodes that write it (R26). The archive must open with this node's key, belong to its history, and
// reach the position that those nodes report. Unlike an id, that also tells an archive from an old
// copy of it. A Comparer writes nothing to the archive.
type Comparer struct {
	o Options
	// reading is held while the store is read, so that a hung mount holds only one goroutine.
	reading chan struct{}
	store   archive.Store // guarded by reading
	tail    archive.Tail  // the same
	reached time.Time     // the same; when tail last found the writer's position

	archived atomic.Uint64 // the LSN that a writer has last reported
}

// NewComparer returns a Comparer that does nothing until it is run.
func NewComparer(o Options) *Comparer {
	return &Comparer{o: o, reading: make(chan struct{}, 1), store: o.Archive.Store}
}

// Run maintains [AlarmDiffers] until ctx is done. It raises it at the second failure in a row,
// because a network file system can show another machine's files late.
func (c *Comparer) Run(ctx context.Context) error {
	if !c.o.Archive.Enabled() {
		<-ctx.Done()
		return nil
	}
	failed := false
	for wait := compareRetry; sleep.For(ctx, wait) == nil; {
		var err error
		if w := c.findWriter(ctx); w.node != "" {
			c.archived.Store(uint64(w.archived.LSN))
			// This node may lack the share. With the role any, it may have a folder of its own.
			if folderOf(w.url) == folderOf(c.o.Archive.URL) && c.o.Archive.Role != "any" {
				c.o.rememberFolder()
			}
			err = c.compare(ctx, w, overdueMargin)
		}
		wait = compareRetry
		if err == nil {
			wait = compareInterval
			c.o.Alarms.Clear(AlarmDiffers)
		} else if failed && ctx.Err() == nil {
			c.o.Alarms.Raise(AlarmDiffers, fmt.Sprintf("%v; %s", err, fixFor(err)))
		}
		failed = err != nil
	}
	return nil
}

// FirstUnarchivedLSN returns the first LSN that no other node is known to have archived.
func (c *Comparer) FirstUnarchivedLSN() wal.LSN { return wal.LSN(c.archived.Load()) + 1 }

// Diagnose compares now, for replctl doctor. If no other node archives, it only checks the key.
func (c *Comparer) Diagnose(ctx context.Context) []admin.Finding {
	if !c.o.Archive.Enabled() {
		return nil
	}
	deadline := time.Now().Add(admin.CheckupTimeout)
	w := c.findWriter(ctx)
	err := c.compare(ctx, w, time.Until(deadline))
	if err == nil || (w.node == "" && !errors.Is(err, archive.ErrKey)) {
		return nil
	}
	found := admin.Finding{Node: c.o.Node, Subject: "archive", Message: err.Error()}
	found.Fix = fixFor(err)
	return []admin.Finding{found}
}

func fixFor(err error) string {
	if errors.Is(err, archive.ErrKey) {
		return fixKey
	}
	return fixAccess
}

// writer is another node that archives the log.
type writer struct {
	node     string
	archived wal.Position
	url      string
}

// findWriter returns the node that has archived most, or the zero value. It leaves out nodes that
// report a failure or a gap: those have their own alarm, and the archive may lack their position.
func (c *Comparer) findWriter(ctx context.Context) (best writer) {
	names := c.candidates()
	ctx, cancel := context.WithTimeout(ctx, c.o.Peers.Timeouts.Status())
	defer cancel()
	all := make([]admin.ArchiveStatus, len(names))
	var asked sync.WaitGroup
	for i, name := range names {
		asked.Go(func() { all[i] = admin.ValueOrZero(c.o.Peers.Status(ctx, name).Archive) })
	}
	asked.Wait()
	for i, s := range all {
		if c.o.Archive.Role == "any" && s.URL != secret.RedactURL(c.o.Archive.URL) {
			continue // each of the two keeps a complete archive
		}
		if s.Archives && s.Error == "" && s.Gap == 0 && s.Archived.Ahead(best.archived) {
			best = writer{names[i], s.Archived, s.URL}
		}
	}
	return best
}

// candidates lists the other nodes that may be archiving.
func (c *Comparer) candidates() []string {
	if c.o.Archive.Role != "active" {
		return c.o.Peers.Data()
	}
	if active := c.o.Host.RemoteEpochHolder(); active != "" {
		return []string{active}
	}
	return nil
}

// compare reads the archive on another goroutine, because a hung mount cannot be interrupted.
func (c *Comparer) compare(ctx context.Context, w writer, limit time.Duration) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, archive.ErrStalled)
	defer cancel()
	history := c.o.HistoryID()
	select {
	case c.reading <- struct{}{}:
		_, err = stall.Call(ctx, func() (any, error) {
			defer func() { <-c.reading }()
			return nil, c.read(ctx, history, w.archived)
		})
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err == nil || w.node == "" {
		return err
	}
	return fmt.Errorf("this node could not continue the archive that %s writes: %w", w.node, err)
}

func (c *Comparer) read(ctx context.Context, history string, archived wal.Position) (err error) {
	if c.store == nil {
		store, err := archive.OpenStore(c.o.Archive.URL)
		if err != nil {
			return err
		}
		c.store = store
	}
	o := c.o
	o.Archive.Store = c.store
	ar, err := o.openArchive(ctx)
	if err != nil {
		return err
	}
	o.rememberFolder()
	if archived.LSN == 0 {
		return nil
	}
	if _, err := ar.MatchHistoryID(ctx, history); err != nil {
		return err
	}
	if time.Since(c.reached) > 2*compareInterval { // it would list all that was archived meanwhile
		c.tail = archive.Tail{}
	}
	reached, err := ar.Reaches(ctx, &c.tail, archived)
	if reached {
		c.reached = time.Now()
	}
	if reached || err != nil {
		return err
	}
	return fmt.Errorf("%s lacks its newest records here, so the storage is not shared",
		secret.RedactURL(o.Archive.URL))
}
