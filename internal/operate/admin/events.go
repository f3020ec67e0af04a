package admin

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// readEvents reads one JSON event per line until one has Done set. It fails if a line exceeds
// maxEventBytes or the stream ends early. If the final event carries a code, readEvents returns
// both the event and an *Error.
func readEvents(r io.Reader, on func(Event)) (Event, error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 4096), maxEventBytes)
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			continue
		}
		var e Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return Event{}, &Error{Code: CodeFailed, Message: fmt.Sprintf("the node sent an invalid event: %v", err)}
		}
		if e.Done {
			return e, eventError(e)
		}
		if on != nil {
			on(e)
		}
	}
	cause := lines.Err()
	if cause == nil {
		cause = io.ErrUnexpectedEOF
	}
	return Event{}, &Error{Code: CodeFailed, Unanswered: true,
		Message: fmt.Sprintf("the connection closed before the node reported the outcome (check replctl status): %v", cause)}
}

func eventError(e Event) error {
	if e.Code == "" && e.Error == "" {
		return nil
	}
	code := e.Code
	if code == "" {
		code = CodeFailed
	}
	return &Error{Code: code, Message: e.Error}
}

// eventWriter streams events to a client. After a write fails because the client disconnected, it
// drops further events. The operation continues, so that a promotion is not left half done.
type eventWriter struct {
	w      http.ResponseWriter
	flush  *http.ResponseController
	failed bool
}

func newEventWriter(w http.ResponseWriter) *eventWriter {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.WriteHeader(http.StatusOK)
	e := &eventWriter{w: w, flush: http.NewResponseController(w)}
	e.recordResult(e.flush.Flush()) // send the headers now, before the client's header timeout
	return e
}

func (e *eventWriter) emit(ev Event) {
	if e.failed {
		return
	}
	text, err := json.Marshal(ev)
	if err == nil {
		_, err = e.w.Write(append(text, '\n'))
	}
	if err == nil {
		err = e.flush.Flush()
	}
	e.recordResult(err)
}

func (e *eventWriter) recordResult(err error) {
	e.failed = err != nil && !errors.Is(err, http.ErrNotSupported)
}

// finish sends the last event, with err as its failure.
func (e *eventWriter) finish(ev Event, err error) {
	ev.Done = true
	if err != nil {
		fault := asError(err)
		ev.Code, ev.Error = fault.Code, fault.Message
	}
	e.emit(ev)
}
