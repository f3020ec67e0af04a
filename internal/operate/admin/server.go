package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"repld/internal/base/strictjson"
	"repld/wal"
)

const (
	maxRequestBytes = 64 << 10
	// A reason is stored in small files and in the token, and sent in heartbeats.
	maxReasonBytes = 1 << 10
)

// NewHandler serves the admin API from h. It logs each mutating request with its outcome.
//
// Mutating operations are detached from the request's context, so that a client that disconnects
// during a promotion does not leave the cluster without an active. Verify and queries are canceled
// when their client disconnects.
func NewHandler(h Handler, logger *slog.Logger) http.Handler {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	s := &service{h: h, logger: logger}
	mux := http.NewServeMux()
	mux.HandleFunc(PathStatus, s.jsonGETHandler(s.status))
	mux.HandleFunc(PathDiverged, s.jsonGETHandler(s.diverged))
	mux.HandleFunc(PathLog, s.jsonGETHandler(s.logFrames))
	mux.HandleFunc(PathReady, s.jsonGETHandler(s.ready))
	mux.HandleFunc(PathPromote, streamHandler(s, true, func(ctx context.Context, r PromoteRequest, emit func(Event)) (Event, error) {
		out, err := h.Promote(ctx, r, emit)
		return Event{Promote: &out}, err
	}))
	mux.HandleFunc(PathSwitchover, streamHandler(s, true, func(ctx context.Context, r SwitchoverRequest, emit func(Event)) (Event, error) {
		out, err := h.Switchover(ctx, r, emit)
		return Event{Promote: &out}, err
	}))
	mux.HandleFunc(PathDemote, streamHandler(s, true, func(ctx context.Context, r DemoteRequest, emit func(Event)) (Event, error) {
		return Event{}, h.Demote(ctx, r, emit)
	}))
	mux.HandleFunc(PathVerify, streamHandler(s, false, func(ctx context.Context, r VerifyRequest, emit func(Event)) (Event, error) {
		out, err := h.Verify(ctx, r, emit)
		return Event{Verify: &out}, err
	}))
	serveRecovery(mux, s, h)
	serveReceiptsAndDrills(mux, s, h)
	serveImportExport(mux, s, h)
	s.serveJournal(mux)
	serveMaintenance(mux, s, h)
	serveDiagnostics(mux, s, h)
	serveUsage(mux, s, h)
	serveMembership(mux, s, h)
	serveUpgrade(mux, s, h)
	serveFailback(mux, s, h)
	serveCompact(mux, s, h)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, http.StatusNotFound, &Error{Code: CodeUsage, Message: "no such path: " + r.URL.Path})
	})
	return mux
}

type service struct {
	h      Handler
	logger *slog.Logger
}

func (s *service) status(r *http.Request) (any, error) {
	local, err := boolParam(r, "local")
	if err != nil {
		return nil, err
	}
	return s.h.Status(r.Context(), local)
}

func (s *service) diverged(r *http.Request) (any, error) {
	out, err := s.h.DivergedSuffixes(r.Context())
	if out == nil {
		out = []DivergedSuffix{}
	}
	return out, err
}

func (s *service) logFrames(r *http.Request) (any, error) {
	from, err := lsnParam(r, "from")
	if err != nil {
		return nil, err
	}
	to, err := lsnParam(r, "to")
	if err != nil {
		return nil, err
	}
	out, err := s.h.LogFrames(r.Context(), from, to)
	if out == nil {
		out = []LogFrame{}
	}
	return out, err
}

func (s *service) ready(r *http.Request) (any, error) {
	if err := s.h.Ready(r.Context()); err != nil {
		return nil, &Error{Code: CodeDegraded, Message: err.Error()}
	}
	return map[string]bool{"ready": true}, nil
}

// jsonGETHandler returns a handler that responds to a GET with one JSON document.
func (s *service) jsonGETHandler(ask func(r *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodGet) {
			return
		}
		out, err := ask(r)
		if err != nil {
			fault := asError(err)
			writeError(w, httpStatusOf(fault.Code), fault)
			return
		}
		writeJSON(w, http.StatusOK, out)
	}
}

// streamHandler returns a handler that responds to a POST with a stream of events. If detach is
// set, the operation continues after the client disconnects.
func streamHandler[R any](s *service, detach bool, do func(ctx context.Context, req R, emit func(Event)) (Event, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodPost) {
			return
		}
		var req R
		if err := decodeRequest(w, r, &req); err != nil {
			writeError(w, http.StatusBadRequest, &Error{Code: CodeUsage, Message: err.Error()})
			return
		}
		ctx := r.Context()
		if detach {
			ctx = context.WithoutCancel(ctx)
		}
		events := newEventWriter(w)
		if detach && (events.failed || r.Context().Err() != nil) {
			s.logger.Warn("admin request not executed: the client has disconnected", "path", r.URL.Path, "request", requestText(req))
			// The request may be stale: this process may have been frozen while the client retried
			// on another node.
			return
		}
		if q, ok := any(req).(interface{ asks() bool }); ok && q.asks() {
			end, err := do(ctx, req, events.emit)
			events.finish(end, err)
			return
		}
		audited := func(error) {}
		if a, ok := s.h.(Auditor); ok {
			audited = a.Audit(requestCaller(r), strings.TrimPrefix(r.URL.Path, "/v1/"), requestText(req))
		}
		end, err := do(ctx, req, events.emit)
		audited(err)
		s.logger.Info("admin request done", "path", r.URL.Path, "request", requestText(req), "err", err)
		events.finish(end, err)
	}
}

func requestText(req any) string {
	text, err := json.Marshal(req)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func requireMethod(w http.ResponseWriter, r *http.Request, method string) bool {
	if r.Method == method || (method == http.MethodGet && r.Method == http.MethodHead) {
		return true
	}
	w.Header().Set("Allow", method)
	writeError(w, http.StatusMethodNotAllowed, &Error{Code: CodeUsage, Message: r.URL.Path + " takes " + method + ", not " + r.Method})
	return false
}

// decodeRequest reads one JSON object of limited size and rejects trailing data. An empty body is
// an empty request.
func decodeRequest(w http.ResponseWriter, r *http.Request, into any) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	if len(body) == 0 {
		return nil
	}
	if err := strictjson.Decode(body, into); err != nil {
		return fmt.Errorf("decode request: %w", err)
	}
	var given struct{ Reason string }
	if err := json.Unmarshal(body, &given); err != nil {
		return fmt.Errorf("decode request: %w", err)
	}
	if n := len(given.Reason); n > maxReasonBytes {
		return fmt.Errorf("reason of %d bytes is too long: at most %d are allowed", n, maxReasonBytes)
	}
	return nil
}

func lsnParam(r *http.Request, name string) (wal.LSN, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, &Error{Code: CodeUsage, Message: fmt.Sprintf("%s=%q is not an LSN", name, text)}
	}
	return wal.LSN(n), nil
}

func boolParam(r *http.Request, name string) (bool, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return false, nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, &Error{Code: CodeUsage, Message: fmt.Sprintf("%s=%q is not a boolean", name, text)}
	}
	return v, nil
}

// asError converts err to an *Error. An error without a code gets CodeFailed.
func asError(err error) *Error {
	var fault *Error
	if errors.As(err, &fault) {
		return &Error{Code: fault.Code, Message: err.Error()}
	}
	return &Error{Code: CodeFailed, Message: err.Error()}
}

func httpStatusOf(code string) int {
	switch code {
	case CodeUsage:
		return http.StatusBadRequest
	case CodeRefused:
		return http.StatusConflict
	case CodeNoActive, CodeDegraded:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

func writeError(w http.ResponseWriter, status int, e *Error) { writeJSON(w, status, e) }

func writeJSON(w http.ResponseWriter, status int, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		status, text = http.StatusInternalServerError, []byte(`{"code":"failed","error":"encode answer"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	// A failed write means that the client disconnected, so the error cannot be reported.
	_, _ = w.Write(append(text, '\n'))
}

func decode(r io.Reader, into any) error {
	if err := json.NewDecoder(r).Decode(into); err != nil {
		return &Error{Code: CodeFailed, Message: fmt.Sprintf("the node sent an invalid response: %v", err)}
	}
	return nil
}
