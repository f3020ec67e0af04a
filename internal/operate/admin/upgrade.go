package admin

import (
	"context"
	"net/http"
)

// PathFinalize takes a POST of a FinalizeRequest. The last Event has a FinalizeResult.
const PathFinalize = "/v1/upgrade/finalize"

// FinalizeRequest asks the active to raise the state to the latest version.
type FinalizeRequest struct {
	Plan bool `json:"plan,omitempty"` // only check that it is possible
}

// FinalizeResult is the result of a FinalizeRequest.
type FinalizeResult struct {
	Version    int          `json:"version"`
	Already    bool         `json:"already"` // the state had this version before
	Plan       bool         `json:"plan,omitempty"`
	Converting []Conversion `json:"converting,omitempty"`
}

// FormatStatus describes the version of the state.
type FormatStatus struct {
	Version    int          `json:"version"`
	Latest     int          `json:"latest"` // the version after replctl upgrade finalize
	Converting []Conversion `json:"converting,omitempty"`
}

// Conversion is an unfinished background conversion of existing data.
type Conversion struct {
	Name    string  `json:"name"`
	Percent float64 `json:"percent"`
	Error   string  `json:"error,omitempty"` // why the last attempt failed
}

// UpgradeHandler is an optional extension of Handler.
type UpgradeHandler interface {
	// FinalizeUpgrade raises the state version, if every data node can read the latest one.
	FinalizeUpgrade(ctx context.Context, req FinalizeRequest, emit func(Event)) (FinalizeResult, error)
}

func serveUpgrade(mux *http.ServeMux, s *service, handler Handler) {
	h, ok := handler.(UpgradeHandler)
	if !ok {
		return
	}
	mux.HandleFunc(PathFinalize, streamHandler(s, true, func(ctx context.Context, r FinalizeRequest, emit func(Event)) (Event, error) {
		out, err := h.FinalizeUpgrade(ctx, r, emit)
		return Event{Finalize: &out}, err
	}))
}

// FinalizeUpgrade raises the state to the latest version.
func (c *Client) FinalizeUpgrade(ctx context.Context, req FinalizeRequest) (FinalizeResult, error) {
	end, err := c.postAndStream(ctx, PathFinalize, req, nil)
	if end.Finalize == nil {
		return FinalizeResult{}, missingResultError(c.name, err)
	}
	return *end.Finalize, err
}
