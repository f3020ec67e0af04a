package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
)

// JSONHandler returns a handler that decodes a JSON request, calls do, and encodes the JSON
// response.
func JSONHandler[In, Out any](do func(context.Context, In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		if r.Method == http.MethodPost {
			if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxPeerBody)).Decode(&in); err != nil {
				WriteError(w, http.StatusBadRequest, fmt.Errorf("decode request: %w", err))
				return
			}
		}
		out, err := do(r.Context(), in)
		if err != nil {
			WriteError(w, http.StatusConflict, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // the caller may have disconnected
	}
}

// WriteError writes an error response, with the code that replctl maps to an exit code.
func WriteError(w http.ResponseWriter, status int, err error) {
	e := Error{Code: admin.CodeFailed, Message: err.Error()}
	e.Reason, e.Remedy = refusal.Describe(err)
	var coded *admin.Error
	switch {
	case errors.As(err, &coded):
		e.Code = coded.Code
	case errors.Is(err, failover.ErrRefused):
		e.Code = admin.CodeRefused
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(e)
}

// Serve serves until ctx ends.
func Serve(ctx context.Context, s *http.Server, l net.Listener) error {
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	err := s.Serve(l)
	if ctx.Err() != nil || errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}
