package backend

import "repld/internal/base/latency"

// Latencies holds the durations that the sessions of a group measure.
type Latencies struct {
	// From the arrival of a request until its reply is passed to the kernel, without the wait of a
	// blocking command. The node that has the client's connection counts a request, but the active
	// counts one that may block on a key.
	Read, Write latency.Histogram
	// The first and the last phase of a write on the active, once for each batch: from its arrival
	// until its last record is appended, and from its result until its reply.
	Execute, Reply latency.Histogram
}
