package server

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// observedViews is a Backend whose views count their pins, and call a waiting function before they
// read the key "last".
type observedViews struct {
	backend.Backend
	pins   atomic.Int32
	before chan func()
}

func (b *observedViews) View(now time.Time) (backend.View, error) {
	v, err := b.Backend.View(now)
	return observedView{v, b}, err
}

type observedView struct {
	backend.View
	b *observedViews
}

func (v observedView) Pin() error {
	v.b.pins.Add(1)
	return v.View.Pin()
}

func (v observedView) Lookup(key []byte) (kv.Entry, bool, error) {
	if string(key) == "last" && len(v.b.before) > 0 {
		(<-v.b.before)()
	}
	return v.View.Lookup(key)
}

// R14: a read-only transaction sees one state, and takes a snapshot only after a conflict.
func TestReadOnlyTransactionIsValidated(t *testing.T) {
	f := newFake(t)
	views := &observedViews{Backend: f, before: make(chan func(), 1)}
	_, readPath := startServer(t, Options{Backend: views})
	_, writePath := startServer(t, Options{Backend: f})
	reader, writer := dial(t, readPath), dial(t, writePath)
	transact := func(c *peer, first, last string) string {
		for _, line := range []string{"SELECT 0", "MULTI", first, "LLEN first", "SELECT 1", last} {
			c.do(line)
		}
		return c.do("EXEC")
	}
	transact(writer, "SET first 1", "SET last 1")
	for pins, want := range []string{`["1" %s +OK "1"]`, `["2" %s +OK "2"]`} {
		want = fmt.Sprintf(want, writer.do("LLEN last"))
		got := transact(reader, "GET first", "GET last")
		if got != want || int(views.pins.Load()) != pins {
			t.Fatalf("got %s after %d pins, want %s after %d", got, views.pins.Load(), want, pins)
		}
		views.before <- func() { transact(writer, "SET first 2", "SET last 2") }
	}
	if stats := reader.do("INFO commandstats"); !strings.Contains(stats, "failed_calls=2") {
		t.Errorf("two LLENs have failed: %s", stats)
	}
}
