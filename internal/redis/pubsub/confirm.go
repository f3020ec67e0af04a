package pubsub

import (
	"slices"

	"repld/internal/base/connlimit"
)

// This file orders the messages of a standby's subscriber with the confirmations of its changes.
// A change is confirmed only when the active counts it. Until then, the client must get messages as
// if it had not been made: one that follows the last UNSUBSCRIBE, for example, would be taken for a
// reply. A new subscription begins where the active has heard of it.

// maxHeldBytes limits the messages that wait for the confirmations of one subscriber.
const maxHeldBytes = 32 << 20

// Change adds or removes a subscription.
type Change struct {
	Topic
	Subscribe bool
}

// ChangeNumber counts the changes that were queued on a Hub, from 1.
type ChangeNumber uint64

// unconfirmed holds the changes of one subscriber that wait for [Hub.Confirm].
type unconfirmed struct {
	steps     []step        // oldest first; never empty
	held      []heldMessage // oldest first; the first one waits for a step
	heldBytes int
	topics    map[Topic]*topicView // those of steps and held
}

type step struct {
	number    ChangeNumber
	topic     *topicView // nil if the step only waits for its turn
	subscribe bool
	confirm   func()
	reported  Cursor // where the active has first counted it; zero until then
}

type heldMessage struct {
	*Message
	topic  *topicView // of the subscription that has matched
	before Cursor     // follows the message
}

// topicView is a topic as the client knows it from its confirmations.
type topicView struct {
	Topic
	subscribed  bool
	steps, held int // references from unconfirmed
	subscribes  int // of those steps
}

// QueueChange makes a change for l, and calls confirm after [Hub.Confirm] has been called for it. A
// new subscription receives at once, but its messages follow confirm. One that ends is no longer
// counted, but receives until confirm. confirm must not block or call the Hub.
func (h *Hub) QueueChange(l Subscriber, c Change, confirm func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	u := h.mu.unconfirmed[l]
	if u == nil {
		if h.mu.unconfirmed == nil {
			h.mu.unconfirmed = map[Subscriber]*unconfirmed{}
		}
		u = &unconfirmed{topics: map[Topic]*topicView{}}
		h.mu.unconfirmed[l] = u
	}
	wasSubscribed := h.mu.topics[c.Kind].Get(c.Name).here()[l]
	h.updateLocked(c.Topic, func(s *subscribers) {
		switch {
		case c.Subscribe:
			s.leaving.Delete(l)
			s.local.Put(l, true)
		case wasSubscribed:
			s.local.Delete(l)
			s.leaving.Put(l, true)
		}
	})
	h.mu.changes.add(c.Topic)
	h.mu.lastChange++
	view := u.view(c.Topic, wasSubscribed)
	view.steps++
	if c.Subscribe {
		view.subscribes++
	}
	u.steps = append(u.steps, step{number: h.mu.lastChange, topic: view, subscribe: c.Subscribe, confirm: confirm})
}

// AfterChanges calls do once the queued changes of l are confirmed, which may be now. do must not
// block or call the Hub.
func (h *Hub) AfterChanges(l Subscriber, do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if u := h.mu.unconfirmed[l]; u != nil {
		u.steps = append(u.steps, step{confirm: do})
	} else {
		do()
	}
}

// LastChange returns the number of the latest change. waiting is false if all are confirmed.
func (h *Hub) LastChange() (last ChangeNumber, waiting bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.lastChange, len(h.mu.unconfirmed) > 0
}

// Reported says that the active has counted the changes up to last, from a cursor on.
func (h *Hub) Reported(last ChangeNumber, at Cursor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, u := range h.mu.unconfirmed {
		for i := range u.steps {
			// A later report would skip messages for which PUBLISH has counted the subscriber.
			if s := &u.steps[i]; s.number <= last && s.reported.Name == "" {
				s.reported = at
			}
		}
	}
}

// Confirm confirms the changes of all subscribers up to last.
func (h *Hub) Confirm(last ChangeNumber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for l := range h.mu.unconfirmed {
		h.confirmLocked(l, last)
	}
}

// ConfirmNow confirms all changes of a subscriber that cannot wait.
func (h *Hub) ConfirmNow(l Subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.confirmLocked(l, h.mu.lastChange)
}

func (h *Hub) confirmLocked(l Subscriber, last ChangeNumber) {
	u := h.mu.unconfirmed[l]
	if u == nil {
		return
	}
	for len(u.steps) > 0 && u.steps[0].number <= last {
		next := u.steps[0]
		u.steps[0], u.steps = step{}, u.steps[1:]
		if next.topic == nil {
			next.confirm()
		} else {
			h.confirmChangeLocked(l, u, next)
		}
	}
	if len(u.steps) == 0 {
		delete(h.mu.unconfirmed, l)
	}
}

func (h *Hub) confirmChangeLocked(l Subscriber, u *unconfirmed, change step) {
	view := change.topic
	if change.subscribe {
		view.subscribes--
		u.dropEarlier(view, change.reported)
	} else {
		u.sendLast(l, view)
	}
	change.confirm()
	view.subscribed = change.subscribe
	view.steps--
	// A further message would wait for a SUBSCRIBE that never comes, and hold up all others.
	if !view.subscribed && view.subscribes == 0 {
		h.updateLocked(view.Topic, func(s *subscribers) { s.leaving.Delete(l) })
	}
	u.release(view)
	u.sendHeld(l)
}

// sendLocked passes m to l, which receives the topic t, or holds it for a confirmation.
func (h *Hub) sendLocked(l Subscriber, t Topic, m *Message, before Cursor) {
	u := h.mu.unconfirmed[l]
	switch {
	case u == nil:
		t.send(l, m)
	case u.heldBytes > maxHeldBytes: // l has been told
	default:
		view := u.view(t, true)
		view.held++
		u.held = append(u.held, heldMessage{m, view, before})
		u.heldBytes += m.backlogSize()
		u.sendHeld(l)
		if u.heldBytes > maxHeldBytes {
			connlimit.Client.CountRejection(connlimit.ErrBehind)
			l.MessagesLost()
		}
	}
}

// dropEarlier drops the held messages that precede a new subscription. Without a report it drops
// none, because no active has said which those are.
func (u *unconfirmed) dropEarlier(view *topicView, reported Cursor) {
	if view.subscribed || view.held == 0 || reported.Name == "" {
		return
	}
	u.held = slices.DeleteFunc(u.held, func(m heldMessage) bool {
		earlier := m.topic == view && reported.Reached(m.before)
		if earlier {
			u.heldBytes -= m.backlogSize()
			view.held--
		}
		return earlier
	})
}

// sendHeld sends the held messages up to the first that must wait. Later ones wait behind it even
// if their own topic is confirmed, because all subscribers get messages in the same order.
func (u *unconfirmed) sendHeld(l Subscriber) {
	for len(u.held) > 0 && u.held[0].topic.subscribed {
		u.send(l, u.held[0])
		u.held[0], u.held = heldMessage{}, u.held[1:]
	}
}

// sendLast sends the held messages of a subscription whose end is about to be confirmed. They
// overtake those of other topics, because PUBLISH may have counted the client for them.
func (u *unconfirmed) sendLast(l Subscriber, view *topicView) {
	if !view.subscribed || view.held == 0 {
		return
	}
	others := u.held[:0]
	for _, m := range u.held {
		if m.topic == view {
			u.send(l, m)
		} else {
			others = append(others, m)
		}
	}
	clear(u.held[len(others):])
	u.held = others
}

func (u *unconfirmed) send(l Subscriber, m heldMessage) {
	m.topic.send(l, m.Message)
	u.heldBytes -= m.backlogSize()
	m.topic.held--
	u.release(m.topic)
}

// view returns the view of t. subscribed is its state if no change of t is unconfirmed.
func (u *unconfirmed) view(t Topic, subscribed bool) *topicView {
	if u.topics[t] == nil {
		u.topics[t] = &topicView{Topic: t, subscribed: subscribed}
	}
	return u.topics[t]
}

func (u *unconfirmed) release(view *topicView) {
	if view.steps == 0 && view.held == 0 {
		delete(u.topics, view.Topic)
	}
}
