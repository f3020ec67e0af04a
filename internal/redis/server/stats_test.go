//go:build integration

package server

import (
	"strings"
	"testing"
)

// Denials are counted by their reason until CONFIG RESETSTAT, and so are lookups.
func TestDenialStats(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t), ACL: readACL(t, "user u on >p ~a* +get +info +config")})
	p := dial(t, path)
	for line := range strings.SplitSeq("AUTH u p;GET a;GET b;GET c;DEL a", ";") {
		p.do(line)
	}
	for _, wanted := range []string{"denied_key:2 denied_cmd:1 keyspace_misses:1", "denied_key:0 keyspace_misses:0"} {
		got := p.do("INFO stats")
		for want := range strings.FieldsSeq(wanted) {
			if !strings.Contains(got, want) {
				t.Errorf("%s is not in %s", want, got)
			}
		}
		p.do("CONFIG RESETSTAT")
	}
}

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
