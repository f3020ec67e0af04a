//go:build integration

package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
)

// The target's hook runs before writes are paused. A veto aborts the switchover without side
// effects, and after an approval the hook does not run again.
func TestSwitchoverPreparesFirst(t *testing.T) {
	realClocks(t)
	dir := t.TempDir()
	asked, reply := filepath.Join(dir, "asked"), filepath.Join(dir, "reply")
	c := newCluster(t, 1, func(name string, o *Options) {
		if name == "b" {
			o.Hooks = settings.Hooks{Timeout: waitTimeout, PrePromote: []string{"/bin/sh", "-c",
				"echo asked >> " + asked + "; while ! test -s " + reply + "; do sleep 0.01; done; test $(cat " + reply + ") = yes"}}
		}
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	epoch := c.nodes["a"].epoch()
	again := 3 // retries, in case b's peers do not respond on a busy machine
	for answers := []string{"no", "yes"}; len(answers) > 0; {
		answer := answers[0]
		_ = os.Remove(asked) // the first time there is none
		_ = os.Remove(reply)
		done := make(chan error, 1)
		begin := func() {
			_, err := c.nodes["a"].group.Handover.Run(t.Context(), "b", "test", nil)
			done <- err
		}
		go begin()
		until(t, func() error {
			select {
			case err := <-done:
				if err == nil || !strings.Contains(err.Error(), "not ready") {
					// Its acks count a moment after it has caught up.
					t.Fatalf("over before the hook was asked: %v", err)
				}
				go begin()
			default:
			}
			_, err := os.Stat(asked)
			return err
		})
		c.nodes["a"].mustSet("while the hook thinks") // writes are not paused
		if err := os.WriteFile(reply, []byte(answer), 0o600); err != nil {
			t.Fatal(err)
		}
		err := <-done
		var fault *admin.Error
		switch {
		case answer == "yes" && err != nil && again > 0 && strings.Contains(err.Error(), "0 of its members respond"):
			again--
			t.Logf("again, the machine is busy: %v", err)
			continue
		case answer == "yes" && err != nil:
			t.Fatal(err)
		case answer == "no" && (!errors.As(err, &fault) || fault.Code != admin.CodeRefused || !strings.Contains(err.Error(), "hook")):
			t.Fatalf("the hook said no: %v", err)
		case answer == "no" && (c.nodes["a"].epoch() != epoch || !c.nodes["a"].active()):
			t.Fatalf("a veto changed something: %s", c)
		}
		answers = answers[1:]
	}
	if text, err := os.ReadFile(asked); err != nil || strings.Count(string(text), "asked") != 1 {
		t.Fatalf("the hook was asked again while clients waited: %q, %v", text, err)
	}
	c.waitSettled("b")
	if now := c.nodes["b"].epoch(); now != epoch+1 {
		t.Fatalf("epoch %d after %d", now, epoch)
	}
	history, err := admin.EpochHistory.Run(t.Context(), c.nodes["b"].group.API(), admin.Scope{Local: true})
	if err != nil {
		t.Fatal(err)
	}
	if e := history[slices.IndexFunc(history, func(e admin.Epoch) bool { return uint64(e.Epoch) == epoch+1 })]; e.Reason != "switchover from a: test" {
		t.Fatalf("the history does not say why: %+v", e)
	}
}
