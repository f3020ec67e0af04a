package failover

import (
	"testing"

	"repld/wal"
)

func TestOnlyFailuresCountForBackoff(t *testing.T) {
	// Each function returns what c hears when the epoch of the active a ends.
	for name, c := range map[string]struct {
		end    func(a Beat) []DetectorEvent
		counts bool
	}{
		"switchover": {func(Beat) []DetectorEvent { return nil }, false},
		"switchover and exit": {func(a Beat) []DetectorEvent {
			a.Role, a.Epoch = RoleStandby, a.Epoch+1
			return []DetectorEvent{BeatHeard{a}, LinkLost{"a"}, LinkRefused{"a"}}
		}, false},
		"planned stop": {func(a Beat) []DetectorEvent {
			a.Role, a.PlannedStop = RoleStandby, true
			return []DetectorEvent{BeatHeard{a}, LinkLost{"a"}, LinkRefused{"a"}}
		}, false},
		"step-down": {func(a Beat) []DetectorEvent {
			a.Role = RoleStandby
			return []DetectorEvent{BeatHeard{a}}
		}, true},
		"crash": {func(Beat) []DetectorEvent {
			return []DetectorEvent{LinkLost{"a"}, LinkRefused{"a"}}
		}, true},
	} {
		d := NewDetector(DetectorOptions{
			Node: "c", Nodes: []string{"a", "b", "c"}, Automatic: true,
			Interval: 1e8, Suspect: 5e8, Backoff: 30e9,
		})
		for e := wal.Epoch(1); e < 10; e++ {
			a := Beat{Node: "a", Role: RoleActive, Epoch: e, Holder: "a"}
			d.Step(Clock{Now: Mono(e) * 1e8})
			d.Step(SelfChanged{Self{Beat: Beat{Role: RoleStandby, Epoch: e, Holder: "a"}}})
			d.Step(BeatHeard{a})
			for _, event := range c.end(a) {
				d.Step(event)
			}
		}
		if wait := d.backoff(); (wait > 0) != c.counts {
			t.Errorf("%s: the next election waits %d ms", name, wait.Milliseconds())
		}
	}
}
