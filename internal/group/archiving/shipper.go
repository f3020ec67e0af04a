package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/secret"
	"repld/internal/base/sleep"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/recovery"
	"repld/snapshot"
	"repld/wal"
)

// ShipOptions make a node without peers a log-shipping standby: its log and state come from another
// cluster's archive, and from nowhere else.
type ShipOptions struct {
	settings.Ship               // Of must differ from this node's cluster (R11)
	Store         archive.Store // instead of URL, for tests
}

// Enabled reports whether log shipping is configured.
func (o ShipOptions) Enabled() bool { return o.URL != "" || o.Store != nil }

// shipEndedMarker is a file that records that an operator has promoted this node, which has had its
// own history since.
const shipEndedMarker = datadir.ShipEnded

// AlarmShip is raised while the archive cannot be followed.
const AlarmShip = "log-shipping"

// Shipper implements log shipping. It seeds a blank node from the newest backup and then keeps
// appending the archived log. The archive holds only committed frames, so everything appended is
// committed.
//
// The node has no contact with the source cluster. It is in no sync set, has no vote, and does not
// count toward durability (R1). Its promotion therefore cannot fence the source's active (R2). Like
// a restored node, it becomes the active of a cluster with its own name, and the operator must
// accept that writes after the end of the archive may be lost.
type Shipper struct {
	o     Options
	from  ShipOptions
	ended atomic.Bool // the node has been promoted

	polling chan struct{}    // holds a token during a poll, which owns the next fields
	source  *archive.Archive // nil until it is opened
	tail    archive.Tail
	gapAt   wal.Position // the whole log has been searched for a continuation of this position

	mu struct {
		sync.Mutex
		interrupt context.CancelCauseFunc // ends the poll in progress; nil before the first
		cancel    context.CancelFunc
		done      chan struct{} // closed when Run returns; nil before it starts
		newest    wal.Position  // end of the archive at the last poll
		failed    error
		looked    time.Time
		polls     int // the number that have ended with a result
	}
}

// OpenShipper returns a Shipper that does nothing until it is run.
func OpenShipper(o Options, from ShipOptions) (*Shipper, error) {
	s := &Shipper{o: o, from: from, polling: make(chan struct{}, 1)}
	ended, err := durable.Exists(o.FS, o.Store.Path(shipEndedMarker))
	s.ended.Store(ended)
	return s, err
}

// Shipping reports whether this node is a log-shipping standby that has not been promoted.
func (s *Shipper) Shipping() bool {
	return s != nil && !s.ended.Load()
}

// Source returns the name of the source cluster and the URL of its archive.
func (s *Shipper) Source() (cluster, url string) { return s.from.Of, s.from.URL }

// Run follows the archive until ctx ends or the node is promoted.
func (s *Shipper) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	s.mu.Lock()
	s.mu.cancel, s.mu.done = cancel, done
	s.mu.Unlock()
	s.followArchive(ctx)
	cancel()
	close(done)
}

func (s *Shipper) followArchive(ctx context.Context) {
	s.o.Committed.AdvanceFromActive(s.o.Store.Log.End().LSN) // all of it came from the archive
	t := time.NewTicker(s.from.Every)
	defer t.Stop()
	overdue := startOverdueTimer(s.from.Every+overdueMargin, func(limit time.Duration) {
		s.recordResult(fmt.Errorf("nothing has been received for %s: the store hangs or is too slow", limit))
	})
	defer overdue.stop()
	for {
		polling, interrupt := context.WithCancelCause(ctx)
		s.mu.Lock()
		s.mu.interrupt = interrupt
		s.mu.Unlock()
		err := s.poll(polling, overdue)
		interrupt(nil)
		overdue.reset()
		if ctx.Err() != nil {
			return
		}
		if !errors.Is(context.Cause(polling), errPromotionReads) {
			s.recordResult(err)
			s.mu.Lock()
			s.mu.polls++
			s.mu.Unlock()
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Shipper) recordResult(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.failed = err; err == nil {
		s.mu.looked = time.Now()
		s.o.Alarms.Clear(AlarmShip)
		return
	}
	s.o.Logger.Warn("log shipping failed", "error", err)
	text := fmt.Sprintf("log shipping from the archive of %s is failing: %v", s.from.Of, err)
	if errors.Is(err, archive.ErrGap) {
		text += " (empty the data directory to have this node seeded from the newest backup)"
	}
	if errors.Is(err, archive.ErrForeign) {
		text += " (correct ship.url; or, to follow this archive, move the data directory away and restart)"
	}
	s.o.Alarms.Raise(AlarmShip, text)
}

// AwaitPoll returns nil once the log has all that was in the archive at the call, or the error
// that prevents that.
func (s *Shipper) AwaitPoll(ctx context.Context) error {
	result := func() (int, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.mu.polls, s.mu.failed
	}
	first, err := result()
	// The poll in progress may have listed the archive before the call.
	for polls := first; err == nil && polls < first+2 && s.Shipping(); polls, err = result() {
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return context.Cause(ctx)
		}
	}
	return err
}

var errDiskFull = errors.New("the disk is nearly full")

// errPromotionReads interrupts a poll.
var errPromotionReads = errors.New("a promotion is reading the archive")

// CatchUp appends the continuation of the log, regardless of the rate limit, and returns it. A
// promotion calls it, because the source may have archived its last writes after the last poll
// (R26). It returns [ErrUnreadable] if the archive fails or stalls.
func (s *Shipper) CatchUp(ctx context.Context) (Continuation, error) {
	if err := s.interruptPolls(ctx); err != nil {
		return Continuation{}, err
	}
	defer func() { <-s.polling }()
	c, batches := s.Continuation(ctx, s.o.Store.Log.End()), s.newBatches()
	err := c.Frames(ctx)(c.From, batches.Add)
	return c, cmp.Or(batches.Flush(), err) // frames read before an error are valid
}

// interruptPolls takes the polling token.
func (s *Shipper) interruptPolls(ctx context.Context) error {
	for began := time.Now(); time.Since(began) < PromotionPatience; {
		s.mu.Lock()
		if s.mu.interrupt != nil {
			s.mu.interrupt(errPromotionReads)
		}
		s.mu.Unlock()
		select {
		case s.polling <- struct{}{}:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(100 * time.Millisecond): // the next poll may have begun
		}
	}
	return fmt.Errorf("%w: %w", ErrUnreadable, errNoProgress)
}

// newBatches returns the batches that append frames to the log as committed.
func (s *Shipper) newBatches() *wal.Batches {
	return &wal.Batches{MaxBytes: recovery.BatchBytes, Take: func(b []*wal.Frame) error {
		end, err := s.o.Store.Log.AppendFrames(b)
		if err == nil {
			s.o.Committed.AdvanceFromActive(end.LSN)
		}
		return err
	}}
}

// poll appends the frames that were archived since the last poll, and resets overdue as it
// advances.
func (s *Shipper) poll(ctx context.Context, overdue *overdueTimer) (err error) {
	select {
	case s.polling <- struct{}{}:
		defer func() { <-s.polling }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if s.o.Store.DiskFull() {
		return errDiskFull
	}
	if s.source == nil {
		o := archive.Options{
			URL: s.from.URL, KeyFile: s.from.KeyFile, Cluster: s.from.Of, Group: s.o.Group, Rate: int64(s.from.Rate), Store: s.from.Store,
		}
		if s.source, err = archive.Open(ctx, o); err != nil {
			return err
		}
	}
	err = s.appendNewFrames(ctx, s.source, overdue)
	// A backup is a whole copy if no more of the log after it can be had.
	broken := errors.Is(err, archive.ErrGap) || errors.Is(err, archive.ErrDamaged)
	if (err == nil && !s.o.Store.Blank()) || (broken && s.o.Store.Log.Start().LSN > 0) {
		s.o.Store.SetLogComplete()
	}
	if err != nil {
		s.o.Host.StreamEnded(err) // it may be a disk error
		s.source = nil            // the archive may have been replaced
		return err
	}
	superseded, err := s.source.Superseded(ctx)
	if superseded {
		return errors.New("the source group has been restored, and continues in another history; empty this group's directory to follow it")
	}
	return err
}

func (s *Shipper) appendNewFrames(ctx context.Context, ar *archive.Archive, overdue *overdueTimer) error {
	if s.o.Store.Blank() {
		if err := s.seedFrom(ctx, ar, overdue); err != nil {
			return fmt.Errorf("seed from the archive: %w", err)
		}
	}
	from := s.o.Store.Log.End()
	path, err := s.pathFrom(ctx, ar, from)
	if errors.Is(err, archive.ErrGap) && s.gapAt != from {
		// The missing chunk may begin far back, if two nodes have archived.
		s.tail.Rewind()
		if path, err = s.pathFrom(ctx, ar, from); errors.Is(err, archive.ErrGap) {
			s.gapAt = from
		}
	}
	if err != nil {
		return err
	}
	if n := len(path); n > 0 {
		s.mu.Lock()
		s.mu.newest = path[n-1].End
		s.mu.Unlock()
	}
	batches := s.newBatches()
	if s.o.Headroom > 0 { // a full disk has half of that left, for the log and the state
		batches.MaxBytes = min(recovery.BatchBytes, s.o.Headroom/8)
	}
	take := batches.Take
	batches.Take = func(b []*wal.Frame) error {
		if err := s.checkDisk(ctx); err != nil {
			return err
		}
		return take(b)
	}
	err = ar.Frames(ctx, path)(from, func(f *wal.Frame) error {
		overdue.reset()
		return batches.Add(f)
	})
	return errors.Join(err, batches.Flush()) // frames read before an error are valid
}

// lowSpacePause covers two checks of the disk watcher.
const lowSpacePause = 200 * time.Millisecond

// checkDisk returns errDiskFull if no batch may be appended. With less than four reserves free, it
// pauses first, because a backlog at full speed would fill the disk before the watcher notices.
func (s *Shipper) checkDisk(ctx context.Context) error {
	reserve := 2 * s.o.Headroom
	if errors.Is(snapshot.CheckSpace(s.o.FS, s.o.Dir, 4*reserve), snapshot.ErrNoSpace) {
		if err := sleep.For(ctx, lowSpacePause); err != nil {
			return err
		}
	}
	if s.o.Store.DiskFull() {
		return errDiskFull
	}
	return nil
}

// pathFrom returns the archived log after from, which is the end of this node's log.
func (s *Shipper) pathFrom(ctx context.Context, ar *archive.Archive, from wal.Position) ([]archive.ReplayStep, error) {
	notes, err := ar.Notes(ctx)
	if err != nil {
		return nil, err
	}
	chunks, err := s.tail.List(ctx, ar, from, notes.Branches)
	if err != nil {
		return nil, err
	}
	if err := s.checkSource(ctx, ar, chunks); err != nil {
		return nil, err
	}
	return archive.ReplayPath(chunks, from, 0)
}

// seedFrom installs the newest usable backup of the newest history as this node's state. It
// verifies the hashes of every file and resumes an interrupted download. With a complete log and no
// such backup, the state stays empty.
func (s *Shipper) seedFrom(ctx context.Context, ar *archive.Archive, overdue *overdueTimer) error {
	o := archive.BaseOptions{ID: s.from.Backup, AllowEmpty: true, Warn: s.o.warnOfBackup}
	return ar.TryBackups(ctx, o, func(b archive.Base) error {
		_, err := ar.VerifiedReplayPath(ctx, b.Chunks, b.Position, 0, 0)
		if errors.Is(err, archive.ErrHistory) || err != nil && (b.IsEmpty() || len(b.Damaged) > 0) {
			return err // the newest backup is worth having even if the log after it has a gap
		}
		if b.IsEmpty() {
			return s.recordSource(b.History)
		}
		to := s.o.copyOptions(datadir.Incoming, b.Backup)
		if err := recovery.Download(ctx, to, ar, b.Backup, func(int64) { overdue.reset() }); err != nil {
			return err
		}
		if err := s.recordSource(b.History); err != nil {
			return err
		}
		return s.o.installDownload(b.Backup)
	})
}

// FillStatus adds the log shipping status to out.
func (s *Shipper) FillStatus(out *admin.NodeStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Source, out.Link, out.ShipSource = secret.RedactURL(s.from.URL), "archive", s.from.Of
	if s.mu.failed != nil {
		out.Link = "archive: not followed"
	}
	if s.mu.newest.LSN > out.Durable.LSN {
		out.Lag.Records = uint64(s.mu.newest.LSN - out.Durable.LSN)
	}
}

// StopForPromotion stops log shipping permanently, so that this node can append its own records to
// the log.
func (s *Shipper) StopForPromotion(ctx context.Context, epoch wal.Epoch) (err error) {
	defer func() {
		if err != nil {
			s.o.Alarms.Raise(AlarmShip, fmt.Sprintf("log shipping from the archive of %s has stopped because a promotion was interrupted; promote this node again, or restart it to resume log shipping (%v)", s.from.Of, err))
		} else {
			s.o.Alarms.Clear(AlarmShip)
		}
	}()
	s.mu.Lock()
	cancel, done := s.mu.cancel, s.mu.done
	s.mu.Unlock()
	if done != nil {
		cancel()
		select {
		case <-done:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	epoch = max(epoch, s.o.Store.Log.End().Epoch)
	if s.o.Fence.Epoch() < epoch { // the new cluster's epochs must be above those in the archive
		if err := s.o.Fence.Grant(epoch, s.o.Node, wal.SyncSet{Version: 1}); err != nil {
			return err
		}
	}
	if err := s.o.Fence.SetVoter(true); err != nil {
		return err
	}
	note := "promoted at " + time.Now().UTC().Format(time.RFC3339) + "\n"
	if err := durable.ReplaceFile(s.o.FS, s.o.Store.Path(shipEndedMarker), []byte(note)); err != nil {
		return err
	}
	s.ended.Store(true)
	return nil
}
