package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"repld/wal"
)

const (
	maxResponseBytes = 64 << 20 // size limit of a JSON response
	maxEventBytes    = 1 << 20  // size limit of one event
	dialTimeout      = 5 * time.Second
)

// Client sends admin requests to one node. It is safe for concurrent use. Only the context limits
// the duration of a long-running operation here; the node bounds each of its steps (R12).
type Client struct {
	http   *http.Client
	name   string // names the node in errors
	prefix string // prepended to every path
}

// NewClient returns a client for the admin socket at path.
func NewClient(path string) *Client {
	dialer := net.Dialer{Timeout: dialTimeout}
	return NewClientDial(path, func(ctx context.Context) (net.Conn, error) {
		return dialer.DialContext(ctx, "unix", path)
	})
}

// NewClientDial returns a client that connects with dial. name identifies the node in errors.
func NewClientDial(name string, dial func(ctx context.Context) (net.Conn, error)) *Client {
	t := &http.Transport{
		DialContext:           func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		MaxIdleConnsPerHost:   2,
		IdleConnTimeout:       30 * time.Second,
		ResponseHeaderTimeout: 60 * time.Second,
	}
	return &Client{http: &http.Client{Transport: t}, name: name}
}

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status returns the node's view of the cluster, or only the node's own status if local is set.
func (c *Client) Status(ctx context.Context, local bool) (ClusterStatus, error) {
	var out ClusterStatus
	path := PathStatus
	if local {
		path += "?local=1"
	}
	return out, c.getJSON(ctx, path, &out)
}

// Promote makes a node the active. on, which may be nil, is called for each line of progress. A
// refusal is an *Error of CodeRefused, and the result then carries the reasons.
func (c *Client) Promote(ctx context.Context, req PromoteRequest, on func(Event)) (PromoteResult, error) {
	return promoteResult(c.postAndStream(ctx, PathPromote, req, on))
}

// Switchover transfers the active role to another node. See Promote for on and the error.
func (c *Client) Switchover(ctx context.Context, req SwitchoverRequest, on func(Event)) (PromoteResult, error) {
	return promoteResult(c.postAndStream(ctx, PathSwitchover, req, on))
}

// Demote makes a node step down.
func (c *Client) Demote(ctx context.Context, req DemoteRequest, on func(Event)) error {
	_, err := c.postAndStream(ctx, PathDemote, req, on)
	return err
}

// Verify compares the data of all nodes. A mismatch is a result with OK false, not an error.
func (c *Client) Verify(ctx context.Context, req VerifyRequest, on func(Event)) (VerifyResult, error) {
	end, err := c.postAndStream(ctx, PathVerify, req, on)
	if end.Verify == nil {
		if err == nil {
			err = &Error{Code: CodeFailed, Message: c.name + " returned no result"}
		}
		return VerifyResult{}, err
	}
	return *end.Verify, err
}

// HoldReplay pauses or resumes log replay on a standby.
func (c *Client) HoldReplay(ctx context.Context, req HoldReplayRequest) (HoldReplayResult, error) {
	end, err := c.postAndStream(ctx, PathHold, req, nil)
	if end.Hold == nil {
		return HoldReplayResult{}, missingResultError(c.name, err)
	}
	return *end.Hold, err
}

// Salvage reapplies quarantined records, or reports what reapplying them would do.
func (c *Client) Salvage(ctx context.Context, req SalvageRequest, on func(Event)) (SalvageResult, error) {
	end, err := c.postAndStream(ctx, PathSalvage, req, on)
	if end.Salvage == nil {
		return SalvageResult{}, missingResultError(c.name, err)
	}
	return *end.Salvage, err
}

func missingResultError(name string, err error) error {
	if err == nil {
		err = &Error{Code: CodeFailed, Message: name + " returned no result"}
	}
	return err
}

// DivergedSuffixes lists the log suffixes that the node has quarantined (R9).
func (c *Client) DivergedSuffixes(ctx context.Context) ([]DivergedSuffix, error) {
	var out []DivergedSuffix
	return out, c.getJSON(ctx, PathDiverged, &out)
}

// LogFrames returns as many frames with records in [from, to] as fit in one response. If to is 0,
// the range extends to the end of the log.
func (c *Client) LogFrames(ctx context.Context, from, to wal.LSN) ([]LogFrame, error) {
	q := url.Values{"from": {strconv.FormatUint(uint64(from), 10)}, "to": {strconv.FormatUint(uint64(to), 10)}}
	var out []LogFrame
	return out, c.getJSON(ctx, PathLog+"?"+q.Encode(), &out)
}

// Ready returns nil if the node is serving clients or replicating. Otherwise it returns an *Error
// with the reason.
func (c *Client) Ready(ctx context.Context) error { return c.getJSON(ctx, PathReady, nil) }

func promoteResult(end Event, err error) (PromoteResult, error) {
	if end.Promote == nil {
		if err == nil {
			err = &Error{Code: CodeFailed, Message: "the node returned no result"}
		}
		return PromoteResult{}, err
	}
	return *end.Promote, err
}

func (c *Client) getJSON(ctx context.Context, path string, into any) error {
	body, err := c.getBody(ctx, path)
	if err != nil {
		return err
	}
	defer body.Close()
	if into == nil {
		return nil
	}
	return decode(io.LimitReader(body, maxResponseBytes), into)
}

// getBody sends a GET request and returns the response body, which the caller must close.
func (c *Client) getBody(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://repld"+c.prefix+path, nil)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", c.name, err)
	}
	resp, err := c.do(req)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// postAndStream posts body, passes each progress event to on, and returns the event that has Done
// set. It fails if the connection closes before that event.
func (c *Client) postAndStream(ctx context.Context, path string, body any, on func(Event)) (Event, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return Event{}, fmt.Errorf("encode request: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://repld"+c.prefix+path, bytes.NewReader(text))
	if err != nil {
		return Event{}, fmt.Errorf("request to %s: %w", c.name, err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.do(req)
	if err != nil {
		return Event{}, err
	}
	defer resp.Body.Close()
	return readEvents(resp.Body, on)
}

func (c *Client) do(req *http.Request) (*http.Response, error) {
	resp, err := c.http.Do(req)
	if err != nil {
		var ue *url.Error
		if errors.As(err, &ue) {
			err = ue.Err // the URL is a placeholder; name the socket instead
		}
		return nil, fmt.Errorf("cannot reach the node at %s: %w", c.name, err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	defer resp.Body.Close()
	fault := &Error{}
	if decode(io.LimitReader(resp.Body, maxEventBytes), fault) != nil || fault.Message == "" {
		fault.Message = "the node answered " + resp.Status
	}
	if fault.Code == "" {
		fault.Code = CodeFailed
	}
	return nil, fault
}
