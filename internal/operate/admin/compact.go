package admin

// CompactRequest asks a node to compact all of its state.
type CompactRequest struct {
	Node string `json:"node,omitempty"` // default: the node that gets the request
}

// CompactResult is the result of a CompactRequest.
type CompactResult struct {
	Node        string `json:"node"`
	BytesBefore int64  `json:"bytes_before"` // of the state's tables
	BytesAfter  int64  `json:"bytes_after"`
}
