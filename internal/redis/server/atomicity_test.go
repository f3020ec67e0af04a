//go:build integration

package server

import (
	"strings"
	"testing"
)

// A command that fails midway, on a name that is too long, leaves no partial effects.
func TestFailedCommandIsAtomic(t *testing.T) {
	f := newFake(t)
	// In later versions, XCLAIM creates the consumer before it changes anything else.
	_, path := startServer(t, Options{Backend: f, RedisVersion: "7.0.15"})
	c := dial(t, path)
	for _, line := range []string{"XADD x 1-0 f v", "XADD x 2-0 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g ann STREAMS x >", "XDEL x 1-0"} {
		if got := c.do(line); strings.HasPrefix(got, "-") {
			t.Fatal(got)
		}
	}
	before := f.store.Applied()
	got := c.do("XCLAIM x g " + strings.Repeat("n", 65537) + " 0 1-0 2-0")
	if !strings.HasSuffix(got, "Nothing was done") || f.store.Applied() != before {
		t.Errorf("%.100s; the log ends at %v, and did at %v", got, f.store.Applied(), before)
	}
	if got, want := c.do("XPENDING x g"), `[:2 "1-0" "2-0" [["ann" "2"]]]`; got != want {
		t.Errorf("pending are %s, want %s", got, want)
	}
	if got, want := c.do("XCLAIM x g bob 0 1-0 2-0"), `[["2-0" ["f" "v"]]]`; got != want {
		t.Errorf("claimed %s, want %s", got, want)
	}
}
