package test

import (
	"strings"
	"testing"
)

// The unit's restrictions hold for hooks, which may be any program, and what check-config finds does not keep a node from starting that would.
func TestUnit(t *testing.T) {
	t.Parallel()
	has := settingsOf(read(t, "../deploy/repld.service"))
	if has["MemoryDenyWriteExecute"] != "" {
		t.Error("a hook that compiles while it runs (Node.js, Java) fails, and with it each promotion")
	}
	if !strings.HasPrefix(has["ExecStartPre"], "-") {
		t.Errorf("ExecStartPre=%s: after an upgrade a node would not start with what it started with before", has["ExecStartPre"])
	}
	if has["ExecStart"] == "" || has["User"] == "" {
		t.Errorf("that is no unit: %v", has)
	}
}

// settingsOf a systemd unit, each with its last value.
func settingsOf(unit string) map[string]string {
	has := map[string]string{}
	for line := range strings.Lines(unit) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			has[key] = value
		}
	}
	return has
}
