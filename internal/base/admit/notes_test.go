package admit

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// The first message is emitted immediately. Repeats are emitted with a count, once per interval and
// on Close.
func TestNotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said []string
		n := NewNotes(slog.New(slog.DiscardHandler), func(msg string, attrs ...slog.Attr) { said = append(said, fmt.Sprint(msg, attrs)) })
		for i := range 100 {
			n.Say("h", "refused", slog.Int("port", i))
		}
		n.Say("g", "refused")
		time.Sleep(NotesEvery + time.Second)
		synctest.Wait()
		n.Say("h", "refused", slog.Int("port", 100))
		n.Close()
		want := []string{"refused[port=0]", "refused[]", "refused[port=99 times=99]", "refused[port=100 times=1]"}
		if !slices.Equal(said, want) {
			t.Errorf("%q, want %q", said, want)
		}
		for i := range 10000 { // a flood from many sources
			n.Say(fmt.Sprint(i), "refused")
		}
		if len(said) > len(want)+mostSources+1 {
			t.Errorf("%d lines of 10000 sources", len(said))
		}
		time.Sleep(3 * NotesEvery)
	})
}

// The first few failures are not delayed. Further delays accumulate for that host, and do not
// affect other hosts.
func TestGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Guesses
		for i := range freeGuesses {
			if d := g.Wrong("h"); d != 0 {
				t.Errorf("mistake %d waits for %v", i+1, d)
			}
		}
		for i := range 10 {
			if d := g.Wrong("h"); d != time.Duration(i+1)*guessPause {
				t.Errorf("guess %d waits for %v", i+1, d)
			}
		}
		for range 1000 {
			g.Wrong("h")
		}
		if d := g.Wrong("h"); d != guessMost {
			t.Errorf("it waits for %v", d)
		}
		if d := g.Wrong("other"); d != 0 {
			t.Errorf("somebody else waits for %v", d)
		}
		time.Sleep(2 * NotesEvery)
		if d := g.Wrong("h"); d != 0 {
			t.Errorf("it waits for %v after a while", d)
		}
	})
}
