package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"repld/internal/base/slots"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
)

// In cluster mode, a command for another group's slot is redirected with MOVED. A standby also
// redirects the commands for its own group's slots while it is connected to the active. It forwards
// whatever else needs the active. Forwarding waits for an active, so a failover delays commands and
// does not fail them. CLUSTERDOWN is never sent, because some clients then repeat a whole pipeline.

const errCrossSlot = "CROSSSLOT Keys in request don't hash to the same slot"

// usesData matches the commands that need the group's data.
const usesData = commands.Read | commands.Write | commands.Sequence

// route is where the commands of a batch go in cluster mode. It changes only between steps, so
// repeated checks of one command agree.
type route struct {
	owned      *slots.Set // valid if err is nil
	err        error      // why no data may be served
	active     string     // if set, the endpoint to which the group's own slots are redirected
	staleReads bool       // the client asked for standby reads, and this standby allows them
	held       bool       // the batch waits until the group owns its slots
	heldSince  time.Time
}

// ownsSlot implements commands.Shared.OwnsSlot.
func (s *Server) ownsSlot(slot slots.Slot) bool {
	owned, err := s.opts.Cluster.Owned()
	return err == nil && owned.Contains(slot)
}

// updateRoute sets the route of the batch and reports whether the batch must wait.
func (s *Session) updateRoute() (held bool) {
	o, r := &s.srv.opts, &s.route
	*r = route{heldSince: r.heldSince}
	r.owned, r.err = o.Cluster.Owned()
	if s.mayForward() && !s.srv.active.Active() {
		st := o.Backend.Status()
		r.staleReads = s.readOnly && st.ReadsAllowed
		if s.forwardMode == forwardOrRedirect && !s.fwd.reported && st.Link == backend.LinkConnected {
			r.active = activeEndpoint(o.Cluster.Map(), &st)
		}
	}
	if errors.Is(r.err, backend.ErrSlotsPending) && s.authed && s.batchHas(usesData|commands.PubSub) {
		if r.heldSince.IsZero() {
			r.heldSince = time.Now()
		}
		r.held = time.Since(r.heldSince) < o.ForwardWait
	}
	return r.held
}

// activeEndpoint returns the endpoint of the active that a standby follows, or "" if it is offline.
func activeEndpoint(m *slots.Map, st *backend.Status) string {
	for _, shard := range m.Shards {
		master, _ := shard.Master()
		if shard.Group == st.Group && master.Online && master.Name == st.Active && st.Active != st.Node {
			return master.Endpoint()
		}
	}
	return ""
}

// waitForSlots waits until the route of a held batch should be checked again.
func (s *Session) waitForSlots(ctx context.Context) {
	s.presence.Watch()
	s.closing = !forward.AwaitRetry(ctx, nil) || s.presence.Left()
}

// batchHas reports whether a command that has not run yet has one of the flags.
func (s *Session) batchHas(f commands.Flag) bool {
	return s.findInBatch(len(s.batch), func(e *batchEntry) bool { return e.cmd != nil && e.cmd.Has(f) }) < len(s.batch)
}

// readsOnStandby reports whether this standby serves the batch from its own state.
func (s *Session) readsOnStandby() bool {
	return s.route.staleReads && s.readOnly && !s.needsSequencer && !s.fwd.links.Watching() &&
		!s.batchHas(commands.ActiveOnly|commands.Blocking) &&
		!slices.ContainsFunc(s.tx.queued, func(q queuedCommand) bool { return q.cmd.Has(commands.ActiveOnly) })
}

// routingError returns the error reply that redirects or refuses e, or "" if e may run.
func (s *Session) routingError(e *batchEntry) string {
	r, keys := &s.route, s.keySlot(e)
	switch {
	case keys.Mixed:
		return errCrossSlot
	case !keys.HasKeys && !e.cmd.Has(usesData):
		return ""
	case errors.Is(r.err, backend.ErrSlotsPending):
		return commands.SingleLine("TRYAGAIN " + r.err.Error())
	case r.err != nil:
		return commands.SingleLine("ERR " + r.err.Error())
	case keys.HasKeys && !r.owned.Contains(keys.Slot):
		return redirectToOwner(s.srv.opts.Cluster.Map(), keys.Slot)
	case r.active == "" || !e.cmd.Has(usesData) || r.staleReads && e.cmd.Has(commands.Read):
		return ""
	case keys.HasKeys:
		return moved(keys.Slot, r.active)
	case e.cmd.Name == "flushall" || e.cmd.Name == "flushdb":
		return "READONLY You can't write against a read only replica. The active is " + r.active
	}
	return ""
}

// keySlot returns the slot of the keys of e. Those of EXEC are the keys of its transaction.
func (s *Session) keySlot(e *batchEntry) (keys commands.KeySlot) {
	switch {
	case e.cmd == &s.srv.feedCmd: // each group has a change feed
	case e.cmd.Name == "exec":
		for _, q := range s.tx.queued {
			keys.Add(s.srv.shared.Table, q.cmd, q.args)
		}
	default:
		keys.Add(s.srv.shared.Table, e.cmd, e.args)
	}
	return keys
}

func redirectToOwner(m *slots.Map, slot slots.Slot) string {
	if shard := m.Owner(slot); shard != nil {
		if master, ok := shard.Master(); ok {
			return moved(slot, master.Endpoint())
		}
	}
	return fmt.Sprintf("TRYAGAIN no node of the group that owns slot %d is known; see replctl status", slot)
}

func moved(slot slots.Slot, endpoint string) string {
	return fmt.Sprintf("MOVED %d %s", slot, endpoint)
}

// redirectedToActive reports whether reply sends a command to this group's active. If this node
// executed a later write after a failover, it would overtake that command (R17). Reads after
// READONLY are exempt, because they are not ordered with writes.
func (s *Session) redirectedToActive(e *batchEntry, reply []byte) bool {
	return s.route.active != "" && e.cmd != nil && (!s.readOnly || !e.cmd.Has(commands.Read)) &&
		bytes.HasPrefix(reply, []byte("-MOVED ")) && bytes.HasSuffix(reply, []byte(" "+s.route.active+"\r\n"))
}

// clientRefusal returns a refusal as the client gets it. Cluster clients retry only after TRYAGAIN.
func (s *Session) clientRefusal(refusal *resp.Error) *resp.Error {
	if s.srv.opts.Cluster != nil && !s.relayed {
		if _, retryable := retryableCode([]byte("-" + refusal.Code)); retryable {
			return &resp.Error{Code: "TRYAGAIN", Message: refusal.Message}
		}
	}
	return refusal
}
