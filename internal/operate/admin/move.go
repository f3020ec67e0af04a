package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"repld/wal"
)

const (
	PathImport = "/v1/import" // POST an RDB file, with an ImportRequest in the query → Events; Result is an ImportResult
	PathFollow = "/v1/follow" // POST FollowRequest → Events; Result is a FollowResult
	PathExport = "/v1/export" // GET, with an ExportRequest in the query → an RDB file; the trailer trailerExport is an ExportResult
)

// trailerExport comes behind a file: without it the file is not whole.
const trailerExport = "Repld-Export"

// ImportRequest asks the active to take in a file of Redis.
type ImportRequest struct {
	Name     string `json:"name"`
	Merge    bool   `json:"merge,omitempty"`     // into a state that has keys
	LeaveOut bool   `json:"leave_out,omitempty"` // what cannot be kept, instead of refusing the file
}

// ImportResult is what the active has taken in.
type ImportResult struct {
	Keys      int64   `json:"keys"`
	Libraries int64   `json:"libraries,omitempty"` // of functions
	Expired   int64   `json:"expired,omitempty"`   // keys whose time was over
	LeftOut   int64   `json:"left_out,omitempty"`
	Seconds   float64 `json:"seconds"`
}

// ExportRequest asks a node for its state as a file of Redis.
type ExportRequest struct {
	Times bool `json:"times,omitempty"` // fields of hashes keep their times to live: for Redis 7.4 and later
}

// ExportResult is what a file holds.
type ExportResult struct {
	Node  string  `json:"node"`
	LSN   wal.LSN `json:"lsn"` // the file is no older than that
	Keys  int64   `json:"keys"`
	Bytes int64   `json:"bytes"`
	Error string  `json:"error,omitempty"`
}

// What a FollowRequest may ask for.
const (
	FollowBegin    = "begin"     // take over what a Redis has, and follow it; one that is followed already goes on
	FollowStatus   = "status"    // tell how far that is
	FollowCutOver  = "cut-over"  // clients write here from now on, and not there
	FollowHandBack = "hand-back" // clients write to a Redis that follows the active from now on, and not here
	FollowAbort    = "abort"     // end following, and remove what came from there

	// FollowForceAbort aborts even if an interrupted cut-over or hand-back cannot be rolled back.
	FollowForceAbort = "force-abort"
)

// FollowRequest is about a running Redis that the active follows. Its files are read by whichever node is the active.
type FollowRequest struct {
	Do           string `json:"do"`
	Addr         string `json:"addr,omitempty"`
	User         string `json:"user,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
	TLS          bool   `json:"tls,omitempty"`
	CA           string `json:"ca,omitempty"`
	// Announce is where the Redis reaches the active. With begin its Sentinels may cut over; with that or cut-over it follows this cluster afterwards.
	Announce string `json:"announce,omitempty"`
}

// asks reports whether it changes nothing, and is no news.
func (r FollowRequest) asks() bool { return r.Do == FollowStatus }

// FollowResult is how far a Redis is followed.
type FollowResult struct {
	Done       bool      `json:"done,omitempty"` // cut over, or given up: nothing is followed any more
	Source     string    `json:"source,omitempty"`
	HandedBack bool      `json:"handed_back,omitempty"` // writes were given to Source
	Loading    bool      `json:"loading"`               // its file: clients cannot read yet
	Linked     bool      `json:"linked"`                // each of its changes comes at once
	Read       int64     `json:"read"`                  // of the file, bytes
	Size       int64     `json:"size"`                  // 0: not known
	Since      time.Time `json:"since,omitzero"`
	Offset     int64     `json:"offset"` // in its stream, up to which all is committed
	Behind     int64     `json:"behind"` // bytes of its stream; -1: not known
	Problem    string    `json:"problem,omitempty"`
}

// Moves is what a Handler may do beyond: moving in and out. NewHandler serves it when its Handler is one.
type Moves interface {
	// Import reads a file of Redis to its end into the state.
	Import(ctx context.Context, req ImportRequest, file io.Reader) (ImportResult, error)
	// Follow begins, tells of, and ends following a running Redis.
	Follow(ctx context.Context, req FollowRequest, emit func(Event)) (FollowResult, error)
	// Export writes the state, as it is at one moment.
	Export(ctx context.Context, req ExportRequest, file io.Writer) (ExportResult, error)
}

func serveMoves(mux *http.ServeMux, s *service, handler Handler) {
	h, ok := handler.(Moves)
	if !ok {
		return
	}
	mux.HandleFunc(PathImport, func(w http.ResponseWriter, r *http.Request) {
		if !allow(w, r, http.MethodPost) {
			return
		}
		req, err := importOf(r.URL.Query())
		if err == nil {
			err = http.NewResponseController(w).EnableFullDuplex()
		}
		if err != nil {
			writeError(w, http.StatusBadRequest, &Error{Code: CodeUsage, Message: err.Error()})
			return
		}
		audited := func(error) {}
		if a, ok := s.h.(Auditor); ok {
			audited = a.Audit(caller(r), strings.TrimPrefix(r.URL.Path, "/v1/"), requestText(req))
		}
		events := newEventWriter(w)
		out, err := h.Import(r.Context(), req, r.Body)
		audited(err)
		s.logger.Info("admin request done", "path", r.URL.Path, "request", requestText(req), "err", err)
		events.finish(Event{Import: &out}, err)
		_, _ = io.Copy(io.Discard, r.Body) // who sends reads the answer first
	})
	mux.HandleFunc(PathFollow, work(s, true, func(ctx context.Context, r FollowRequest, emit func(Event)) (Event, error) {
		out, err := h.Follow(ctx, r, emit)
		return Event{Follow: &out}, err
	}))
	mux.HandleFunc(PathExport, func(w http.ResponseWriter, r *http.Request) {
		if !allow(w, r, http.MethodGet) {
			return
		}
		times, err := flagParam(r, "times")
		if err != nil {
			writeError(w, http.StatusBadRequest, asError(err))
			return
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Trailer", trailerExport)
		out, err := h.Export(r.Context(), ExportRequest{Times: times}, w)
		if err != nil {
			out.Error = err.Error()
		}
		w.Header().Set(trailerExport, url.QueryEscape(requestText(out)))
	})
}

func (r ImportRequest) query() string {
	q := url.Values{"name": {r.Name}}
	if r.Merge {
		q.Set("merge", "1")
	}
	if r.LeaveOut {
		q.Set("leave_out", "1")
	}
	return q.Encode()
}

// Path is where the request goes, for who passes it on.
func (r ImportRequest) Path() string { return PathImport + "?" + r.query() }

func importOf(q url.Values) (r ImportRequest, err error) {
	for name := range q {
		switch name {
		case "name":
			r.Name = q.Get(name)
		case "merge":
			r.Merge, err = strconv.ParseBool(q.Get(name))
		case "leave_out":
			r.LeaveOut, err = strconv.ParseBool(q.Get(name))
		default:
			err = errors.New("not known")
		}
		if err != nil {
			return r, fmt.Errorf("parameter %s: %w", name, err)
		}
	}
	return r, nil
}

// Import has the active take in a file.
func (c *Client) Import(ctx context.Context, req ImportRequest, file io.Reader) (ImportResult, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://repld"+c.prefix+req.Path(), io.NopCloser(file))
	if err != nil {
		return ImportResult{}, fmt.Errorf("request to %s: %w", c.name, err)
	}
	resp, err := c.do(r)
	if err != nil {
		return ImportResult{}, err
	}
	defer resp.Body.Close()
	end, err := readEvents(resp.Body, nil)
	if end.Import == nil {
		return ImportResult{}, noResult(c.name, err)
	}
	return *end.Import, err
}

// Follow asks for one of the things that Follow… name.
func (c *Client) Follow(ctx context.Context, req FollowRequest, on func(Event)) (FollowResult, error) {
	end, err := c.stream(ctx, PathFollow, req, on)
	if end.Follow == nil {
		return FollowResult{}, noResult(c.name, err)
	}
	return *end.Follow, err
}

// Export copies the node's state into file.
func (c *Client) Export(ctx context.Context, req ExportRequest, file io.Writer) (out ExportResult, err error) {
	path := PathExport
	if req.Times {
		path += "?times=1"
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://repld"+c.prefix+path, nil)
	if err != nil {
		return out, fmt.Errorf("request to %s: %w", c.name, err)
	}
	resp, err := c.do(r)
	if err != nil {
		return out, err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(file, resp.Body); err != nil {
		return out, fmt.Errorf("the exported file is incomplete: %w", err)
	}
	text, err := url.QueryUnescape(resp.Trailer.Get(trailerExport))
	if err == nil {
		err = json.Unmarshal([]byte(text), &out)
	}
	if err != nil {
		return out, fmt.Errorf("the exported file is incomplete: the response from the node at %s ended early", c.name)
	}
	if out.Error != "" {
		return out, &Error{Code: CodeFailed, Message: out.Error}
	}
	return out, nil
}
