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

// PathAdd has a node come back that was removed: POST AddRequest → Events; Result is an AddResult.
const PathAdd = "/v1/nodes/add"

// AddRequest has Node come back, with an empty data directory.
type AddRequest struct {
	Node string `json:"node"`
}

// AddResult says that it is a member.
type AddResult struct {
	Node    string `json:"node"`
	Already bool   `json:"already,omitempty"` // it was one before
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
	Stage string `json:"stage"`           // member, leaving or left
	Vote  bool   `json:"vote"`            // it counts when the nodes decide who is active
	Waits string `json:"waits,omitempty"` // of one that leaves: for what
}

// Membership is what a Handler may do beyond: change who belongs to the cluster. NewHandler serves it when its Handler is one.
type Membership interface {
	Remove(ctx context.Context, req RemoveRequest, emit func(Event)) (RemoveResult, error)
	Add(ctx context.Context, req AddRequest, emit func(Event)) (AddResult, error)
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

// Add has a node come back that was removed.
func (c *Client) Add(ctx context.Context, req AddRequest, on func(Event)) (AddResult, error) {
	end, err := c.stream(ctx, PathAdd, req, on)
	if end.Add == nil {
		return AddResult{}, noResult(c.name, err)
	}
	return *end.Add, err
}
