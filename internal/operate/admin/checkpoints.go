package admin

import (
	"time"

	"repld/wal"
)

// CheckpointsRequest asks Node (by default, the receiving node) to list its checkpoints. If Create
// is set, the node creates one first.
type CheckpointsRequest struct {
	Node   string `json:"node,omitempty"`
	Create bool   `json:"create,omitempty"`
	// NoDigest keeps the node from computing digests, which read all data.
	NoDigest bool `json:"no_digest,omitempty"`
}

// CheckpointsResult lists checkpoints, the newest first.
type CheckpointsResult struct {
	Node        string       `json:"node"`
	Extra       int64        `json:"extra_bytes"` // disk space used in addition to the state
	Checkpoints []Checkpoint `json:"checkpoints"`
}

// Checkpoint describes a checkpoint retained by a node.
type Checkpoint struct {
	ID       string       `json:"id"`
	Position wal.Position `json:"position"`
	Created  time.Time    `json:"created"`
	Files    int          `json:"files"`
	Bytes    int64        `json:"bytes"`
	Digest   wal.Hash     `json:"digest,omitempty"` // absent while it is being computed
	Keys     int64        `json:"keys,omitempty"`
	Dir      string       `json:"dir"`
	Rewind   bool         `json:"rewind"` // the log still covers it, so the node can rewind to it
}

// CheckpointStatus summarizes a node's checkpoints.
type CheckpointStatus struct {
	Count   int           `json:"count"`
	Every   time.Duration `json:"every_ns"` // 0: only on request
	Newest  wal.Position  `json:"newest"`
	Created time.Time     `json:"created,omitzero"` // creation time of the newest checkpoint
	Extra   int64         `json:"extra_bytes"`
}
