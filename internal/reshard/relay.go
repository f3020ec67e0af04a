package reshard

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/redis/backend"
	"repld/internal/redis/pubsub"
	"repld/internal/reshard/protocol"
)

// In Redis Cluster, a node without slots still delivers all published messages. Some libraries rely
// on that: they ignore any error of a renewed SUBSCRIBE, and never ask for the new addresses. Until
// the old cluster is retired, the coordinator therefore relays the messages to each source.
//
// A source admits subscribers only while a stream arrives. Its gate names that stream, so they are
// disconnected whenever it ends or changes (R25).

const (
	relayHeartbeat = time.Second
	relayTimeout   = 5 * time.Second
	relayGather    = 10 * time.Millisecond // lets messages accumulate between two batches
)

func (ps *peers) hasRelay() bool { return ps.plan.From.ClusterMode && ps.plan.To.ClusterMode }

// keepRelaying starts one stream after another, until ctx ends.
func (ps *peers) keepRelaying(ctx context.Context, id string, source peer) {
	if !ps.hasRelay() {
		return
	}
	defer ps.relayFailures.set(source, "")
	retry(ctx, func() error {
		err := ps.relay(ctx, id, source)
		if ctx.Err() == nil && protocol.CodeOf(err) != protocol.CodePending {
			ps.noteRelay(source, err)
		}
		return err
	})
}

// relay sends one stream, and returns why it has ended.
func (ps *peers) relay(ctx context.Context, id string, source peer) (err error) {
	batch := protocol.Relay{Stream: rand.Text()}
	_, at := ps.o.Published(ctx, pubsub.Cursor{})
	for ; sleep.For(ctx, relayGather) == nil; batch.Batch++ {
		if batch.Users, err = ps.userDigests(); err != nil {
			return err
		}
		req := protocol.Request{Kind: protocol.KindRelay, ID: id, Relay: &batch}
		if _, err := ps.old.call(ctx, source.name, req); err != nil {
			return err
		}
		ps.noteRelay(source, nil)
		waiting, cancel := context.WithTimeout(ctx, relayHeartbeat)
		published, next := ps.o.Published(waiting, at)
		cancel()
		if at.Skips(len(published), next) {
			return errors.New("the backlog has dropped messages")
		}
		at = next
		batch.Messages = nil
		for _, m := range published {
			if m.Kind == pubsub.Channel && backend.IsRelayed(m.Channel) {
				batch.Messages = append(batch.Messages, protocol.Message{Channel: m.Channel, Payload: m.Payload})
			}
		}
	}
	return ctx.Err()
}

// noteRelay records and logs a change in the state of a relay. It raises no alarm, because the old
// cluster may have been stopped for good.
func (ps *peers) noteRelay(source peer, err error) {
	failed := ps.relayFailures.get(source) != ""
	if err == nil {
		if failed {
			ps.relayFailures.set(source, "")
			ps.o.Logger.Info("relay of published messages resumed", "source", source.name)
		}
		return
	}
	if !failed {
		ps.o.Logger.Warn("relay of published messages stopped", "source", source.name, "error", err)
	}
	ps.relayFailures.set(source, fmt.Sprintf("subscribers of %s get no messages (%v): "+
		"restart them with the new addresses", ps.describe(source), err))
}

// The subscribers that follow a redirection get leaveTime to disappear from the old cluster.
const (
	leaveTime = 3 * time.Second
	leavePoll = 250 * time.Millisecond
)

// requireNoSubscribers refuses to end the relay while clients depend on it. No reply makes those
// libraries report an error, so only the operator can be told.
func (ps *peers) requireNoSubscribers(ctx context.Context, id string) error {
	if !ps.hasRelay() {
		return nil
	}
	ask := ps.sending(protocol.Request{Kind: protocol.KindState, ID: id})
	for began := time.Now(); ; {
		states, err := ps.insistOnAll(ctx, ps.sources, ask)
		if err != nil {
			return withForceAdvice(err)
		}
		var addrs []string
		for _, g := range states {
			if g.Service != nil && g.Source != nil && g.Source.Phase == protocol.Moved {
				addrs = append(addrs, g.Service.Subscribers...)
			}
		}
		if len(addrs) == 0 {
			return nil
		}
		if time.Since(began) >= leaveTime || sleep.For(ctx, leavePoll) != nil {
			return refusef("clients still subscribe at %s, such as %s. They would get no more "+
				"messages, and some libraries report no error: restart them with the new "+
				"addresses, or add --force", ps.plan.From.Name, strings.Join(addrs, ", "))
		}
	}
}

// relayedStream is the stream that a source receives. It is zero if there is none.
type relayedStream struct {
	name  string
	next  uint64 // batch
	heard time.Time
}

// acceptRelay delivers a batch to the subscribers of a source.
func (tm *term) acceptRelay(req protocol.Request) error {
	users, err := tm.userDigests()
	if err != nil {
		return err
	}
	tm.mu.Lock()
	defer tm.mu.Unlock()
	batch, m := req.Relay, tm.marks.Load()
	known := batch.Stream == tm.relayed.name
	switch {
	case m.source.ID == req.ID && m.source.Phase == protocol.Sealed:
		return protocol.Errorf(protocol.CodePending, "the group has yet to learn of the cut-over")
	case m.source.ID != req.ID || m.source.Phase != protocol.Moved:
		return refusef("the group does not redirect its clients for this reshard")
	case !containsAll(batch.Users, users): // a user who was revoked there must get no messages here
		return refusef("a user of the old cluster is missing or different in the new one")
	case known && batch.Batch < tm.relayed.next:
		return nil
	case batch.Batch > 0 && (!known || batch.Batch > tm.relayed.next):
		return refusef("the stream has ended")
	}
	tm.relayed = relayedStream{name: batch.Stream, next: batch.Batch + 1, heard: time.Now()}
	if !known {
		tm.publishLocked(m)
	}
	for _, message := range batch.Messages {
		tm.o.Publish(message.Channel, message.Payload)
	}
	return nil
}

// expireRelay ends a stream whose coordinator is silent.
func (tm *term) expireRelay() {
	if gate := tm.Gate(); gate == nil || gate.Relay == "" {
		return
	}
	tm.mu.Lock()
	defer tm.mu.Unlock()
	if time.Since(tm.relayed.heard) >= relayTimeout {
		tm.relayed = relayedStream{}
		tm.publishLocked(tm.marks.Load())
	}
}
