package rules

import "slices"

// Seal keeps a machine from opening a group until an attempt to restore it has an outcome.
type Seal struct {
	Attempt     string `json:"attempt"`
	History     string `json:"history"` // of the restored copy
	Coordinator string `json:"coordinator"`
	Addr        string `json:"addr"` // of the coordinator
}

// Ledger is a machine's durable part in the restores of one group. Its methods return a new value.
type Ledger struct {
	Seals []Seal `json:"seals,omitempty"`
	// Pending is the attempt that this machine coordinates, and Finished has the ids of its last
	// ones before that.
	Pending  Seal     `json:"pending,omitzero"`
	Finished []string `json:"finished,omitempty"`
	// Replaced has the histories that committed attempts have replaced.
	Replaced []string `json:"replaced,omitempty"`
}

// maxFinished is how many attempts a sealed machine can miss, and still learn its outcome.
const maxFinished = 256

// Outcome is a coordinator's answer about an attempt. A commit differs from an abort only in
// Replaced.
type Outcome struct {
	Finished bool     `json:"finished"`
	Replaced []string `json:"replaced,omitempty"`
}

// Seal adds a seal.
func (l Ledger) Seal(s Seal) Ledger {
	if !slices.Contains(l.Seals, s) {
		l.Seals = append(slices.Clip(l.Seals), s)
	}
	return l
}

// Lift removes a seal if its attempt has finished.
func (l Ledger) Lift(s Seal, o Outcome) Ledger {
	if o.Finished {
		l.Replaced = sortedSet(l.Replaced, o.Replaced)
		l.Seals = slices.DeleteFunc(slices.Clone(l.Seals), func(other Seal) bool { return other == s })
	}
	return l
}

// Begin starts an attempt, and seals the coordinator.
func (l Ledger) Begin(s Seal) Ledger {
	l.Pending = s
	return l.Seal(s)
}

// Finish ends the pending attempt. replaces is that of its branch, or nil if it has not committed.
func (l Ledger) Finish(replaces []string) Ledger {
	l = l.Lift(l.Pending, Outcome{Finished: true, Replaced: replaces})
	kept := l.Finished[max(0, len(l.Finished)-maxFinished+1):]
	l.Finished = append(slices.Clip(kept), l.Pending.Attempt)
	l.Pending = Seal{}
	return l
}

// Outcome returns what this machine knows about an attempt that it has coordinated.
func (l Ledger) Outcome(attempt string) Outcome {
	return Outcome{Finished: slices.Contains(l.Finished, attempt), Replaced: l.Replaced}
}

// Attempts returns the ids of the attempts that this machine knows to have coordinated.
func (l Ledger) Attempts() []string { return sortedSet(l.Finished, []string{l.Pending.Attempt}) }
