package admin

import (
	"context"
	"net/http"

	"repld/wal"
)

// PathRemove takes a node out of the cluster: POST RemoveRequest → Events; Result is a RemoveResult.
const PathRemove = "/v1/nodes/remove"

// RemoveRequest takes Node out of the cluster, for good.
type RemoveRequest struct {
	Node string `json:"node"`
	Plan bool   `json:"plan,omitempty"` // say what would follow, and change nothing
	// WithoutFailover: although nobody could take over afterwards.
	WithoutFailover bool `json:"without_failover,omitempty"`
}

// RemoveResult is what was done, or with Plan would be.
type RemoveResult struct {
	Node    string      `json:"node"`
	Plan    bool        `json:"plan,omitempty"`
	Allowed bool        `json:"allowed"`
	Already bool        `json:"already,omitempty"` // it had left before
	Reasons []string    `json:"reasons,omitempty"` // why it is refused
	Stay    []string    `json:"stay"`              // nodes of the cluster afterwards
	Sync    wal.SyncSet `json:"sync"`              // afterwards
	SyncWas wal.SyncSet `json:"sync_was"`
	Heirs   []string    `json:"heirs,omitempty"` // who would take over from the active afterwards: by itself, or in manual mode by a person's word
	Told    bool        `json:"told"`            // the node was there to learn of it
}

// PathAdd takes a node in: POST AddRequest → Events; Result is an AddResult.
const PathAdd = "/v1/nodes/add"

// AddRequest takes Node in, with an empty data directory.
type AddRequest struct {
	Node       string   `json:"node"`
	Addrs      []string `json:"addrs,omitempty"` // where the others reach it; none: where it was before it left
	Witness    bool     `json:"witness,omitempty"`
	Everywhere bool     `json:"everywhere,omitempty"` // it is added to all groups: of one that names its data nodes it is a witness
	Replaces   string   `json:"replaces,omitempty"`   // is removed for it; a witness is replaced by one
	Plan       bool     `json:"plan,omitempty"`
}

// AddResult is what was done, or with Plan would be.
type AddResult struct {
	Node     string      `json:"node"`
	Plan     bool        `json:"plan,omitempty"`
	Allowed  bool        `json:"allowed"`
	Already  bool        `json:"already,omitempty"` // it was a member before
	Reasons  []string    `json:"reasons,omitempty"` // why it is refused
	Witness  bool        `json:"witness,omitempty"`
	Replaces string      `json:"replaces,omitempty"`
	Nodes    []string    `json:"nodes"` // afterwards
	Sync     wal.SyncSet `json:"sync"`  // afterwards
	Join     []string    `json:"join"`  // for its configuration
}

// PathAddress gives a node other addresses: POST AddressRequest → Events; Result is an AddressResult.
const PathAddress = "/v1/nodes/address"

// AddressRequest says where the others reach Node from now on.
type AddressRequest struct {
	Node  string   `json:"node"`
	Addrs []string `json:"addrs"`
	Plan  bool     `json:"plan,omitempty"`
}

// AddressResult is what was done, or with Plan would be.
type AddressResult struct {
	Node    string   `json:"node"`
	Plan    bool     `json:"plan,omitempty"`
	Allowed bool     `json:"allowed"`
	Already bool     `json:"already,omitempty"`
	Reasons []string `json:"reasons,omitempty"` // why it is refused
	Was     []string `json:"was"`
	Addrs   []string `json:"addrs"`
}

// Stages of a Member.
const (
	StageJoining = "joining"
	StageMember  = "member"
	StageLeaving = "leaving"
	StageLeft    = "left"
)

// Member is what the cluster has decided about a node.
type Member struct {
	Node  string `json:"node"`
	Addr  string `json:"addr,omitempty"`
	Stage string `json:"stage"`           // member, leaving or left
	Vote  bool   `json:"vote"`            // it counts when the nodes decide who is active
	Waits string `json:"waits,omitempty"` // of one that leaves: for what
}

// Membership is what a Handler may do beyond: change who belongs to the cluster. NewHandler serves it when its Handler is one.
type Membership interface {
	Remove(ctx context.Context, req RemoveRequest, emit func(Event)) (RemoveResult, error)
	Add(ctx context.Context, req AddRequest, emit func(Event)) (AddResult, error)
	SetAddress(ctx context.Context, req AddressRequest, emit func(Event)) (AddressResult, error)
}

func serveMembership(mux *http.ServeMux, s *service, handler Handler) {
	if h, ok := handler.(Membership); ok {
		mux.HandleFunc(PathRemove, work(s, true, func(ctx context.Context, r RemoveRequest, emit func(Event)) (Event, error) {
			out, err := h.Remove(ctx, r, emit)
			return Event{Remove: &out}, err
		}))
		mux.HandleFunc(PathAdd, work(s, true, func(ctx context.Context, r AddRequest, emit func(Event)) (Event, error) {
			out, err := h.Add(ctx, r, emit)
			return Event{Add: &out}, err
		}))
		mux.HandleFunc(PathAddress, work(s, true, func(ctx context.Context, r AddressRequest, emit func(Event)) (Event, error) {
			out, err := h.SetAddress(ctx, r, emit)
			return Event{Address: &out}, err
		}))
	}
}

// Remove takes a node out of the cluster. A refusal returns the result with its reasons and an *Error of CodeRefused.
func (c *Client) Remove(ctx context.Context, req RemoveRequest, on func(Event)) (RemoveResult, error) {
	end, err := c.stream(ctx, PathRemove, req, on)
	if end.Remove == nil {
		return RemoveResult{}, noResult(c.name, err)
	}
	return *end.Remove, err
}

// Add takes a node in.
func (c *Client) Add(ctx context.Context, req AddRequest, on func(Event)) (AddResult, error) {
	end, err := c.stream(ctx, PathAdd, req, on)
	if end.Add == nil {
		return AddResult{}, noResult(c.name, err)
	}
	return *end.Add, err
}

// SetAddress gives a node other addresses.
func (c *Client) SetAddress(ctx context.Context, req AddressRequest, on func(Event)) (AddressResult, error) {
	end, err := c.stream(ctx, PathAddress, req, on)
	if end.Address == nil {
		return AddressResult{}, noResult(c.name, err)
	}
	return *end.Address, err
}
