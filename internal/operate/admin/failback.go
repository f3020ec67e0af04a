package admin

import "time"

// FailbackRequest changes where the active role returns to. An empty one changes nothing.
type FailbackRequest struct {
	Prefer  string `json:"prefer,omitempty"`  // the new preferred node
	Drain   string `json:"drain,omitempty"`   // a node that receives no failback until it restarts
	Undrain string `json:"undrain,omitempty"` // a node whose drain ends
}

// Failback describes where the active role of a group returns to.
type Failback struct {
	Preferred string        `json:"preferred,omitempty"` // empty if there is no failback
	After     time.Duration `json:"take_back_ns,omitempty"`
	Drained   []string      `json:"drained,omitempty"`
}
