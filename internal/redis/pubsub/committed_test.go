package pubsub

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

// R25: a cursor's LSN passes a record exactly when its messages are before the cursor.
func TestCursorCoversOnlyReturnedRecords(t *testing.T) {
	var h Hub
	h.Applied(10)
	_, at := poll(t, &h, Cursor{})
	expect := func(messages string, lsn wal.LSN) {
		t.Helper()
		var got []string
		got, at = poll(t, &h, at)
		if fmt.Sprint(got) != messages || at.LSN != lsn {
			t.Errorf("got %q up to LSN %d, want %s up to %d", got, at.LSN, messages, lsn)
		}
	}
	h.BeginRecord(on("c", "a")).Appended(13)
	h.Applied(12)
	expect("[]", 12)
	h.Applied(14)
	expect("[a]", 14)

	overtaken := h.BeginRecord(on("c", "b"))
	h.Applied(15)
	expect("[]", 14)
	overtaken.Appended(15)
	expect("[b]", 15)

	h.BeginRecord(on("c", "refused")).Abort()
	h.Applied(16)
	expect("[]", 16)

	large := "0123456789" + strings.Repeat(" ", maxPollBytes)
	h.BeginRecord(append(on("c", large), on("c", "rest")...)).Appended(18)
	h.Applied(18)
	expect("[0123456789]", 17)
	expect("[rest]", 18)

	h.BeginRecord(on("c", "dropped")).Appended(20)
	h.SteppedDown()
	h.BeginRecord(on("c", "late")).Appended(21)
	h.Applied(30)
	expect("[]", 18)
	h.Opened()
	expect("[]", 30)
}

// R25: a node's first cursor is before the messages since its first subscription, or shows a gap.
func TestFirstCursorGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		h.Publish(text("before"))
		time.Sleep(time.Second)
		since := time.Now()
		h.Publish(text("after"))
		time.Sleep(time.Second)
		at := h.CursorAt(1, since)
		if got, next := poll(t, &h, at); fmt.Sprint(got) != "[after]" || at.Skips(len(got), next) {
			t.Errorf("got %q from %v to %v", got, at, next)
		}
		h.RemoveLink(1)
		h.Publish(&Message{Payload: make([]byte, maxBacklogBytes)})
		at = h.CursorAt(1, since)
		if got, next := poll(t, &h, at); !at.Skips(len(got), next) {
			t.Errorf("no gap from %v to %v", at, next)
		}
	})
}

// The first cursor has an LSN only if no former active has served since the first subscription.
func TestFirstCursorShowsAFormerActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		h.Applied(7)
		before := time.Now()
		time.Sleep(time.Second)
		h.Opened()
		if early, late := h.CursorAt(1, before), h.CursorAt(1, time.Now()); early.LSN != 0 || late.LSN != 7 {
			t.Errorf("LSN %d for an earlier subscription, and %d for a later one", early.LSN, late.LSN)
		}
	})
}

func TestAwaitFetchedEndsWithTheNextPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Hub
		_, at := poll(t, &h, Cursor{})
		h.Publish(text("last"))
		_, at = poll(t, &h, at) // its answer may be lost
		time.AfterFunc(time.Second, func() { poll(t, &h, at) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		h.AwaitFetched(ctx)
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("waited for %v", waited)
		}
	})
}

// R25: lost messages cost only their own subscribers the connection.
func TestOnlyAffectedSubscribersAreDropped(t *testing.T) {
	var h Hub
	var exact, pattern, shard, other recorder
	h.Subscribe(&exact, Channel, "result:1")
	h.Subscribe(&exact, Channel, "control")
	h.Subscribe(&pattern, Pattern, "result:*")
	h.Subscribe(&shard, Shard, "result:1")
	h.Subscribe(&other, Channel, "control")
	h.Subscribe(&other, Pattern, "jobs:*")
	if n := h.DropSubscribersOf([]Topic{{Channel, "result:1"}, {Shard, "jobs:1"}}); n != 2 {
		t.Errorf("%d subscribers were dropped", n)
	}
	h.Deliver(on("control", "x"), Cursor{})
	exact.expect(t, "lost")
	pattern.expect(t, "lost")
	shard.expect(t)
	other.expect(t, "x")
}
