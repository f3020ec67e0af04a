package replicate

import (
	"encoding/json"
	"fmt"

	"repld/internal/base/strictjson"
	"repld/wal"
)

// hello opens a log stream. It carries the standby's identity, purpose and log positions.
type hello struct {
	Group   string        `json:"group"`
	Node    string        `json:"node"`
	Epoch   wal.Epoch     `json:"epoch"` // highest epoch that the standby has seen
	Start   wal.Position  `json:"start"`
	End     wal.Position  `json:"end"`
	Applied wal.Position  `json:"applied"`
	Voter   bool          `json:"voter"`
	Purpose StreamPurpose `json:"purpose"`
	Until   wal.Position  `json:"until,omitzero"` // target of a fast-forward; informational
}

// welcome accepts a stream and sets its epoch.
type welcome struct {
	Node      string      `json:"node"`
	Epoch     wal.Epoch   `json:"epoch"`
	Holder    string      `json:"holder"`
	Sync      wal.SyncSet `json:"sync"` // only meant for Follow
	Committed wal.LSN     `json:"committed"`
	End       wal.LSN     `json:"end"` // a follower that reaches it becomes a voter
}

// reject ends a stream.
type reject struct {
	Code    string    `json:"code"`
	Message string    `json:"message"`
	Epoch   wal.Epoch `json:"epoch"` // highest epoch that the rejecting side has seen
	Holder  string    `json:"holder"`
}

type probe struct {
	LSN wal.LSN `json:"lsn"`
}

type probeResponse struct {
	At wal.Position `json:"at"`
	OK bool         `json:"ok"` // false if the LSN has been trimmed
}

// beginNotice announces the position after which frames will be sent. Revoke means that the standby
// has lost acknowledged records, and must not be a voter until it reaches Target (R11, H2).
type beginNotice struct {
	From   wal.Position `json:"from"`
	Revoke bool         `json:"revoke"`
	Target wal.LSN      `json:"target"`
}

type readyResponse struct {
	At wal.Position `json:"at"`
}

type rebuildRequest struct {
	Reason string `json:"reason"`
}

type syncSetNotice struct {
	Epoch wal.Epoch   `json:"epoch"`
	Sync  wal.SyncSet `json:"sync"`
}

type fileRequest struct {
	Files []string `json:"files"`
}

type fileHeader struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
}

type resumeRequest struct {
	Start   wal.Position `json:"start"`
	End     wal.Position `json:"end"`
	Applied wal.Position `json:"applied"`
}

func encodeJSON(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return b, nil
}

// decodeJSON decodes exactly one object, and rejects unknown fields and trailing data. The size of
// b was checked before it was read.
func decodeJSON[T any](b []byte) (T, error) {
	var v T
	if err := strictjson.Decode(b, &v); err != nil {
		return v, fmt.Errorf("%w: %T: %w", ErrProtocol, v, err)
	}
	return v, nil
}

func (h hello) check() error {
	if err := checkNames(h.Group, h.Node); err != nil {
		return fmt.Errorf("%w: hello: %w", ErrProtocol, err)
	}
	if h.Purpose != Follow && h.Purpose != FastForward {
		return fmt.Errorf("%w: hello: purpose %q", ErrProtocol, h.Purpose)
	}
	if h.Start.LSN > h.End.LSN || (h.Start.LSN == h.End.LSN && h.Start != h.End) {
		return fmt.Errorf("%w: hello: log from %v to %v", ErrProtocol, h.Start, h.End)
	}
	return nil
}

func (w welcome) check() error {
	if err := checkNames(w.Node); err != nil {
		return fmt.Errorf("%w: welcome: %w", ErrProtocol, err)
	}
	if w.Committed > w.End {
		return fmt.Errorf("%w: welcome: committed %d above end %d", ErrProtocol, w.Committed, w.End)
	}
	return nil
}
