package admin

import (
	"context"
	"net/http"

	"repld/wal"
)

// PathRemove removes a node from the cluster: POST RemoveRequest → Events; Result is a
// RemoveResult.
const PathRemove = "/v1/nodes/remove"

// RemoveRequest permanently removes Node from the cluster.
type RemoveRequest struct {
	Node string `json:"node"`
	Plan bool   `json:"plan,omitempty"` // dry run
	// WithoutFailover allows the removal even if no node could take over afterwards.
	WithoutFailover bool `json:"without_failover,omitempty"`
}

// RemoveResult describes a removal or its dry run.
type RemoveResult struct {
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

// PathAdd adds a node to the cluster: POST AddRequest → Events; Result is an AddResult.
const PathAdd = "/v1/nodes/add"

// AddRequest adds Node, which starts with an empty data directory.
type AddRequest struct {
	Node string `json:"node"`
	// Peer addresses; if empty, those the node had before it was removed.
	Addrs   []string `json:"addrs,omitempty"`
	Witness bool     `json:"witness,omitempty"`
	// The node is added to all groups, as a witness in those that list their data nodes.
	AllGroups bool `json:"everywhere,omitempty"`
	// The node to remove in exchange; a witness is replaced by a witness.
	Replaces string `json:"replaces,omitempty"`
	Plan     bool   `json:"plan,omitempty"`
}

// AddResult describes the addition of a node, or its dry run.
type AddResult struct {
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
}

// PathAddress changes a node's addresses: POST AddressRequest → Events; Result is an AddressResult.
const PathAddress = "/v1/nodes/address"

// AddressRequest sets the addresses at which other nodes reach Node.
type AddressRequest struct {
	Node  string   `json:"node"`
	Addrs []string `json:"addrs"`
	Plan  bool     `json:"plan,omitempty"`
}

// AddressResult describes an address change or its dry run.
type AddressResult struct {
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
	Stage      string `json:"stage"`           // one of the Stage… values
	Vote       bool   `json:"vote"`            // the node votes in elections
	WaitingFor string `json:"waits,omitempty"` // what the pending membership change is waiting for
}

// MembershipHandler is an optional extension of Handler that changes the cluster membership.
// NewHandler serves it if the Handler implements it.
type MembershipHandler interface {
	Remove(ctx context.Context, req RemoveRequest, emit func(Event)) (RemoveResult, error)
	Add(ctx context.Context, req AddRequest, emit func(Event)) (AddResult, error)
	SetAddress(ctx context.Context, req AddressRequest, emit func(Event)) (AddressResult, error)
}

func serveMembership(mux *http.ServeMux, s *service, handler Handler) {
	if h, ok := handler.(MembershipHandler); ok {
		mux.HandleFunc(PathRemove, streamHandler(s, true, func(ctx context.Context, r RemoveRequest, emit func(Event)) (Event, error) {
			out, err := h.Remove(ctx, r, emit)
			return Event{Remove: &out}, err
		}))
		mux.HandleFunc(PathAdd, streamHandler(s, true, func(ctx context.Context, r AddRequest, emit func(Event)) (Event, error) {
			out, err := h.Add(ctx, r, emit)
			return Event{Add: &out}, err
		}))
		mux.HandleFunc(PathAddress, streamHandler(s, true, func(ctx context.Context, r AddressRequest, emit func(Event)) (Event, error) {
			out, err := h.SetAddress(ctx, r, emit)
			return Event{Address: &out}, err
		}))
	}
}

// Remove removes a node from the cluster. A refusal returns the result with its reasons and an
// *Error with CodeRefused.
func (c *Client) Remove(ctx context.Context, req RemoveRequest, on func(Event)) (RemoveResult, error) {
	end, err := c.stream(ctx, PathRemove, req, on)
	if end.Remove == nil {
		return RemoveResult{}, noResult(c.name, err)
	}
	return *end.Remove, err
}

// Add adds a node to the cluster.
func (c *Client) Add(ctx context.Context, req AddRequest, on func(Event)) (AddResult, error) {
	end, err := c.stream(ctx, PathAdd, req, on)
	if end.Add == nil {
		return AddResult{}, noResult(c.name, err)
	}
	return *end.Add, err
}

// SetAddress changes a node's addresses.
func (c *Client) SetAddress(ctx context.Context, req AddressRequest, on func(Event)) (AddressResult, error) {
	end, err := c.stream(ctx, PathAddress, req, on)
	if end.Address == nil {
		return AddressResult{}, noResult(c.name, err)
	}
	return *end.Address, err
}
