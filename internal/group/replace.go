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

// ReplaceState sets this standby's state aside and has the log stream bring the active's. A standby whose state differs is given a whole new one, never single rows: what made one row differ may have
// made more.
func (g *Group) ReplaceState(_ context.Context, reason, askedBy string) error {
	refuse := func(format string, args ...any) error {
		return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("the state of %s was not replaced: ", g.o.Name) + fmt.Sprintf(format, args...)}
	}
	why := fmt.Errorf("%w: %s", errStateReplaced, reason)
	if g.State.Lacking() != "" {
		return refuse("the node has no state and is already waiting for a new one")
	}
	// First the word that there is no state, then the look at the role: a promotion becomes a candidate's role first, then asks what this node has. So one of both sees the other.
	g.State.Lack(why.Error())
	if g.Runner.Role() != failover.RoleStandby || g.Active() {
		g.State.Lack("")
		return refuse("the node is %s, and only a standby's state can be replaced", g.Runner.Role())
	}
	if err := g.Store.SetAside(why); errors.Is(err, store.ErrBusy) {
		return refuse("it is still being read after %s: try again", g.o.CommitTimeout)
	} else if err != nil {
		return err
	}
	g.events.Record(events.Repair, "state quarantined; it will be replaced from the active", slog.String("reason", reason), slog.String("asked_by", askedBy))
	g.logger.Warn("state quarantined; it will be replaced from the active", "reason", reason, "asked_by", askedBy)
	g.Alarms.Raise(store.AlarmState, fmt.Sprintf("the state is being replaced by the active's (%s)", reason))
	g.Follower.restart()
	return nil
}

// errStateReplaced is why a node has no state for a while.
var errStateReplaced = errors.New("the state was quarantined")
