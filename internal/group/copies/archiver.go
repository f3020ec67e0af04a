package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/base/secret"
	"repld/internal/operate/admin"
	"repld/wal"
)

// ArchiveOptions say where copies are kept outside the cluster.
type ArchiveOptions struct {
	URL      string        // see archive.OpenStore; empty: no archive
	KeyFile  string        // of client-side encryption; empty: none
	Interval time.Duration // how old the newest record may get before it is archived. Default 10 s
	Role     string        // which nodes archive the log: active (default), standby, any
	Rate     int64         // bytes/s of backups and archiving, 0 = unlimited
	Seed     string        // where a blank node takes its first state from: active (default), archive
	Store    archive.Store // instead of URL, for tests

	// CandidateWait is how long a candidate may take to become active before it is served in place of the archive being asked. Default 1 s.
	CandidateWait time.Duration
}

// On reports whether there is an archive.
func (o ArchiveOptions) On() bool { return o.URL != "" || o.Store != nil }

// EnsureDefaults fills in the fields that are zero.
func (o *ArchiveOptions) EnsureDefaults() {
	o.Interval, o.Role, o.Seed, o.CandidateWait = cmp.Or(o.Interval, 10*time.Second), cmp.Or(o.Role, "active"), cmp.Or(o.Seed, "active"), cmp.Or(o.CandidateWait, time.Second)
}

func NewArchiver(o Options) *Archiver { return &Archiver{o: o} }

// AlarmArchive is raised while the archive cannot be written, or misses records.
const AlarmArchive = "archive"

// archiver copies the committed log into the archive, piece by piece: a piece is closed at archive.ChunkBytes or when its oldest frame is Interval old. Where it stands it
// learns from the archive itself, so that it needs no memory of its own, and another node can go on.
//
// It is never in the way: it reads the log as a standby does; while the store does not answer, writes go on, and the log waits for it within the
// budget that it waits for standbys (retention). What is trimmed before it was archived is a gap, which is said until a backup closes it.

type Archiver struct {
	o     Options
	owned atomic.Bool // the archive is known to belong to this history; see inspect

	mu struct {
		sync.Mutex
		open   *archive.Archive
		at     wal.Position // archived up to here
		known  bool         // at is what the archive says
		gap    wal.LSN      // records up to here are missing in the archive, 0 = none
		failed error
		since  time.Time // of failed
		looked time.Time // for backups
		last   admin.LastBackup
	}
}

// opened returns the archive, opened at the first use that succeeds.
func (a *Archiver) opened(ctx context.Context) (*archive.Archive, error) {
	a.mu.Lock()
	have := a.mu.open
	a.mu.Unlock()
	if have != nil {
		return have, nil
	}
	ar, err := archive.Open(ctx, archive.Options{URL: a.o.Archive.URL, KeyFile: a.o.Archive.KeyFile, Cluster: a.o.Cluster, Group: a.o.Group, Rate: a.o.Archive.Rate, Store: a.o.Archive.Store, Create: true})
	if err != nil {
		return nil, fmt.Errorf("open archive: %w", err)
	}
	a.mu.Lock()
	a.mu.open = ar
	a.mu.Unlock()
	return ar, nil
}

// mine reports whether this node archives the log now.
func (a *Archiver) mine() bool {
	switch a.o.Archive.Role {
	case "active":
		return a.o.Host.Active()
	case "standby":
		return !a.o.Host.Active()
	}
	return true
}

// Bounds of one attempt, and between attempts.
const (
	archiveTry   = 2 * time.Minute
	archiveAgain = time.Second
	archiveSlow  = 30 * time.Second
)

// Run archives until ctx ends. Errors are said in status and tried again.
func (a *Archiver) Run(ctx context.Context) error {
	if !a.o.Archive.On() {
		<-ctx.Done()
		return nil
	}
	wait := archiveAgain
	for ctx.Err() == nil {
		err := a.follow(ctx)
		if ctx.Err() != nil {
			break
		}
		if err == nil {
			wait = archiveAgain
		}
		a.note(err)
		t := time.NewTimer(min(wait, a.o.Archive.Interval))
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
		if err != nil {
			wait = min(2*wait, archiveSlow)
		}
	}
	return nil
}

// note keeps the outcome for status.
func (a *Archiver) note(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err != nil && a.mu.failed == nil:
		a.mu.since = time.Now()
		a.o.Logger.Warn("log archiving failed", "error", err)
	case err == nil && a.mu.failed != nil:
		a.o.Logger.Info("log archiving resumed", "at", a.mu.at)
	}
	a.mu.failed = err
	switch {
	case err != nil:
		a.o.Alarms.Raise(AlarmArchive, fmt.Sprintf("log archiving has been failing since %s: %v", a.mu.since.UTC().Format(time.RFC3339), err))
	case a.mu.gap != 0:
		a.o.Alarms.Raise(AlarmArchive, fmt.Sprintf("the archive is missing records up to LSN %d, so later points in time cannot be restored; run replctl backup create", a.mu.gap))
	default:
		a.o.Alarms.Clear(AlarmArchive)
	}
}

// follow archives from where the archive ends until nothing is left to do for this node, or an error.
func (a *Archiver) follow(ctx context.Context) error {
	if !a.mine() || a.o.Store.Blank() {
		a.mu.Lock()
		a.mu.gap = 0 // whoever archives now finds it in the archive
		a.mu.Unlock()
		return nil
	}
	ar, err := a.opened(ctx)
	if err != nil {
		return err
	}
	at, err := a.locate(ctx, ar)
	if err != nil {
		return err
	}
	r, err := a.o.Store.Log.NewReader(at.LSN)
	if err != nil {
		return err
	}
	defer r.Close()
	var next *wal.Frame // read, and not committed yet
	for ctx.Err() == nil && a.mine() {
		frames, err := a.gather(ctx, r, &next)
		if errors.Is(err, wal.ErrDiverged) || errors.Is(err, wal.ErrTrimmed) {
			return nil // look again where we are
		}
		if err != nil || len(frames) == 0 {
			return err
		}
		if err := a.send(ctx, ar, frames); err != nil {
			return err
		}
		a.note(nil)
	}
	return nil
}

func (a *Archiver) send(ctx context.Context, ar *archive.Archive, frames []*wal.Frame) error {
	ctx, cancel := context.WithTimeout(ctx, archiveTry)
	defer cancel()
	if err := a.claim(ctx, ar); err != nil {
		return err
	}
	c, err := ar.PutFrames(ctx, frames)
	if err != nil {
		return err
	}
	a.moved(c.End)
	return nil
}

func (a *Archiver) moved(to wal.Position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.at, a.mu.known = to, true
}

// gather collects committed frames: a full piece, or what there is once its oldest frame is old enough. None when this node is not to archive any more.
func (a *Archiver) gather(ctx context.Context, r *wal.Reader, next **wal.Frame) ([]*wal.Frame, error) {
	var frames []*wal.Frame
	size := int64(0)
	var began time.Time // of collecting: the clock that the frames tell may have gone back since
	t := time.NewTicker(max(a.o.Archive.Interval/10, 10*time.Millisecond))
	defer t.Stop()
	for size < archive.ChunkBytes {
		if *next == nil {
			f, err := r.TryNext()
			if err != nil {
				return nil, err
			}
			*next = f
		}
		if f := *next; f != nil && f.Last() <= a.o.Committed.LSN() {
			if len(frames) == 0 {
				began = time.Now()
			}
			frames, size, *next = append(frames, f), size+f.Size(), nil
			continue
		}
		if len(frames) > 0 && max(time.Since(frames[0].Time), time.Since(began)) >= a.o.Archive.Interval {
			break
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !a.mine() {
			return nil, nil
		}
		a.lookForBackup(ctx)
	}
	if err := r.Err(); err != nil { // what was collected may have been cut since
		return nil, err
	}
	return frames, nil
}

// locate finds where to go on: at the newest archived position that is in this node's log and from which the archive reaches back to a backup, or to the first record. What is missing
// before it is archived again, if this log still has it. If it does not there is a gap, which is said.
func (a *Archiver) locate(ctx context.Context, ar *archive.Archive) (wal.Position, error) {
	ctx, cancel := context.WithTimeout(ctx, archiveTry)
	defer cancel()
	chunks, all, err := a.inspect(ctx, ar)
	if err != nil {
		return wal.Position{}, err
	}
	a.saw(all...)
	start, backup := a.o.Store.Log.Start(), a.newestBackup(all).LSN
	at, gap := start, start.LSN // if nothing that is archived is in this log
	for limit := a.o.Store.Log.End().LSN; ; {
		archived := a.archived(chunks, limit)
		if archived == (wal.Position{}) {
			break
		}
		behind := archive.Behind(chunks, archived)
		if behind <= backup {
			at, gap = archived, 0
			break
		}
		if at == start {
			at, gap = archived, behind
		}
		limit = behind - 1
	}
	if start == (wal.Position{}) && gap != 0 { // this log has it all
		at, gap = start, 0
	}
	if gap <= backup {
		gap = 0
	}
	a.Missed(gap)
	a.moved(at)
	return at, nil
}

// Missed notes that the archive lacks the records up to lsn, 0 for none, until a backup closes the gap.
func (a *Archiver) Missed(lsn wal.LSN) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.gap = lsn
}

// newestBackup is where the newest backup is that may be of this log's history.
func (a *Archiver) newestBackup(all []archive.Backup) (at wal.Position) {
	for _, b := range all {
		if p := b.Position; p.LSN > at.LSN && (p.LSN < a.o.Store.Log.Start().LSN || a.o.Store.Ours(p)) {
			at = p
		}
	}
	return at
}

// archived is the newest archived position that is in this log, up to limit; zero if there is none.
func (a *Archiver) archived(chunks []archive.Chunk, limit wal.LSN) (at wal.Position) {
	start := a.o.Store.Log.Start().LSN
	for _, c := range slices.Backward(chunks) {
		if c.End.LSN > at.LSN && c.End.LSN >= start && c.End.LSN <= limit && a.o.Store.Ours(c.End) {
			at = c.End
		}
	}
	return at
}

// chunks lists the archived log. It is refused if it is of another history, such as that of a cluster that was made anew under its old name, whose backups a restore might prefer: one that begins
// in the same epoch with another record, or has records of this active's epoch, or of a later one, that it does not know.
func (a *Archiver) chunks(ctx context.Context, ar *archive.Archive, backups []archive.Backup) ([]archive.Chunk, error) {
	all, err := ar.Chunks(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the archive: %w", err)
	}
	newest := newestPosition(positions(all, backups))
	first, _ := a.o.Store.Log.FrameAt(1) // nil when it was trimmed, or is not written yet
	foreign := false
	for _, c := range all {
		if c.First == 1 && first != nil && !a.o.Store.Ours(c.End) && !foreign {
			err := ar.ReadChunk(ctx, c, func(f *wal.Frame) error {
				foreign = f.Epoch == first.Epoch && f.Hash != first.Hash
				return archive.ErrStop
			})
			if !errors.Is(err, archive.ErrStop) {
				return nil, fmt.Errorf("read the archive: %w", err)
			}
		}
	}
	epoch := a.o.Fence.Epoch()
	if foreign || a.o.Host.Active() && (newest.Epoch > epoch || newest.Epoch == epoch && newest.LSN >= a.o.Store.Log.Start().LSN && !a.o.Store.Ours(newest)) {
		return nil, fmt.Errorf("the archive holds another history of a cluster named %s, up to %s, while this cluster is in epoch %d; set a different archive.url, or move the old archive away", a.o.Cluster, newest, epoch)
	}
	return all, nil
}

// Needs is the first LSN that the archive wants from the log. Until the archive has said it, that is all there is.
func (a *Archiver) Needs() (wal.LSN, bool) {
	if !a.o.Archive.On() || !a.mine() {
		return 0, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.mu.known {
		return a.o.Store.Log.Start().LSN + 1, true
	}
	return a.mu.at.LSN + 1, true
}

// Status is what a person sees of the archive.
func (a *Archiver) Status() *admin.ArchiveStatus {
	if !a.o.Archive.On() {
		return nil
	}
	a.mu.Lock()
	s := &admin.ArchiveStatus{URL: secret.URL(a.o.Archive.URL), Archived: a.mu.at, Archives: a.mine(), Gap: a.mu.gap, Backup: a.mu.last}
	if a.mu.failed != nil {
		s.Error, s.Since = a.mu.failed.Error(), a.mu.since
	}
	known := a.mu.known
	a.mu.Unlock()
	if committed := a.o.Committed.LSN(); s.Archives && known && committed > s.Archived.LSN {
		s.LagRecords = uint64(committed - s.Archived.LSN)
		s.LagSeconds = a.o.Store.Age(s.Archived.LSN + 1)
	}
	return s
}

// How often the node that archives looks for backups that others have made: while it knows of a gap that one would close, and otherwise.
const (
	gapLook    = 5 * time.Second
	backupLook = time.Hour
)

// lookForBackup learns of backups of any node, and forgets a gap that one has closed: they are best made by standbys.
func (a *Archiver) lookForBackup(ctx context.Context) {
	a.mu.Lock()
	ar, ago := a.mu.open, time.Since(a.mu.looked)
	due := ago >= backupLook || a.mu.gap != 0 && ago >= min(gapLook, a.o.Archive.Interval)
	a.mu.Unlock()
	if ar == nil || !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTry)
	defer cancel()
	all, err := ar.Backups(ctx)
	if err != nil {
		a.o.Logger.Info("failed to list backups", "error", err)
	}
	a.saw(all...)
	a.backedUp(a.newestBackup(all))
}

// saw notes a look at backups, and the newest of them for status.
func (a *Archiver) saw(all ...archive.Backup) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.looked = time.Now()
	for _, b := range all {
		if b.Created.After(a.mu.last.Created) {
			a.mu.last = admin.LastBackup{Node: b.Node, LSN: b.Position.LSN, Created: b.Created}
		}
	}
}

// backedUp forgets a gap that a backup has closed.
func (a *Archiver) backedUp(at wal.Position) {
	a.mu.Lock()
	closed := a.mu.gap != 0 && at.LSN >= a.mu.gap
	if closed {
		a.mu.gap = 0
	}
	failed := a.mu.failed
	a.mu.Unlock()
	if closed {
		a.note(failed)
	}
}
