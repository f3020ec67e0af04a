//go:build integration

package server

import (
	"strings"
	"testing"
)

// Commands are counted when they are executed, and errors are counted by code.
func TestCommandAndErrorStats(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	for _, line := range strings.Split("SET a b;MULTI;SET a b;DISCARD;SET a;INCR a;LPUSH a b;LPUSH a b", ";") {
		p.do(line)
	}
	got := p.do("INFO everything")
	for _, want := range []string{"cmdstat_set:calls=1,", "rejected_calls=1,", "cmdstat_lpush:calls=2,", "errorstat_ERR:count=2", "errorstat_WRONGTYPE:count=2"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not in %s", want, got)
		}
	}
	if got := p.do("LATENCY HISTOGRAM set lpush nosuch"); !strings.HasPrefix(got, `["set" ["calls" :1 "histogram_usec" [`) || !strings.Contains(got, `"lpush" ["calls" :2 `) {
		t.Errorf("latencies: %s", got)
	}
	p.do("BLPOP none 0.01")
	if got := p.do("INFO commandstats"); !strings.Contains(got, "cmdstat_blpop:calls=1,") {
		t.Errorf("who waited: %s", got)
	}
	p.do("CONFIG RESETSTAT")
	if got := p.do("INFO errorstats"); strings.Contains(got, "count") {
		t.Errorf("after RESETSTAT: %s", got)
	}
}
