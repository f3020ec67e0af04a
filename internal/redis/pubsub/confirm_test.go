package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func on(channel, payload string) []*Message {
	return []*Message{{Channel: []byte(channel), Payload: []byte(payload)}}
}

// queue queues a change, whose confirmation is heard as "+name" or "-name".
func (r *recorder) queue(h *Hub, sign, name string) {
	c := Change{Topic{Channel, name}, sign == "+"}
	h.QueueChange(r, c, func() { r.heard = append(r.heard, sign+name) })
}

func (r *recorder) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(r.heard, want) {
		t.Errorf("heard %q, want %q", r.heard, want)
	}
	r.heard = nil
}

// R25: a change is counted at once, and messages follow what the client has been told.
func TestMessagesFollowConfirmations(t *testing.T) {
	var h Hub
	var r recorder
	h.Subscribe(&r, Channel, "old")
	h.Subscribe(&r, Channel, "kept")
	r.queue(&h, "-", "old")
	first, _ := h.LastChange()
	r.queue(&h, "+", "new")
	h.AfterChanges(&r, func() { r.heard = append(r.heard, "pong") })
	if counts, _ := h.WatchChanges().Take(); len(counts) != 2 || h.CountSubscribers(ThisNode, Channel, "new") != 1 {
		t.Errorf("counts before any confirmation: %v", counts)
	}
	h.Deliver(on("old", "1"), Cursor{})
	h.Deliver(on("new", "2"), Cursor{})
	h.Deliver(on("kept", "3"), Cursor{})
	h.Deliver(on("old", "4"), Cursor{})
	r.expect(t, "1")
	h.Confirm(first)
	h.Deliver(on("old", "5"), Cursor{})
	r.expect(t, "4", "-old")
	h.ConfirmNow(&r)
	r.expect(t, "+new", "2", "3", "pong")
}

// A subscription begins at the first report that has it, and an existing one loses nothing.
func TestNewSubscriptionGetsNothingEarlier(t *testing.T) {
	var h Hub
	var r recorder
	h.Subscribe(&r, Channel, "old")
	r.queue(&h, "+", "new")
	r.queue(&h, "+", "old")
	last, _ := h.LastChange()
	h.Deliver(slices.Concat(on("new", "0"), on("old", "1"), on("new", "2")), Cursor{Name: "a", Next: 3})
	h.Reported(last, Cursor{Name: "a", Next: 2})
	h.Reported(last, Cursor{Name: "a", Next: 9})
	h.Deliver(on("new", "of the next active"), Cursor{Name: "b", Next: 1})
	h.Confirm(last)
	r.expect(t, "+new", "1", "2", "of the next active", "+old")

	r.queue(&h, "+", "unreported")
	h.Deliver(on("unreported", "3"), Cursor{Name: "a", Next: 1})
	h.ConfirmNow(&r)
	r.expect(t, "+unreported", "3")
}

// R12: the messages that wait for a confirmation are limited.
func TestHeldMessagesAreLimited(t *testing.T) {
	var h Hub
	var r recorder
	r.queue(&h, "+", "c")
	large := &Message{Channel: []byte("c"), Payload: make([]byte, 1<<20)}
	for range 2 * maxHeldBytes >> 20 {
		h.Deliver([]*Message{large}, Cursor{})
	}
	r.expect(t, "lost")
	if held := h.mu.unconfirmed[&r].heldBytes; held > maxHeldBytes+large.backlogSize() {
		t.Errorf("%d bytes are held", held)
	}
}

// R25: in any order of changes, messages and confirmations, the client gets its confirmations and
// each channel's messages in order, and none while it has been told that it has left the channel.
// It misses none that has arrived between its SUBSCRIBE and its UNSUBSCRIBE.
func TestConfirmationModel(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		var h Hub
		var r recorder
		var changes []string
		var channelOf []string // by message
		var due []int
		subscribed := map[string]bool{}
		for range 40 {
			name := string(rune('a' + random.IntN(3)))
			switch random.IntN(6) {
			case 0:
				r.queue(&h, "+", name)
				changes = append(changes, "+"+name)
				subscribed[name] = true
			case 1:
				r.queue(&h, "-", name)
				changes = append(changes, "-"+name)
				delete(subscribed, name)
			case 2:
				last, _ := h.LastChange()
				h.Confirm(ChangeNumber(random.Uint64N(uint64(last) + 1)))
			default:
				if subscribed[name] {
					due = append(due, len(channelOf))
				}
				h.Deliver(on(name, strconv.Itoa(len(channelOf))), Cursor{})
				channelOf = append(channelOf, name)
			}
		}
		h.ConfirmNow(&r)
		if err := checkHeard(r.heard, changes, channelOf, due); err != nil {
			t.Fatalf("seed %d: %v in %q", seed, err, r.heard)
		}
		if _, waiting := h.LastChange(); waiting || h.CountNames(AllNodes, Channel) != len(subscribed) {
			t.Fatalf("seed %d: the hub keeps more than the %d subscriptions", seed, len(subscribed))
		}
	}
}

func checkHeard(heard, changes, channelOf []string, due []int) error {
	var confirmed []string
	var received []int
	next := map[string]int{} // the lowest message that may follow on each channel
	subscribed := map[string]bool{}
	for _, text := range heard {
		if text[0] == '+' || text[0] == '-' {
			confirmed = append(confirmed, text)
			subscribed[text[1:]] = text[0] == '+'
			continue
		}
		n, _ := strconv.Atoi(text)
		if !subscribed[channelOf[n]] || n < next[channelOf[n]] {
			return fmt.Errorf("message %d is out of place", n)
		}
		received = append(received, n)
		next[channelOf[n]] = n + 1
	}
	if !slices.Equal(confirmed, changes) {
		return fmt.Errorf("the changes were %q", changes)
	}
	for _, n := range due {
		if !slices.Contains(received, n) {
			return fmt.Errorf("message %d is missing", n)
		}
	}
	return nil
}
