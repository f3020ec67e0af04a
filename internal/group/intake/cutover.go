package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/psync"
)

// fenced is a setting that is there from before the source is made to refuse writes for good until clients may write here: whoever finds it gives the source back first.
const fenced = "import-fenced"

const (
	pauseTime = 10 * time.Second // after which the source goes on by itself
	drainTime = 5 * time.Second
)

// CutOver hands the clients' writes over from the source to this cluster.
//
//	source pauses writes ▸ all of it is committed here ▸ same numbers of keys ▸ fenced ▸ source is a replica of nobody ▸ mark gone: clients write here ▸ source sends its clients away
//
// What fails before the mark is gone is taken back, now or by whoever is the active next. So never do both take writes. With wayBack, the address at which the source reaches this cluster,
// the source is its replica afterwards.
func (i *Intake) CutOver(ctx context.Context, wayBack string, say func(string)) error {
	if !i.cutting.TryLock() {
		return ErrBusy
	}
	defer i.cutting.Unlock()
	m, ok := i.mark()
	switch {
	case !ok || m.Source == nil:
		return ErrNothing
	case m.ID == "" || !i.state.linked.Load():
		return errors.New("the source is not followed closely yet: see replctl import --status")
	}
	return psync.Once(ctx, *m.Source, func(c *psync.Conn) error {
		to := cmp.Or(wayBack, m.Source.Announce)
		if err := mayFollow(c, to); err != nil {
			return err
		}
		err := i.cutOver(ctx, c, m, say)
		if err == nil && to != "" {
			if err := lead(ctx, c, to); err != nil {
				say(fmt.Sprintf("%s does not follow this cluster yet: %v", m.Source, err))
			} else {
				say(fmt.Sprintf("%s follows this cluster. The way back: replctl import %[1]s --hand-back", m.Source))
			}
		}
		return err
	})
}

func (i *Intake) cutOver(ctx context.Context, c *psync.Conn, m mark, say func(string)) (err error) {
	paused := func() (time.Time, error) {
		began := time.Now()
		_, err := c.Ask("CLIENT", "PAUSE", fmt.Sprint(pauseTime.Milliseconds()), "WRITE")
		return began, err
	}
	first, err := paused()
	if err != nil {
		return fmt.Errorf("pause writes on %s (Redis can from 6.2 on): %w", m.Source, err)
	}
	release := func() { _, _ = c.Ask("CLIENT", "UNPAUSE") } // else it ends by itself
	if err := i.drained(ctx, c, m.ID); err != nil {
		release()
		return err
	}
	say(fmt.Sprintf("writes on %s are paused, and all of them are here", m.Source))
	if err := i.compare(c); err != nil {
		release()
		return fmt.Errorf("%w. Nothing was changed. Begin anew: replctl import --abort, then import again", err)
	}
	i.hold(true) // the fence breaks the link
	defer i.hold(false)
	if err := i.record(ctx, func(t *kv.Txn) error { return t.KeepSetting(fenced, "1") }); err != nil {
		release()
		return err
	}
	second, err := paused()
	if err == nil && time.Since(first) > pauseTime*9/10 {
		err = errors.New("it took too long, so a write may have come between")
	}
	if err == nil {
		_, err = c.Ask("REPLICAOF", "127.0.0.1", "0")
	}
	if err == nil {
		err = readOnly(c)
	}
	if err == nil && time.Since(second) > pauseTime*9/10 {
		err = errors.New("it took too long, so a write may have come between")
	}
	if err != nil {
		return fmt.Errorf("%s was not made to refuse writes: %w. It goes on as before, and is followed", m.Source, errors.Join(err, i.unfence(ctx, m)))
	}
	say(fmt.Sprintf("%s refuses writes from now on", m.Source))
	err = i.record(ctx, func(t *kv.Txn) error { return errors.Join(t.DropSetting(setting), t.DropSetting(fenced)) })
	if errors.Is(err, backend.ErrUnknown) || ctx.Err() != nil {
		return fmt.Errorf("it is not known yet whether clients may write here: replctl import --status says so soon. %w", err)
	}
	if err != nil {
		return errors.Join(err, i.unfence(ctx, m))
	}
	i.shut(false, m)
	i.o.Alarm("")
	release()
	if _, err := c.Ask("CLIENT", "KILL", "TYPE", "normal"); err != nil {
		say(fmt.Sprintf("clients of %s are still connected there: %v", m.Source, err))
	}
	return nil
}

// readOnly says why a replica takes writes of clients all the same.
func readOnly(c *psync.Conn) error {
	r, err := c.Info("replication")
	if err == nil && r["slave_read_only"] != "1" {
		err = errors.New("it takes writes as a replica, too (CONFIG SET replica-read-only yes)")
	}
	return err
}

// drained waits until everything that the source has done is committed here.
func (i *Intake) drained(ctx context.Context, c *psync.Conn, id string) error {
	if r, err := c.Info("replication"); err != nil || r["role"] != "master" {
		return cmp.Or(err, errors.New("the source is a replica, and its master would go on taking writes: nothing was changed. Make it the master first"))
	}
	end, err := c.Offset(id)
	if err != nil {
		return err
	}
	look := time.NewTicker(time.Millisecond)
	defer look.Stop()
	late := time.NewTimer(drainTime)
	defer late.Stop()
	for i.state.committed.Load() < end {
		select {
		case <-look.C:
		case <-late.C:
			return fmt.Errorf("this cluster is %d bytes behind after %v: nothing was changed; try again when it follows closely", end-i.state.committed.Load(), drainTime)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (i *Intake) compare(c *psync.Conn) error {
	there, err := c.Keys()
	if err != nil {
		return err
	}
	here, err := i.o.Keys()
	if err != nil {
		return err
	}
	if text := differs(there, here); text != "" {
		return fmt.Errorf("the copies differ: %s", text)
	}
	return nil
}

// hold ends the link to the source, and keeps others from beginning until it is over.
func (i *Intake) hold(yes bool) {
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

// unfence lets the source take writes again, if it was kept from that.
func (i *Intake) unfence(ctx context.Context, m mark) error {
	was := false
	if err := i.record(ctx, func(t *kv.Txn) (err error) { _, was, err = t.Setting(fenced); return err }); err != nil || !was {
		return err
	}
	if err := psync.Once(ctx, *m.Source, func(c *psync.Conn) error {
		_, err := c.Ask("REPLICAOF", "NO", "ONE")
		if err == nil {
			_, err = c.Ask("CLIENT", "UNPAUSE")
		}
		return err
	}); err != nil {
		return fmt.Errorf("%s refuses writes since a cut-over that was broken off: %w", m.Source, err)
	}
	return i.record(ctx, func(t *kv.Txn) error { return t.DropSetting(fenced) })
}

// Abort ends following, and removes what came from the source, which is as before. After HandBack it lets clients write here again, and removes nothing.
func (i *Intake) Abort(ctx context.Context) (handedBack bool, err error) {
	if !i.cutting.TryLock() {
		return false, ErrBusy
	}
	defer i.cutting.Unlock()
	m, ok := i.mark()
	if ok && m.Back != nil {
		defer i.wake() // should the outcome be unknown
		return true, i.undo(ctx, m)
	}
	if !ok || m.Source == nil {
		return false, ErrNothing
	}
	i.hold(true)
	defer i.hold(false)
	if !i.lockBusy(ctx) {
		return false, context.Cause(ctx)
	}
	defer i.busy.Unlock()
	if err := i.unfence(ctx, m); err != nil {
		return false, err
	}
	err = i.undo(ctx, m)
	if err == nil {
		i.o.Alarm("")
	}
	return false, err
}

// lockSoon takes busy unless an import has it: Run has it now and then, for as long as a commit takes.
func (i *Intake) lockSoon(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	return i.lockBusy(ctx)
}

func (i *Intake) lockBusy(ctx context.Context) bool {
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
