package admin

import "time"

// PauseFailoverRequest pauses automatic failover on all nodes, or resumes it if Resume is set.
type PauseFailoverRequest struct {
	Resume bool   `json:"resume,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// PauseFailoverResult is the failover state after a PauseFailoverRequest.
type PauseFailoverResult struct {
	Mode   string         `json:"mode"` // manual or automatic
	Paused *FailoverPause `json:"paused,omitempty"`
	// Confirmed lists the nodes that persisted the change. Unconfirmed lists those that did not
	// confirm in time; they receive the change once they are reachable.
	Confirmed   []string `json:"knows"`
	Unconfirmed []string `json:"silent,omitempty"`
}

// FailoverPause records when and why automatic failover was paused.
type FailoverPause struct {
	Since  time.Time `json:"since"`
	Reason string    `json:"reason,omitempty"`
	Node   string    `json:"node"` // the node that received the request
}

const (
	// QuorumPauseReason is the [FailoverPause.Reason] of the pause that a promotion has set.
	QuorumPauseReason = "promoted without a majority of the voters; ends when a majority is back"
	// QuorumPauseRemedy says how such a pause ends.
	QuorumPauseRemedy = "start or rebuild the missing nodes, which ends the pause"
)

// FailoverStatus is the state of a node's failure detection and automatic failover.
type FailoverStatus struct {
	Mode   string         `json:"mode"`
	Paused *FailoverPause `json:"paused,omitempty"`
	// The active's lease: live, dozing, lost, or "not asked for".
	Lease    string   `json:"lease,omitempty"`
	Suspects []string `json:"suspects,omitempty"` // nodes suspected to have failed
	// Why there is no failover although there is no active.
	Waiting string `json:"waiting,omitempty"`
	Sick    string `json:"sick,omitempty"` // why the application's probe fails
	// Scheduled is the switchover that this node will start if it is still the active at that time.
	Scheduled *ScheduledSwitchover `json:"scheduled,omitempty"`
}

// ScheduledSwitchover is a future switchover. The node that will hand over persists it.
type ScheduledSwitchover struct {
	At     time.Time `json:"at"`
	From   string    `json:"from,omitempty"`
	To     string    `json:"to,omitempty"` // empty selects the best standby at that time
	Reason string    `json:"reason,omitempty"`
}

// TargetText returns the target of the switchover for display.
func (s ScheduledSwitchover) TargetText() string {
	if s.To == "" {
		return "the best standby"
	}
	return s.To
}
