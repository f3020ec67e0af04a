package failover

import (
	"math/rand/v2"
	"testing"

	"repld/wal"
)

const tenth Mono = 100e6

// stableDetector returns node's detector at time 1 s, in a group with the active a, the standby b
// and the witness w. change modifies their heartbeats.
func stableDetector(node string, change func(*Beat)) *Detector {
	d := NewDetector(DetectorOptions{Node: node, Nodes: []string{"a", "b"}, Witnesses: []string{"w"}, Automatic: true, Interval: tenth, Suspect: 5 * tenth, Lease: 5 * tenth, StepDown: 50 * tenth})
	d.Step(Clock{Now: 10 * tenth})
	var self Self
	for name, role := range map[string]Role{"a": RoleActive, "b": RoleStandby, "w": RoleWitness} {
		b := Beat{Node: name, Role: role, Epoch: 2, Holder: "a", Position: wal.Position{LSN: 7}, End: 7}
		b.SetCondition(Condition{})
		if change(&b); name == node {
			self.Beat = b
		} else {
			d.Step(BeatHeard{Beat: b})
		}
	}
	d.Step(SelfChanged{Self: self})
	return d
}

// A node considers the group calm only if all nodes follow one active and have its log.
func TestCalm(t *testing.T) {
	of := func(node string, change func(*Beat)) func(*Beat) {
		return func(b *Beat) {
			if b.Node == node {
				change(b)
			}
		}
	}
	for name, change := range map[string]func(*Beat){
		"":                      func(*Beat) {},
		"a standby is behind":   of("b", func(b *Beat) { b.Position.LSN-- }),
		"a write is under way":  of("a", func(b *Beat) { b.End++ }),
		"no node is active":     of("a", func(b *Beat) { b.Role = RoleStandby }),
		"a candidate":           of("b", func(b *Beat) { b.Role = RoleCandidate }),
		"an older epoch":        of("w", func(b *Beat) { b.Epoch-- }),
		"another sync set":      of("b", func(b *Beat) { b.Sync.Version++ }),
		"a session is not open": of("b", func(b *Beat) { b.Linked = []string{"a"} }),
	} {
		for _, node := range []string{"a", "b", "w"} {
			if got := stableDetector(node, change).Calm(); got != (name == "") {
				t.Errorf("%q: %s finds it calm: %t", name, node, got)
			}
		}
	}
	for _, ob := range []DetectorEvent{LinkLost{Node: "w"}, LeaseChanged{Held: false}} {
		d := stableDetector("a", func(*Beat) {})
		if d.Step(ob); d.Calm() {
			t.Errorf("calm after %#v", ob)
		}
	}
}

// However long it has been quiesced, a voter rejects candidates within Lease of the active's last
// heartbeat (R14) and within Suspect of its process's last reply. It supports one as soon as both
// have expired and it has been awake for two intervals.
func TestDozed(t *testing.T) {
	const tick = tenth / 5
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		d := stableDetector("w", func(*Beat) {})
		beat := 10*tenth + Mono(r.IntN(1000))*tick
		vouched := beat - 2*tenth + Mono(r.IntN(60))*tick
		woke := max(beat, vouched) + Mono(r.IntN(50))*tick
		d.Step(Dozed{Now: beat, Vouched: func(string) Mono { return min(beat, vouched) }})
		d.Step(BeatHeard{Beat: d.peers["a"].beat})
		d.Step(Dozed{Now: woke, Vouched: func(string) Mono { return vouched }})
		now := woke
		for ; !d.Judge(Poll{Candidate: "b", Epoch: 2}).Support && now < woke+20*tenth; now += tick {
			d.Step(Clock{Now: now + tick})
		}
		if want := max(beat+5*tenth, vouched+5*tenth, woke+2*tenth); now != want {
			t.Fatalf("beat at %d ms, vouched for at %d, woke at %d: support at %d, want %d", beat.Milliseconds(), vouched.Milliseconds(), woke.Milliseconds(), now.Milliseconds(), want.Milliseconds())
		}
	}
}

// A series of pauses of this process causes no suspicion, although the first one wakes the group
// with most of the timeout used up. A process that is late all the time still detects a failure.
func TestPausesAfterWaking(t *testing.T) {
	for _, pause := range []Mono{tenth * 3 / 2, 2 * tenth, 30 * tenth} {
		d, now := stableDetector("b", func(*Beat) {}), 100*tenth
		d.Step(Dozed{Now: now, Vouched: func(string) Mono { return now - 5*tenth }})
		for ticks := 1; ticks <= maxDeferrals+1; ticks++ {
			now += pause
			d.Step(Clock{Now: now})
			if suspects := d.Suspects(); (suspects != nil) != (ticks > maxDeferrals) {
				t.Errorf("after %d pauses of %d ms, the suspects are %v", ticks, pause.Milliseconds(), suspects)
			}
		}
	}
}

// R14: a heartbeat that is read at the end of a pause, before the late tick, grants a whole lease.
func TestDetectorLeaseAfterPause(t *testing.T) {
	for pause := tenth + tenth/10; pause < 10*tenth; pause += tenth / 10 {
		d, heard := stableDetector("w", func(*Beat) {}), 10*tenth+pause
		for now := heard; now <= heard+5*tenth; now += tenth / 5 {
			d.Step(Clock{Now: now})
			if got := d.Judge(Poll{Candidate: "b", Epoch: 2}).Support; got != (now == heard+5*tenth) {
				t.Fatalf("%d ms after a pause of %d ms, support is %t", (now - heard).Milliseconds(), pause.Milliseconds(), got)
			}
		}
	}
}

// One heartbeat excuses one late tick, so a process that is always late detects a failure.
func TestDetectorWithOnlyLateTicks(t *testing.T) {
	for _, pause := range []Mono{tenth * 3 / 2, 3 * tenth, 30 * tenth} {
		d := stableDetector("b", func(*Beat) {})
		for tick := range Mono(10) {
			d.Step(Clock{Now: 10*tenth + tick*pause})
		}
		if suspects := d.Suspects(); len(suspects) != 2 {
			t.Errorf("with a tick every %d ms, the suspects are %v", pause.Milliseconds(), suspects)
		}
	}
}

// A pause of any length counts as maxStep intervals of a silence that began before it.
func TestDetectorDiscountsOwnPause(t *testing.T) {
	d, now := stableDetector("b", func(*Beat) {}), 100*tenth
	d.Step(Clock{Now: 11 * tenth})
	for silence := (1 + maxStep) * tenth; silence <= 5*tenth; silence += tenth {
		d.Step(Clock{Now: now})
		if suspects := d.Suspects(); (suspects != nil) != (silence == 5*tenth) {
			t.Errorf("after %d ms of silence, the suspects are %v", silence.Milliseconds(), suspects)
		}
		now += tenth
	}
}
