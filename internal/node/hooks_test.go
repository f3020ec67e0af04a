//go:build integration

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/hooks"
	"repld/internal/operate/settings"
)

// A failing pre_promote hook aborts a promotion without side effects. Role changes and alarms reach
// their hooks in order, as JSON. A hung hook is killed and blocks neither the node nor its
// shutdown.
func TestHooks(t *testing.T) {
	realClocks(t)
	dir := t.TempDir()
	said, veto := filepath.Join(dir, "said"), filepath.Join(dir, "veto")
	sh := func(script string) []string { return []string{"/bin/sh", "-c", script} }
	c := newCluster(t, 1, func(name string, o *Options) {
		if name == "b" {
			o.Hooks = settings.Hooks{
				OnRoleChange: sh("cat >> " + said), OnAlarm: sh("sleep 1000"), Timeout: 5 * time.Second,
				PrePromote: sh(`read in; echo "asked: $in"; test ! -e ` + veto),
			}
		}
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	if err := os.WriteFile(veto, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	before := c.nodes["b"].fenceEpoch()
	_, err := c.nodes["b"].promote(admin.PromoteRequest{Reason: "drill"})
	var refusal *admin.Error
	if err == nil || !errors.As(err, &refusal) || refusal.Code != admin.CodeRefused || !strings.Contains(refusal.Message, "hook") {
		t.Fatalf("promoted against the hook: %v", err)
	}
	if now := c.nodes["b"].fenceEpoch(); now != before || !c.nodes["a"].active() {
		t.Fatalf("epoch %d, was %d: %s", now, before, c)
	}
	if err := os.Remove(veto); err != nil {
		t.Fatal(err)
	}
	c.promote("b")
	c.waitSettled("b")
	until(t, func() error {
		text, err := os.ReadFile(said)
		if err == nil && !strings.Contains(string(text), `"new":"active"`) {
			return errText("the hook has heard " + string(text))
		}
		return err
	})
	text, err := os.ReadFile(said)
	if err != nil {
		t.Fatal(err)
	}
	if candidate := strings.Index(string(text), `"new":"candidate"`); candidate < 0 || candidate > strings.Index(string(text), `"new":"active"`) || !strings.Contains(string(text), `"cluster":"shop"`) {
		t.Errorf("the hook has heard %s", text)
	}
	var asked int
	all, _ := c.nodes["b"].events.Since(0, 0)
	for _, e := range all {
		if e.Kind == events.Hook && e.AttrText("hook") == "pre_promote" && strings.Contains(e.AttrText("output"), `"reason":`) {
			asked++
		}
	}
	if asked < 2 {
		t.Errorf("pre_promote is %d times in the journal", asked)
	}
	c.nodes["b"].group.Alarms.Raise("drill", "an alarm whose hook hangs")
	c.nodes["b"].mustSet("k")
	c.stop("b") // fails the test if it takes too long
}

type errText string

func (e errText) Error() string { return string(e) }

// A pre_promote hook that times out counts as failed. If it vetoes a switchover, the old active
// stays active. The alarm hook runs when an alarm is raised and when it is cleared, in order, with
// the event as JSON on standard input.
func TestHooksVetoAndNotify(t *testing.T) {
	realClocks(t)
	dir := t.TempDir()
	said := filepath.Join(dir, "said")
	c := newCluster(t, 1, func(name string, o *Options) {
		switch name {
		case "b":
			o.Hooks = settings.Hooks{PrePromote: []string{"/bin/sleep", "1000"}, Timeout: 200 * time.Millisecond}
		case "c":
			o.Hooks = settings.Hooks{Timeout: o.Hooks.Timeout, PrePromote: []string{"/bin/false"},
				OnAlarm: []string{"/bin/sh", "-c", "cat >> " + said + "; echo >> " + said}}
		}
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	epoch := c.nodes["a"].epoch()
	var refusal *admin.Error
	if _, err := c.nodes["b"].promote(admin.PromoteRequest{}); !errors.As(err, &refusal) || refusal.Code != admin.CodeRefused || !strings.Contains(err.Error(), "hook") {
		t.Errorf("a hook that hangs: %v", err)
	}
	if r, err := c.nodes["a"].switchover(admin.SwitchoverRequest{To: "c"}); err == nil || !strings.Contains(err.Error(), "hook") {
		t.Errorf("a hook that says no to the target of a switchover: %+v, %v", r, err)
	}
	c.nodes["a"].mustSet("goes on")
	if c.nodes["a"].epoch() != epoch || c.nodes["b"].epoch() != epoch || c.nodes["c"].epoch() != epoch {
		t.Fatalf("something was changed: %s", c)
	}
	alarms := c.nodes["c"].group.Alarms
	alarms.Raise("drill", "the drill has begun")
	alarms.Clear("drill")
	until(t, func() error {
		text, err := os.ReadFile(said)
		if err != nil {
			return err
		}
		var kinds []events.Kind
		for line := range strings.Lines(string(text)) {
			var in hooks.Input
			if strings.TrimSpace(line) == "" {
				continue
			}
			if err := json.Unmarshal([]byte(line), &in); err != nil {
				return err // half written
			}
			if in.Hook == "on_alarm" && in.Node == "c" && in.Event != nil && strings.Contains(line, "drill") {
				kinds = append(kinds, in.Event.Kind)
			}
		}
		if !slices.Equal(kinds, []events.Kind{events.Alarm, events.Cleared}) {
			return errText("on_alarm has heard " + string(text))
		}
		return nil
	})
}

// If a hook outlasts the voters' support, they are polled again, and an active that has returned in
// the meantime stays active.
func TestSlowHookAsksVotersAgain(t *testing.T) {
	realClocks(t)
	dir := t.TempDir()
	gate, asked, ended := filepath.Join(dir, "gate"), filepath.Join(dir, "asked"), filepath.Join(dir, "ended")
	c, f := newAutoCluster(t, func(_ string, o *Options) {
		// Long timeouts keep a busy machine from causing a failover.
		o.Failover.StepDown, o.Heartbeat.Suspect, o.Failover.Lease = waitTimeout, 2*time.Second, 2*time.Second
		o.Hooks = settings.Hooks{Timeout: waitTimeout, PrePromote: []string{"/bin/sh", "-c", fmt.Sprintf("test -e %s || exit 0; echo >> %s; while test -e %s; do sleep 0.02; done; touch %s", gate, asked, gate, ended)}}
	})
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	epoch := c.nodes[old].epoch()
	requireNoError(t, os.WriteFile(gate, nil, 0o600))
	f.isolate(old, c.others(old)...)
	until(t, func() error { _, err := os.Stat(asked); return err })
	f.heal()
	until(t, func() error {
		for _, n := range c.others(old) {
			if c.nodes[n].group.Voter.Suspected(old) {
				return fmt.Errorf("%s does not hear %s", n, old)
			}
		}
		return nil
	})
	requireNoError(t, os.Remove(gate))
	until(t, func() error { _, err := os.Stat(ended); return err })
	time.Sleep(300 * time.Millisecond) // time for a wrong promotion to proceed
	c.nodes[old].mustSet("x")
	if now := c.nodes[old].epoch(); now != epoch || !c.nodes[old].active() {
		t.Fatalf("the active was back before the hook ended, and was replaced: epoch %d after %d: %s", now, epoch, c)
	}
	requireNoError(t, errors.Join(os.WriteFile(gate, nil, 0o600), os.Remove(asked)))
	f.isolate(old, c.others(old)...)
	// The hook runs again for the new failover.
	until(t, func() error { _, err := os.Stat(asked); return err })
	requireNoError(t, os.Remove(gate))
	c.waitElected(epoch, old)
}
