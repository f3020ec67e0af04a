package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncclient"
)

// fencedSetting is a setting that exists from before a cut-over pauses the source until clients may
// write here. An active that finds it rolls the cut-over back.
const fencedSetting = "import-fenced"

const (
	pauseTime = 10 * time.Second // the source resumes automatically after this time
	drainTime = 5 * time.Second

	// pingBytes is the size of a PING in the replication stream. Every write is longer.
	pingBytes = int64(len("*1\r\n$4\r\nPING\r\n"))
)

var errNotCaughtUp = errors.New("the import has not caught up with the source yet; see replctl import --status")

// CutOver moves client writes from the source to this cluster. The steps are:
//
//  1. Take the control connection and commit fencedSetting.
//  2. Pause writes on the source and wait until all of them are committed here.
//  3. Compare the key counts.
//  4. Make the source a replica without a master, and check that its offset is unchanged.
//  5. Remove the mark, which lets clients write here.
//  6. Disconnect the source's clients, and have it keep its role after a restart.
//
// A failure before the mark is removed is rolled back, by this active or the next, so the two sides
// never both accept writes. If reverseAddr is set, the source then replicates from this cluster at
// that address.
func (i *Importer) CutOver(ctx context.Context, reverseAddr string, report func(string)) error {
	if !i.cutOverMu.TryLock() {
		return ErrBusy
	}
	defer i.cutOverMu.Unlock()
	tm, ctx, leave := i.enterTerm(ctx)
	defer leave()
	m, ok := i.committedMark()
	switch {
	case !ok || m.Source == nil:
		return ErrNoImport
	case m.Sharded != nil:
		return errNeedsAllGroups
	case m.ID == "" || !i.state.linked.Load():
		return errNotCaughtUp
	}
	return psyncclient.WithConn(ctx, *m.Source, func(c *psyncclient.Conn) error {
		to := cmp.Or(reverseAddr, m.Source.Announce)
		if err := tm.checkCanReplicate(c, to); err != nil {
			return err
		}
		err := tm.cutOver(ctx, c, m, report)
		if err == nil && to != "" {
			if err := makeReplica(ctx, c, to); err != nil {
				report(fmt.Sprintf("%s does not replicate from this cluster yet: %v", m.Source, err))
			} else {
				report(fmt.Sprintf("%s now replicates from this cluster. To switch back, run %s",
					m.Source, handBackCommand(*m.Source)))
			}
		}
		if err == nil {
			persistRole(c, *m.Source, report)
		}
		return err
	})
}

// persistRole has Redis write its role to its configuration file. After a restart, it would
// otherwise accept writes beside this cluster, or replace its own with this cluster's data.
func persistRole(c *psyncclient.Conn, s psyncclient.Source, report func(string)) {
	if _, err := c.Do("CONFIG", "REWRITE"); err != nil {
		report(fmt.Sprintf("warning: a restart gives %s its former role, because CONFIG REWRITE has failed (%v): "+
			"change its configuration, or stop it for good once it is not needed", s, err))
	}
}

func (tm *activeTerm) cutOver(ctx context.Context, conn *psyncclient.Conn, m migrationMark, report func(string)) error {
	if r, err := conn.Info("replication"); err != nil || r["role"] != "master" {
		return cmp.Or(err, errors.New("the source is a replica, and its master would keep accepting writes; nothing was changed. Make the source a master first"))
	}
	c, err := tm.takeControl(ctx, conn)
	if err != nil {
		return err
	}
	end, err := tm.pauseAndDrain(ctx, c, m)
	if err != nil {
		return tm.failCutOver(ctx, c, m, err)
	}
	report(fmt.Sprintf("writes on %s are paused, and this cluster has caught up", m.Source))
	tm.suspendLink(true) // demoting the source breaks the link
	defer tm.suspendLink(false)
	if !tm.lockWithTimeout(ctx) {
		return tm.failCutOver(ctx, c, m, ErrBusy)
	}
	defer tm.busy.Unlock()
	if err := c.demote(m.ID, end); err != nil {
		return tm.failCutOver(ctx, c, m, fmt.Errorf("failed to make %s read-only: %w", m.Source, err))
	}
	report(fmt.Sprintf("%s refuses writes from now on", m.Source))
	err = tm.commitRecord(ctx, m.requireCurrent(c.requireCurrent(func(t *kv.Txn) error {
		if partial, err := HasPartialImport(t); err != nil || partial {
			return cmp.Or(err, errors.New("a full resynchronization has begun: repeat the cut-over after it"))
		}
		return dropMark(t)
	})))
	if errors.Is(err, backend.ErrUnknown) || err != nil && ctx.Err() != nil {
		return fmt.Errorf("the outcome of the cut-over is not known yet; check replctl import --status shortly: %w", err)
	}
	if err != nil {
		return tm.failCutOver(ctx, c, m, err)
	}
	tm.restrictClients(false, m)
	tm.o.Alarm("")
	c.unpauseClients()
	if _, err := c.Do("CLIENT", "KILL", "TYPE", "normal"); err != nil {
		report(fmt.Sprintf("clients of %s are still connected there: %v", m.Source, err))
	}
	return nil
}

// pauseAndDrain pauses writes on the source, and returns its offset once that is committed here.
func (tm *activeTerm) pauseAndDrain(ctx context.Context, c controlConn, m migrationMark) (end int64, err error) {
	fence := func(t *kv.Txn) error { return t.StoreSetting(fencedSetting, "1") }
	if err := tm.commitRecord(ctx, m.requireCurrent(c.requireCurrent(fence))); err != nil {
		return 0, err
	}
	if err := c.pauseClients(); err != nil {
		return 0, fmt.Errorf("pause writes on %s (needs Redis 6.2 or later): %w", m.Source, err)
	}
	if end, err = c.SourceOffset(m.ID); err != nil {
		return 0, err
	}
	if err := tm.state.awaitOffset(ctx, end); err != nil {
		return 0, err
	}
	if err := tm.compareKeyCounts(c.Conn); err != nil {
		return 0, fmt.Errorf("%w. Nothing was changed. Run replctl import --abort, then import again", err)
	}
	return end, nil
}

func (c controlConn) pauseClients() error {
	_, err := c.Do("CLIENT", "PAUSE", fmt.Sprint(pauseTime.Milliseconds()), "WRITE")
	return err
}

// On error, the pause times out.
func (c controlConn) unpauseClients() { _, _ = c.Do("CLIENT", "UNPAUSE") }

// demote makes the source a read-only replica without a master. It fails if the stream with this ID
// has a write after the offset end, because a pause can time out and any client can end it.
func (c controlConn) demote(id string, end int64) error {
	if err := c.pauseClients(); err != nil { // renews the timeout
		return err
	}
	if _, err := c.Do("REPLICAOF", "127.0.0.1", "0"); err != nil {
		return err
	}
	if err := checkReadOnly(c.Conn); err != nil {
		return err
	}
	now, err := c.SourceOffset(id)
	if err == nil && now != end && now != end+pingBytes {
		err = errors.New("its replication offset moved during the pause: repeat the cut-over")
	}
	return err
}

// failCutOver rolls back a cut-over whose last record was not written, and returns cause.
func (tm *activeTerm) failCutOver(ctx context.Context, c controlConn, m migrationMark, cause error) error {
	if err := tm.restoreSourceWrites(ctx, c, m); err != nil {
		tm.suspendLink(true) // the next link begins with unfence
		tm.suspendLink(false)
		return fmt.Errorf("%w. The active retries the rollback (%w): see replctl import --status", cause, err)
	}
	return cause
}

// restoreSourceWrites lets the source take writes again. A replica of a real master is left as it
// is.
func (tm *activeTerm) restoreSourceWrites(ctx context.Context, c controlConn, m migrationMark) error {
	r, err := c.Info("replication")
	if err == nil && r["master_port"] == "0" {
		_, err = c.Do("REPLICAOF", "NO", "ONE")
	}
	if err != nil {
		return err
	}
	c.unpauseClients()
	return tm.commitRecord(ctx, m.requireCurrent(c.requireCurrent(func(t *kv.Txn) error { return t.DropSetting(fencedSetting) })))
}

// checkReadOnly returns an error if a replica accepts client writes.
func checkReadOnly(c *psyncclient.Conn) error {
	r, err := c.Info("replication")
	if err == nil && r["slave_read_only"] != "1" {
		err = errors.New("it accepts writes even as a replica; run CONFIG SET replica-read-only yes on it")
	}
	return err
}

// awaitOffset waits until the stream of the source is committed here up to the offset end.
func (p *progress) awaitOffset(ctx context.Context, end int64) error {
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	late := time.NewTimer(drainTime)
	defer late.Stop()
	for p.committed.Load() < end {
		select {
		case <-poll.C:
		case <-late.C:
			return fmt.Errorf("this cluster is still %d bytes behind after %v: nothing was changed; try again when it has caught up", end-p.committed.Load(), drainTime)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (i *Importer) compareKeyCounts(c *psyncclient.Conn) error {
	there, err := c.KeyCounts()
	if err != nil {
		return err
	}
	here, err := i.o.Keys()
	if err != nil {
		return err
	}
	if text := keyCountDiff(there, here); text != "" {
		return fmt.Errorf("the copies differ: %s", text)
	}
	return nil
}

// suspendLink closes the link to the source and prevents new ones, or allows them again.
func (i *Importer) suspendLink(yes bool) {
	i.link.Lock()
	i.link.held = yes
	if yes && i.link.end != nil {
		i.link.end()
	}
	i.link.Unlock()
	if !yes {
		i.wake()
	}
}

// undoInterruptedCutOver rolls back an interrupted cut-over, if there is one. busy is held.
func (tm *activeTerm) undoInterruptedCutOver(ctx context.Context, m migrationMark) error {
	was := false
	read := func(t *kv.Txn) (err error) { _, was, err = t.Setting(fencedSetting); return err }
	if err := tm.commitRecord(ctx, m.requireCurrent(read)); err != nil || !was {
		return err
	}
	if err := psyncclient.WithConn(ctx, *m.Source, func(conn *psyncclient.Conn) error {
		c, err := tm.takeControl(ctx, conn)
		if err != nil {
			return err
		}
		return tm.restoreSourceWrites(ctx, c, m)
	}); err != nil {
		return fmt.Errorf("%s may refuse writes after an interrupted cut-over: %w", m.Source, err)
	}
	return nil
}

// AbortOptions are the options of Abort.
type AbortOptions struct {
	// Force proceeds even if an interrupted cut-over or hand-back cannot be rolled back at Redis,
	// or if a hand-back is complete. It also accepts an incomplete merge in a restored cluster.
	Force bool
	// ID must name the import if its source is a Redis Cluster, and be empty otherwise.
	ID string
}

// Abort stops a live import and removes the imported data. The source is left as it was. After
// HandBack, Abort makes this cluster writable again and removes nothing.
func (i *Importer) Abort(ctx context.Context, o AbortOptions, report func(string)) (handedBack bool, err error) {
	if !i.cutOverMu.TryLock() {
		return false, ErrBusy
	}
	defer i.cutOverMu.Unlock()
	tm, ctx, leave := i.enterTerm(ctx)
	defer leave()
	m, ok, err := tm.latestMark(ctx)
	if err != nil {
		return false, err
	}
	live := m.Cluster == i.o.Cluster && (m.Source != nil || m.Back != nil)
	if !ok || !live && !i.isRestoredMerge(m) || m.Sharded == nil && o.ID != "" {
		return false, ErrNoImport
	}
	if m.Sharded != nil && m.Sharded.ID != o.ID {
		return false, errNeedsAllGroups
	}
	i.suspendLink(true)
	defer i.suspendLink(false)
	if !i.lockBusy(ctx) {
		return false, context.Cause(ctx)
	}
	defer i.busy.Unlock()
	switch {
	case i.isRestoredMerge(m):
		err = errRestoredMerge
	case m.Source != nil:
		err = tm.undoInterruptedCutOver(ctx, m)
	case m.isUnconfirmedHandBack():
		err = tm.cancelHandBack(ctx, m)
	default:
		err = errors.New("the hand-back is complete: Redis takes writes that this cluster does not have")
	}
	if err != nil {
		if !o.Force {
			return false, fmt.Errorf("%w. To abort anyway: replctl import --abort --force", err)
		}
		report(fmt.Sprintf("ignored because of --force: %v", err))
	}
	if err = tm.undoImport(ctx, m); err == nil {
		i.o.Alarm("")
	}
	return m.Back != nil, err
}

// lockWithTimeout acquires busy and fails if an import holds it. It waits briefly, because Run
// occasionally holds busy for the duration of a commit.
func (i *Importer) lockWithTimeout(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	return i.lockBusy(ctx)
}

func (i *Importer) lockBusy(ctx context.Context) bool {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for !i.busy.TryLock() {
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
