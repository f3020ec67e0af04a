package admin

import (
	"context"
	"net/http"
	"time"
)

// PathFailback takes a POST of a FailbackRequest. The last Event has a Failback.
const PathFailback = "/v1/failback"

// FailbackRequest changes where the active role returns to. An empty one changes nothing.
type FailbackRequest struct {
	Prefer  string `json:"prefer,omitempty"`  // the new preferred node
	Drain   string `json:"drain,omitempty"`   // a node that receives no failback until it restarts
	Undrain string `json:"undrain,omitempty"` // a node whose drain ends
}

func (r FailbackRequest) asks() bool { return r == FailbackRequest{} }

// Failback describes where the active role of a group returns to.
type Failback struct {
	Preferred string        `json:"preferred,omitempty"` // empty if there is no failback
	After     time.Duration `json:"take_back_ns,omitempty"`
	Drained   []string      `json:"drained,omitempty"`
}

// FailbackHandler is an optional extension of Handler.
type FailbackHandler interface {
	Failback(ctx context.Context, req FailbackRequest, emit func(Event)) (Failback, error)
}

func serveFailback(mux *http.ServeMux, s *service, handler Handler) {
	if h, ok := handler.(FailbackHandler); ok {
		mux.HandleFunc(PathFailback, streamHandler(s, true, func(ctx context.Context, r FailbackRequest, emit func(Event)) (Event, error) {
			out, err := h.Failback(ctx, r, emit)
			return Event{Failback: &out}, err
		}))
	}
}

// Failback changes or reads where the active role returns to.
func (c *Client) Failback(ctx context.Context, req FailbackRequest) (Failback, error) {
	end, err := c.postAndStream(ctx, PathFailback, req, nil)
	return ValueOrZero(end.Failback), err
}
