package pubsub

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/connlimit"
)

func text(s string) *Message { return &Message{Channel: []byte("c"), Payload: []byte(s)} }

// poll returns the messages that are available after a cursor.
func poll(t *testing.T, h *Hub, at Cursor) (got []string, next Cursor) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // do not block
	list, next := h.WaitMessagesAfter(ctx, 1, at)
	for _, m := range list {
		got = append(got, string(m.Payload[:min(len(m.Payload), 10)]))
	}
	return got, next
}

// A standby gets each message once and in order. After the active changes, it gets everything
// published since the change.
func TestAfter(t *testing.T) {
	var a, b Hub
	a.Publish(text("before"))
	got, at := poll(t, &a, Cursor{})
	if len(got) > 0 {
		t.Errorf("who begins gets %q", got)
	}
	for _, s := range []string{"x", "y", string(make([]byte, maxBacklogBytes+1))} {
		a.Publish(text(s))
	}
	if got, at = poll(t, &a, at); len(got) != 3 {
		t.Errorf("with a message larger than the usual backlog: %q", got)
	}
	if got, next := poll(t, &a, at); len(got) > 0 || next != at {
		t.Errorf("again: %q, %v", got, next)
	}
	b.Publish(text("of a former tenure"))
	b.Opened()
	b.Publish(text("first"))
	b.Publish(text("second"))
	if got, _ = poll(t, &b, at); fmt.Sprint(got) != "[first second]" {
		t.Errorf("from the next active: %q", got)
	}
}

// A poll that starts before anything is published returns the first message immediately when it
// arrives.
func TestAfterWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		_, at := poll(t, &h, Cursor{})
		got := make(chan []*Message)
		go func() {
			list, _ := h.WaitMessagesAfter(t.Context(), 1, at)
			got <- list
		}()
		synctest.Wait()
		h.Publish(text("first"))
		if list := <-got; len(list) != 1 || string(list[0].Payload) != "first" {
			t.Errorf("waited for %v", list)
		}
	})
}

// The backlog keeps a burst for a standby that polls, within a limit. A standby that has missed
// messages can tell from the cursors.
func TestBurst(t *testing.T) {
	large := &Message{Payload: make([]byte, maxPollBytes)}
	const burst = 2 * maxBacklogBytes / maxPollBytes
	for _, x := range []struct {
		name     string
		before   func(*Hub)
		messages int
		skips    bool
	}{
		{"polling", func(*Hub) {}, burst, false},
		{"beyond the limit", func(*Hub) {}, maxUnfetchedBytes/maxPollBytes + 1, true},
		{"link closed", func(h *Hub) { h.RemoveLink(1) }, burst, true},
		{"silent", func(*Hub) { time.Sleep(2 * backlogIdleAfter) }, burst, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var h Hub
			_, at := poll(t, &h, Cursor{})
			x.before(&h)
			for range x.messages {
				h.Publish(large)
			}
			received, skips := 0, false
			for got, next := poll(t, &h, at); len(got) > 0; got, next = poll(t, &h, at) {
				received, skips, at = received+len(got), skips || at.Skips(len(got), next), next
			}
			if skips != x.skips || skips == (received == x.messages) {
				t.Errorf("%s: received %d of %d messages, skips %t", x.name, received, x.messages, skips)
			}
			if kept := h.mu.recent.bytes; kept > maxBacklogBytes {
				t.Errorf("%s: %d bytes are kept after all were fetched", x.name, kept)
			}
		})
	}
}

// recorder is a Subscriber that notes what happens to it.
type recorder struct{ heard []string }

func (r *recorder) Message(m *Message, _ *string) { r.heard = append(r.heard, string(m.Payload)) }
func (r *recorder) MessagesLost()                 { r.heard = append(r.heard, "lost") }

// A standby reports only the topics that have changed, and the active adds them up.
func TestChanges(t *testing.T) {
	var standby, active Hub
	var ann, bob recorder
	standby.Subscribe(&ann, Channel, "c")
	standby.Subscribe(&ann, Channel, "other")
	changes := standby.WatchChanges()
	defer changes.Close()
	report := func(wantChanged, wantReceivers int) {
		t.Helper()
		changed, _ := changes.Take()
		active.UpdateRemoteCounts(1, changed)
		if n := active.CountReceivers(text("")); len(changed) != wantChanged || n != wantReceivers {
			t.Errorf("reported %v for %d receivers, want %d changes for %d", changed, n, wantChanged, wantReceivers)
		}
	}
	report(2, 1)
	standby.Subscribe(&bob, Pattern, "c*")
	report(1, 2)
	standby.Unsubscribe(&ann, Channel, "c")
	report(1, 1)
	report(0, 1)
	behind := connlimit.Rejection{Listener: connlimit.Client, Reason: "behind"}
	before := connlimit.Rejections()[behind]
	if n := standby.DropSubscribers(); n != 2 || connlimit.Rejections()[behind] != before+2 {
		t.Errorf("dropped %d subscribers, and counted %d", n, connlimit.Rejections()[behind]-before)
	}
	report(2, 0)
	if standby.Deliver([]*Message{text("late")}, Cursor{}); fmt.Sprint(ann.heard, bob.heard) != "[lost] [lost]" {
		t.Errorf("dropped subscribers heard %q and %q", ann.heard, bob.heard)
	}
	if names := active.SubscribedNames(AllNodes, Channel); len(names) > 0 {
		t.Errorf("the active still lists %q", names)
	}
}

// Counting the receivers does not copy the subscriptions (R27).
func TestCountingIgnoresOtherChannels(t *testing.T) {
	var h Hub
	var l recorder
	for i := range 1000 {
		h.Subscribe(&l, Channel, fmt.Sprint(i))
	}
	m := text("")
	if n := testing.AllocsPerRun(10, func() { h.CountReceivers(m) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
