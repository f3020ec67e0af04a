package pubsub

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
)

func text(s string) *Message { return &Message{Channel: []byte("c"), Payload: []byte(s)} }

// poll returns the messages that are available after a cursor.
func poll(t *testing.T, h *Hub, tenure string, at Cursor) (got []string, next Cursor) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // do not block
	list, next := h.WaitMessagesAfter(ctx, tenure, at)
	for _, m := range list {
		got = append(got, string(m.Payload[:min(len(m.Payload), 10)]))
	}
	return got, next
}

// A standby gets each message once and in order. After the active changes, it gets everything
// published since the change.
func TestAfter(t *testing.T) {
	var a, b Hub
	a.Publish("1", text("before"))
	got, at := poll(t, &a, "1", Cursor{})
	if len(got) > 0 {
		t.Errorf("who begins gets %q", got)
	}
	for _, s := range []string{"x", "y", string(make([]byte, maxBacklogBytes+1))} {
		a.Publish("1", text(s))
	}
	if got, at = poll(t, &a, "1", at); len(got) != 1 { // the large message has evicted the others
		t.Errorf("after a message larger than all that is kept: %q", got)
	}
	if got, next := poll(t, &a, "1", at); len(got) > 0 || next != at {
		t.Errorf("again: %q, %v", got, next)
	}
	b.Publish("1", text("of a former tenure"))
	b.Publish("2", text("first"))
	b.Publish("2", text("second"))
	if got, _ = poll(t, &b, "2", at); fmt.Sprint(got) != "[first second]" {
		t.Errorf("from the next active: %q", got)
	}
}

// A poll that starts before anything is published returns the first message immediately when it
// arrives.
func TestAfterWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		_, at := poll(t, &h, "1", Cursor{})
		got := make(chan []*Message)
		go func() {
			list, _ := h.WaitMessagesAfter(t.Context(), "1", at)
			got <- list
		}()
		synctest.Wait()
		h.Publish("1", text("first"))
		if list := <-got; len(list) != 1 || string(list[0].Payload) != "first" {
			t.Errorf("waited for %v", list)
		}
	})
}
