package backend

import "errors"

// ErrNeedsActive ends a command that a standby has tried under its lease, and must forward.
var ErrNeedsActive = errors.New("only the active can answer this read")

// StandbyLease lets a standby answer linearizable reads from its own state (R32).
type StandbyLease interface {
	// View returns a view for commands that have already arrived, or false if there is no lease. It
	// does not block.
	View() (LeasedView, bool)
	// CountLocal and CountForwarded count an answered read.
	CountLocal()
	CountForwarded()
}

// LeasedView is a standby's view under its lease. Its reads may fail with [ErrNeedsActive].
type LeasedView interface {
	View
	// Confirm reports whether the reads since its last call are linearizable. Their results must
	// not be used otherwise.
	Confirm() bool
}

// StandbyLeaseStatus describes a [StandbyLease] for INFO.
type StandbyLeaseStatus struct {
	State            string // "" if the setting is off
	Local, Forwarded uint64
}
