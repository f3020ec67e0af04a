package admin

import (
	"time"

	"repld/wal"
)

// RemoveNodeRequest permanently removes Node from the cluster.
type RemoveNodeRequest struct {
	Node string `json:"node"`
	Plan bool   `json:"plan,omitempty"` // dry run
	// WithoutFailover allows the removal even if no node could take over afterwards.
	WithoutFailover bool `json:"without_failover,omitempty"`
	// ReplacedBy refuses the removal unless that member can take the place of Node. It needs
	// GroupPlacement.RecordsMoves.
	ReplacedBy string `json:"replaced_by,omitempty"`
}

// RemoveNodeResult describes a removal or its dry run.
type RemoveNodeResult struct {
	Node         string      `json:"node"`
	Plan         bool        `json:"plan,omitempty"`
	Allowed      bool        `json:"allowed"`
	Already      bool        `json:"already,omitempty"` // the node had already been removed
	Reasons      []string    `json:"reasons,omitempty"` // why it is refused
	Remaining    []string    `json:"stay"`              // members after the removal
	Sync         wal.SyncSet `json:"sync"`              // sync set after the removal
	PreviousSync wal.SyncSet `json:"sync_was"`
	// Nodes that could take over after the removal, automatically or by manual promotion.
	Successors []string `json:"heirs,omitempty"`
	// The removed node was reachable and was notified.
	Notified bool `json:"told"`
}

// AddNodeRequest adds Node, which starts with an empty data directory.
type AddNodeRequest struct {
	Node string `json:"node"`
	// Peer addresses; if empty, those the node had before it was removed.
	Addrs   []string `json:"addrs,omitempty"`
	Witness bool     `json:"witness,omitempty"`
	// The node is added to all groups, as a witness in those that list their data nodes.
	AllGroups bool `json:"everywhere,omitempty"`
	// The node to remove in exchange; a witness is replaced by a witness.
	Replaces string `json:"replaces,omitempty"`
	// InPlaceOf records a replacement like Replaces, but leaves the removal to the caller. It needs
	// GroupPlacement.RecordsMoves.
	InPlaceOf string `json:"in_place_of,omitempty"`
	Plan      bool   `json:"plan,omitempty"`
}

// AddNodeResult describes the addition of a node, or its dry run.
type AddNodeResult struct {
	Node     string      `json:"node"`
	Plan     bool        `json:"plan,omitempty"`
	Allowed  bool        `json:"allowed"`
	Already  bool        `json:"already,omitempty"` // the node was already a member
	Reasons  []string    `json:"reasons,omitempty"` // why it is refused
	Witness  bool        `json:"witness,omitempty"`
	Replaces string      `json:"replaces,omitempty"`
	Nodes    []string    `json:"nodes"` // members after the change
	Sync     wal.SyncSet `json:"sync"`  // sync set after the change
	Join     []string    `json:"join"`  // join addresses for the new node's configuration
	// Delay is the apply delay that the node inherits from the one that it replaces.
	Delay time.Duration `json:"apply_delay_ns,omitempty"`
	// Copy is set in the dry run for a data node that has not begun to join.
	Copy *CopyEstimate `json:"copy,omitempty"`
}

// SetAddressRequest sets the addresses at which other nodes reach Node.
type SetAddressRequest struct {
	Node  string   `json:"node"`
	Addrs []string `json:"addrs"`
	Plan  bool     `json:"plan,omitempty"`
}

// SetAddressResult describes an address change or its dry run.
type SetAddressResult struct {
	Node     string   `json:"node"`
	Plan     bool     `json:"plan,omitempty"`
	Allowed  bool     `json:"allowed"`
	Already  bool     `json:"already,omitempty"`
	Reasons  []string `json:"reasons,omitempty"` // why it is refused
	Previous []string `json:"was"`
	Addrs    []string `json:"addrs"`
}

// Stages of a Member.
const (
	StageJoining = "joining"
	StageMember  = "member"
	StageLeaving = "leaving"
	StageLeft    = "left"
)

// Member is a node's entry in the cluster membership.
type Member struct {
	Node       string `json:"node"`
	Addr       string `json:"addr,omitempty"`
	Stage      string `json:"stage"` // one of the Stage… values
	Vote       bool   `json:"vote"`  // the node votes in elections
	Witness    bool   `json:"witness,omitempty"`
	WaitingFor string `json:"waits,omitempty"` // what the pending membership change is waiting for
}
