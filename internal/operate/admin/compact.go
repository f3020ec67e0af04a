package admin

import (
	"context"
	"net/http"
)

// PathCompact takes a POST of a CompactRequest. The last Event has a CompactResult.
const PathCompact = "/v1/compact"

// CompactRequest asks a node to compact all of its state.
type CompactRequest struct {
	Node string `json:"node,omitempty"` // default: the node that gets the request
}

// CompactResult is the result of a CompactRequest.
type CompactResult struct {
	Node        string `json:"node"`
	BytesBefore int64  `json:"bytes_before"` // of the state's tables
	BytesAfter  int64  `json:"bytes_after"`
}

// CompactHandler is an optional extension of Handler.
type CompactHandler interface {
	// Compact removes all deleted and overwritten rows from the files of a node's state.
	Compact(ctx context.Context, req CompactRequest, emit func(Event)) (CompactResult, error)
}

func serveCompact(mux *http.ServeMux, s *service, handler Handler) {
	h, ok := handler.(CompactHandler)
	if !ok {
		return
	}
	mux.HandleFunc(PathCompact, streamHandler(s, false, func(ctx context.Context, r CompactRequest, emit func(Event)) (Event, error) {
		out, err := h.Compact(ctx, r, emit)
		return Event{Compact: &out}, err
	}))
}

// Compact compacts the state of a node, and calls on with its progress.
func (c *Client) Compact(ctx context.Context, req CompactRequest, on func(Event)) (CompactResult, error) {
	end, err := c.postAndStream(ctx, PathCompact, req, on)
	if end.Compact == nil {
		return CompactResult{}, missingResultError(c.name, err)
	}
	return *end.Compact, err
}
