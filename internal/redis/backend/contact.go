package backend

import "time"

// ContactReporter is a Backend that can lose contact with the other nodes of its group.
type ContactReporter interface {
	// Contact returns the node's connectivity. It is cheap and does not wake a quiesced group.
	Contact() Contact
}

// Contact describes a node's connectivity to its group.
type Contact struct {
	// Active is true if this node is an active with a lease, or is in contact with one. Published
	// messages then reach it.
	Active bool
	// Log is true if, in addition, the node writes or receives that active's log. Key changes then
	// reach it.
	Log bool
	// Recheck, if positive, is the time after which silence alone may make Log false.
	Recheck time.Duration
}
