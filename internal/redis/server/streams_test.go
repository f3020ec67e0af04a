//go:build integration

package server

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// With ~ a stream keeps at least as many entries as asked for, and a bounded number more.
func TestApproximateTrim(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	c := dial(t, path)
	for keep, most := range map[int]int{5: 5, 200: 219, 1500: 1599} {
		var lengths []int
		for range keep + 250 {
			c.do(fmt.Sprintf("XADD s%d MAXLEN ~ %d * f v", keep, keep))
			n, _ := strconv.Atoi(strings.TrimPrefix(c.do(fmt.Sprintf("XLEN s%d", keep)), ":"))
			lengths = append(lengths, n)
		}
		if low, high := slices.Min(lengths[keep:]), slices.Max(lengths); low != keep || high != most {
			t.Errorf("MAXLEN ~ %d: from %d to %d entries, want up to %d", keep, low, high, most)
		}
	}
}

func TestTrimLimit(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	expect(t, dial(t, path).pipeline("XADD s 1 a 1", "XADD s 2 a 1", "XTRIM s MAXLEN ~ 0 LIMIT 1"), `"1-0"`, `"2-0"`, ":1")
}

// A blocked XREADGROUP CLAIM gets an entry once it has been idle long enough or is released.
func TestBlockedClaim(t *testing.T) {
	f := newFake(t)
	_, path := startServer(t, Options{Backend: f})
	p, reader := dial(t, path), dial(t, path)
	p.pipeline("XGROUP CREATE s g 0 MKSTREAM", "XADD s 1 a 1", "XREADGROUP GROUP g ann STREAMS s >")
	idle := reader.do("XREADGROUP GROUP g bob BLOCK 0 CLAIM 50 STREAMS s >")
	reader.send(encode(strings.Fields("XREADGROUP GROUP g eve BLOCK 0 CLAIM 1000000 STREAMS s >")...))
	f.awaitBlocked(1)
	p.do("XNACK s g FAIL IDS 1 1")
	for i, got := range []string{idle, reader.reply()} {
		expect(t, []string{streamTimes.ReplaceAllString(got, "${1}TIME")}, fmt.Sprintf(`[["s" [["1-0" ["a" "1"] TIME :%d]]]]`, i+1))
	}
	// The timeout counts across retries.
	expect(t, reader.pipeline("XACK s g 1", "XREADGROUP GROUP g bob BLOCK 250 CLAIM 0 STREAMS s >"), ":1", "nil")
}

// Released entries survive a copy, and no client can act as their consumer.
func TestReleasedConsumer(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	p.pipeline("XGROUP CREATE s g 0 MKSTREAM", "XADD s 1 a 1", "XNACK s g FAIL IDS 1 1 FORCE")
	for _, line := range []string{"XGROUP DELCONSUMER s g %s", "XGROUP CREATECONSUMER s g %s", "XCLAIM s g %s 0 1", "XAUTOCLAIM s g %s 0 0", "XREADGROUP GROUP g %s STREAMS s 0"} {
		if got := p.do(fmt.Sprintf(line, "repld:released")); !strings.Contains(got, "is reserved") {
			t.Errorf("%s: %s", line, got)
		}
	}
	p.do("EVAL redis.call('restore','copy',0,redis.call('dump','s')) 0")
	expect(t, p.pipeline("XPENDING copy g - + 9", "XINFO CONSUMERS copy g"), `[["1-0" "" :-1 :0]]`, "[]")
}
