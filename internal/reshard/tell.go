package reshard

import (
	"context"
	"slices"

	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// telling returns the exchange that calls tell.
func (ps *peers) telling(m protocol.CoordinatorMark) exchange {
	return func(ctx context.Context, to peer) (protocol.Reply, error) { return ps.tell(ctx, m, to) }
}

// tell brings a group in line with the committed mark m. The message of the phase goes first,
// because clients may be waiting for it.
func (ps *peers) tell(ctx context.Context, m protocol.CoordinatorMark, to peer) (protocol.Reply, error) {
	req, ok := messageFor(m, to)
	if !ok {
		return protocol.Reply{}, errPhase(m)
	}
	reply, err := ps.send(ctx, to, req)
	switch {
	case reply.State == nil:
	case m.Phase == protocol.Copying && to.target:
		// It has no mark, or needs the rate and the addresses.
		return ps.send(ctx, to, beginMessage(m))
	case m.Phase == protocol.Copying:
		return ps.keepAttached(ctx, m, to, reply.State)
	case m.Phase == protocol.Open && to.target && err != nil: // it may have lost its mark
		if reply, err := ps.send(ctx, to, beginMessage(m)); err != nil {
			return reply, err
		}
		return ps.send(ctx, to, req)
	}
	return reply, err
}

func beginMessage(m protocol.CoordinatorMark) protocol.Request {
	return protocol.Request{Kind: protocol.KindBegin, ID: m.ID, Plan: &m.Plan}
}

// keepAttached continues tell for a source that has answered a resume with its state.
func (ps *peers) keepAttached(ctx context.Context, m protocol.CoordinatorMark, source peer, g *protocol.GroupState,
) (protocol.Reply, error) {
	switch {
	case g.Source == nil || g.Source.ID != m.ID:
		if reply, err := ps.attach(ctx, m, source, g.Source); err != nil {
			return reply, err
		}
	case g.Source.Doubt:
		return ps.endDoubt(ctx, m.ID, source, g.Origin)
	}
	return ps.send(ctx, source, protocol.Request{Kind: protocol.KindAttached, ID: m.ID, To: m.Plan.Destination(source.name)})
}

// attach leaves the old cluster untouched unless all targets have begun. has is the source's mark.
func (ps *peers) attach(ctx context.Context, m protocol.CoordinatorMark, source peer, has *protocol.SourceMark,
) (protocol.Reply, error) {
	for _, target := range ps.targets {
		if _, err := ps.send(ctx, target, beginMessage(m)); err != nil {
			return protocol.Reply{}, &peerError{"wait for " + ps.describe(target), err}
		}
	}
	// It has missed or lost the abort of an earlier reshard into this cluster, of which no target
	// can be open now.
	if has != nil && isLiveSource(*has) && slices.Contains(ps.marks.Load().target.Ended, has.ID) {
		if reply, err := ps.send(ctx, source, protocol.Request{Kind: protocol.KindEnd, ID: has.ID}); err != nil {
			return reply, err
		}
	}
	return ps.send(ctx, source, protocol.Request{Kind: protocol.KindAttach, ID: m.ID, To: m.Plan.Destination(source.name)})
}

// endDoubt tells a source that any seal which it lost before it got its origin is void. Only a
// record that is committed after that origin was seen proves it, so one is written in any case.
func (ps *peers) endDoubt(ctx context.Context, id string, source peer, origin protocol.Origin) (protocol.Reply, error) {
	m, err := ps.update("coordinator/confirm", func(m *marks, t *kv.Txn) error {
		if m.coordinator.ID != id || m.coordinator.Phase != protocol.Copying {
			return protocol.Errorf(protocol.CodePending, "the reshard is %s", m.coordinator.Phase)
		}
		return storeSetting(t, protocol.CoordinatorSetting, m.coordinator)
	})
	if err != nil {
		return protocol.Reply{}, err
	}
	return ps.send(ctx, source, protocol.Request{Kind: protocol.KindResume, ID: id, Attempt: m.coordinator.Attempt, Origin: origin})
}
