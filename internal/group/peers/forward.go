package peers

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"repld/internal/operate/admin"
)

// Forward sends a request to another node's admin API and relays its events to emit.
func (p *Client) Forward(ctx context.Context, peer, path string, req any, emit func(admin.Event)) (admin.Event, error) {
	body, err := json.Marshal(req)
	if err != nil {
		return admin.Event{}, err
	}
	return p.ForwardBody(ctx, peer, path, bytes.NewReader(body), emit)
}

// ForwardBody is like Forward for a raw body. The request's parameters are in path.
func (p *Client) ForwardBody(ctx context.Context, peer, path string, body io.Reader, emit func(admin.Event)) (admin.Event, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+peer+PathAdmin+path, body)
	if err != nil {
		return admin.Event{}, err
	}
	admin.SetCallerHeader(ctx, r)
	resp, err := p.http.Do(r)
	if err != nil {
		return admin.Event{}, fmt.Errorf("cannot reach node %s: %w", peer, unwrapURLError(err))
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		e := &admin.Error{Code: admin.CodeFailed, Message: resp.Status}
		_ = json.NewDecoder(resp.Body).Decode(e) // on error, the HTTP status is the message
		return admin.Event{}, e
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxPeerBody)
	for lines.Scan() {
		var e admin.Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return admin.Event{}, fmt.Errorf("invalid response from node %s: %w", peer, err)
		}
		if !e.Done {
			emit(e)
			continue
		}
		if e.Error != "" {
			return e, &admin.Error{Code: e.Code, Message: e.Error}
		}
		return e, nil
	}
	return admin.Event{}, fmt.Errorf("response from node %s ended early: %w", peer, errors.Join(lines.Err(), context.Cause(ctx)))
}
