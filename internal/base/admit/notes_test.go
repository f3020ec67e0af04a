package admit

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// The first time is said at once, what follows once in an interval with a count, and what was counted at the end.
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
		for i := range 10000 { // strangers come from anywhere
			n.Say(fmt.Sprint(i), "refused")
		}
		if len(said) > len(want)+mostSources+1 {
			t.Errorf("%d lines of 10000 sources", len(said))
		}
		time.Sleep(3 * NotesEvery)
	})
}

// A person's mistakes are answered at once, whoever guesses waits in one line, and another host does not.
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
