//go:build integration

package server

import (
	"strings"
	"testing"
)

// A command that fails midway, on a name that is too long, leaves no partial effects.
func TestFailedCommandIsAtomic(t *testing.T) {
	f := newFake(t)
	f.mu.seq.RaiseFormatWhen(func() int { return 4 }) // which has no long members
	_, path := startServer(t, Options{Backend: f})
	c := dial(t, path)
	long, big := strings.Repeat("n", 65537), strings.Repeat("x", 2000)
	for _, line := range []string{"HSET h a " + big + " b " + big, "SADD s " + big + "1 " + big + "2", "ZADD z 1 " + big + "1 2 " + big + "2",
		"XADD x 1-0 f v", "XADD x 2-0 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g ann STREAMS x >", "XDEL x 1-0"} {
		if got := c.do(line); strings.HasPrefix(got, "-") {
			t.Fatal(got)
		}
	}
	for _, line := range []string{"HSET h new 1 " + long + " 2", "HSET fresh a " + big + " b " + big + " " + long + " 2", "SADD s m " + long, "ZADD z 1 m 2 " + long, "XCLAIM x g " + long + " 0 1-0 2-0"} {
		before := f.store.Applied()
		if got := c.do(line); !strings.HasSuffix(got, "Nothing was done") || f.store.Applied() != before {
			t.Errorf("%.20s: %.100s; the log ends at %v, and did at %v", line, got, f.store.Applied(), before)
		}
	}
	for line, want := range map[string]string{"HLEN h": ":2", "EXISTS fresh": ":0", "SCARD s": ":2", "ZCARD z": ":2", "XPENDING x g": `[:2 "1-0" "2-0" [["ann" "2"]]]`} {
		if got := c.do(line); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	if got, want := c.do("XCLAIM x g bob 0 1-0 2-0"), `[["2-0" ["f" "v"]]]`; got != want {
		t.Errorf("claimed %s, want %s", got, want)
	}
}
