package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"repld/failover"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// ReplaceState quarantines this standby's state and fetches the active's over the log stream. A
// mismatched state is always replaced as a whole, because whatever corrupted one row may have
// corrupted others.
func (g *Group) ReplaceState(_ context.Context, reason, askedBy string) error {
	refuse := func(format string, args ...any) error {
		return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("the state of %s was not replaced: ", g.o.Name) + fmt.Sprintf(format, args...)}
	}
	why := fmt.Errorf("%w: %s", errStateReplaced, reason)
	if g.State.MissingReason() != "" {
		return refuse("the node has no state and is already waiting for a new one")
	}
	if err := g.Store.CheckReplaceable(); err != nil {
		return refuse("%v", err)
	}
	// Mark the state as missing before checking the role. A promotion changes the role before
	// checking the state, so at least one of the two notices the other.
	g.State.SetMissing(why.Error())
	if g.Runner.Role() != failover.RoleStandby || g.Active() {
		g.State.SetMissing("")
		return refuse("the node is %s, and only a standby's state can be replaced", g.Runner.Role())
	}
	if err := g.Store.QuarantineState(why); errors.Is(err, store.ErrBusy) {
		return refuse("it is still being read after %s: try again", g.o.Limits.CommitTimeout)
	} else if errors.Is(err, store.ErrHeld) {
		g.State.SetMissing("")
		return refuse("%v", err)
	} else if err != nil {
		return err
	}
	g.events.Record(events.Repair, "state quarantined; it will be replaced from the active", slog.String("reason", reason), slog.String("asked_by", askedBy))
	g.logger.Warn("state quarantined; it will be replaced from the active", "reason", reason, "asked_by", askedBy)
	g.Alarms.Raise(store.AlarmState, fmt.Sprintf("the state is being replaced by the active's (%s)", reason))
	g.Follower.restart()
	return nil
}

// errStateReplaced is the reason reported while a node waits for its new state.
var errStateReplaced = errors.New("the state was quarantined")
