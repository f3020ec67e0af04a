package group

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/durable"
	"repld/internal/operate/admin"
)

// hold keeps a standby's state where it is, at a person's word: the log goes on being received, fsynced and acked, but nothing more is applied. It is a file, so
// that it outlives a restart: whoever decides what to do about a mistake must not lose the last good state to a crash in between.
type hold struct {
	write sync.Mutex                 // held while the file changes; whoever asks, heartbeats do, waits for no disk
	since atomic.Pointer[admin.Hold] // nil while not held
}

// Names of the file and of the alarm.
const (
	holdFile  = "hold"
	alarmHeld = "held"
)

// openHold reads the file that an earlier process left. A file that cannot be read holds as well: it was written for a reason.
func (g *Group) openHold() error {
	b, err := durable.ReadFile(g.o.FS, g.Path(holdFile), 64<<10)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	h := admin.Hold{}
	if err := json.Unmarshal(b, &h); err != nil {
		h.Reason = "by a file that cannot be read"
	}
	g.holdApplier(h)
	return nil
}

// holdApplier stops the applier in memory and says so.
func (g *Group) holdApplier(h admin.Hold) {
	g.hold.since.Store(&h)
	g.applier.Hold(true)
	g.Alarms.Raise(alarmHeld, fmt.Sprintf("%s is held since %s (%s): it applies nothing, and its log grows until it is released or promoted", g.o.Name, h.Since.UTC().Format(time.RFC3339), h.Reason))
}

// HeldSince says since when and why nothing is applied, nil if that is not so.
func (g *Group) HeldSince() *admin.Hold {
	return g.hold.since.Load()
}

// Hold implements admin.Handler. When it returns, nothing more is applied, and that is durable.
func (a API) Hold(ctx context.Context, req admin.HoldRequest, emit func(admin.Event)) (admin.HoldResult, error) {
	if other := a.elsewhere(&req.Node); other != "" {
		end, err := a.forward(ctx, other, admin.PathHold, req, emit)
		return admin.Value(end.Hold), err
	}
	var err error
	if req.Release {
		err = a.Release()
	} else {
		err = a.HoldNow(req.Reason)
	}
	if err != nil {
		return admin.HoldResult{}, err
	}
	r := admin.HoldResult{Node: a.o.Name, Hold: a.HeldSince(), Applied: a.State.Applied(), Durable: a.Group.Log.Durable()}
	if next := r.Applied.LSN + 1; next <= r.Durable.LSN {
		if t, err := a.Group.Log.TimeOf(next); err == nil {
			r.Next = t
		}
	}
	return r, nil
}

// HoldNow stops the applier first, then makes that durable. Called again it changes nothing.
func (g *Group) HoldNow(reason string) error {
	if g.Active() {
		return &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("node %s is the active: its state holds every write that it answered", g.o.Name)}
	}
	g.hold.write.Lock()
	defer g.hold.write.Unlock()
	if g.HeldSince() != nil {
		return nil
	}
	if reason == "" {
		reason = "by hand"
	}
	h := admin.Hold{Since: time.Now().UTC(), Reason: reason}
	g.holdApplier(h)
	b, err := json.Marshal(h)
	if err == nil {
		err = durable.ReplaceFile(g.o.FS, g.Path(holdFile), b)
	}
	if err != nil {
		return fmt.Errorf("the node is held, but would not be after a restart: %w", err)
	}
	g.logger.Warn("held: nothing more is applied", "applied", g.State.Applied(), "reason", reason)
	return nil
}

// Release forgets the hold on disk, then lets the applier go on.
func (g *Group) Release() error {
	g.hold.write.Lock()
	defer g.hold.write.Unlock()
	err := g.o.FS.Remove(g.Path(holdFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("release: %w", err)
	}
	if err := durable.SyncDir(g.o.FS, g.dir); err != nil {
		return err
	}
	if g.HeldSince() == nil {
		return nil
	}
	g.hold.since.Store(nil)
	g.Alarms.Clear(alarmHeld)
	g.applier.Hold(false)
	g.logger.Warn("released: the state goes on following the log", "applied", g.State.Applied())
	return nil
}
