package admin

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"repld/internal/operate/events"
	"repld/wal"
)

// PathEvents streams the event journal: GET ?since=SEQ&limit=N&follow=1 → one JSON [events.Event]
// per line.
const PathEvents = "/v1/events"

// Epoch describes one grant of the token that was, or may have been, used.
type Epoch struct {
	Epoch  wal.Epoch    `json:"epoch"`
	Holder string       `json:"holder"`
	Time   time.Time    `json:"time,omitzero"` // time of the epoch's first record
	Reason string       `json:"reason,omitempty"`
	From   wal.Position `json:"from"` // end of the log when the epoch began
	// LSN of the first record; 0 if no inspected log has a record of the epoch.
	Start wal.LSN `json:"start,omitempty"`
	// Records up to the next epoch or the end of the log.
	Records uint64      `json:"records"`
	Sync    wal.SyncSet `json:"sync"`
	// Start of the range that was discarded with consent.
	LostFrom wal.LSN `json:"lost_from,omitempty"`
	LostTo   wal.LSN `json:"lost_to,omitempty"`
	// Time from candidate to active; 0 if unknown.
	Millis float64 `json:"took_ms,omitempty"`
	// Restored marks the epoch that a restore has reserved, and the first that served after it.
	Restored bool `json:"restored,omitempty"`
	// Source of this entry: log, tenure or journal.
	Source string `json:"source"`
	// Nodes that did not respond; they may know more about this and other epochs.
	Unreachable []string `json:"unheard,omitempty"`
}

// Journal returns the events after seq, oldest first, and a channel that is closed when more
// arrive. If limit is not 0, it returns only the newest limit events.
type Journal func(seq uint64, limit int) ([]events.Event, <-chan struct{})

// HandleEvents makes s serve [PathEvents] from j.
func HandleEvents(s *Server, j Journal) {
	s.routes[PathEvents] = route{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodGet) {
			return
		}
		if err := streamEvents(w, r, j); err != nil {
			writeFailure(w, err)
		}
	})}
}

// streamEvents writes all existing events and, with follow, new ones until the client disconnects.
// It returns an error only for an invalid request, before it has written anything.
func streamEvents(w http.ResponseWriter, r *http.Request, j Journal) error {
	since, err := lsnParam(r.URL.Query(), "since") // a sequence number parses like an LSN
	if err != nil {
		return err
	}
	follow, err := boolParam(r.URL.Query(), "follow")
	if err != nil {
		return err
	}
	limit := 0
	if text := r.URL.Query().Get("limit"); text != "" {
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 {
			return &Error{Code: CodeUsage, Message: fmt.Sprintf("limit=%q is not a number above 0", text)}
		}
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	out := json.NewEncoder(w)
	at := uint64(since)
	for {
		all, more := j(at, limit)
		for _, e := range all {
			if out.Encode(e) != nil {
				return nil // the client disconnected
			}
			at = e.Seq
		}
		limit = 0 // the limit does not apply to new events
		if f, ok := w.(http.Flusher); ok {
			f.Flush()
		}
		if !follow || more == nil {
			return nil
		}
		select {
		case <-more:
		case <-r.Context().Done():
			return nil
		}
	}
}

// EventsRequest selects events from the journal.
type EventsRequest struct {
	Since  uint64 // only events with a higher number
	Limit  int    // maximum number of existing events, keeping the newest; 0 means all
	Follow bool   // stream new events until the context is done
}

// Events calls on for each event, oldest first.
func (c *Client) Events(ctx context.Context, q EventsRequest, on func(events.Event) error) error {
	v := url.Values{"since": {strconv.FormatUint(q.Since, 10)}}
	if q.Limit > 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Follow {
		v.Set("follow", "1")
	}
	body, err := c.getBody(ctx, PathEvents+"?"+v.Encode())
	if err != nil {
		return err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	lines.Buffer(make([]byte, 0, 4096), maxEventBytes)
	for lines.Scan() {
		var e events.Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return &Error{Code: CodeFailed, Message: fmt.Sprintf("the node sent an invalid event: %v", err)}
		}
		if err := on(e); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil && ctx.Err() == nil {
		return &Error{Code: CodeFailed, Message: fmt.Sprintf("the node's answer ended early: %v", err)}
	}
	return nil
}
