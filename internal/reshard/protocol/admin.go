package protocol

import (
	"time"

	"repld/internal/operate/admin"
)

// Action is what a [ControlRequest] asks for.
type Action string

// The actions.
const (
	DoPlan    Action = "plan"
	DoStart   Action = "start"
	DoStatus  Action = "status"
	DoCheck   Action = "check"
	DoCutOver Action = "cut-over"
	DoAbort   Action = "abort"
	DoRetire  Action = "retire"
)

// ControlRequest is what an operator asks of the coordinator.
type ControlRequest struct {
	Do Action `json:"do"`

	From           []string `json:"from,omitempty"` // client addresses of the old cluster
	Credentials    string   `json:"credentials,omitempty"`
	OwnCredentials string   `json:"own_credentials,omitempty"`
	Rate           *int64   `json:"rate,omitempty"`
	Plan           *Plan    `json:"plan,omitempty"` // if set, the clusters are not discovered

	Timeout time.Duration `json:"timeout,omitempty"`
	Force   bool          `json:"force,omitempty"`
}

// Status is the result of [Control].
type Status struct {
	ID       string       `json:"id,omitempty"`
	Phase    Phase        `json:"phase,omitempty"`
	Attempt  Attempt      `json:"attempt,omitempty"`
	Plan     Plan         `json:"plan"`
	Sources  []GroupState `json:"sources"`
	Targets  []GroupState `json:"targets"`
	Refusals []string     `json:"refusals,omitempty"`
	// All scans have ended, and a recent page was exact.
	CaughtUp        bool    `json:"caught_up"`
	ExpectedSeconds float64 `json:"expected_seconds,omitempty"`
	PauseSeconds    float64 `json:"pause_seconds,omitempty"` // of the last attempt
}

// LocalRequest concerns one group, without the coordinator.
type LocalRequest struct {
	Release       bool `json:"release,omitempty"` // otherwise it only reads the state
	Plan          bool `json:"plan,omitempty"`    // dry run: fail as the release would
	AllowDataLoss bool `json:"allow_data_loss,omitempty"`
}

// Control goes to the first group of the new cluster.
var Control = admin.Op[ControlRequest, Status]{
	Path: "/v1/reshard", Field: "reshard", RunsOn: admin.ActiveNode, MinProtocol: 5, Detached: true,
	ReadOnly: func(r ControlRequest) bool { return r.Do == DoPlan || r.Do == DoStatus },
}

// Local goes to any group.
var Local = admin.Op[LocalRequest, GroupState]{
	Path: "/v1/reshard/group", Field: "group", RunsOn: admin.ActiveNode, MinProtocol: 5, Detached: true,
	ReadOnly: func(r LocalRequest) bool { return !r.Release || r.Plan },
}
