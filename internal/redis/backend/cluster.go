package backend

import (
	"errors"

	"repld/internal/base/slots"
)

// Cluster is what a server needs to speak the Redis Cluster protocol. No method may block.
type Cluster interface {
	// Map returns the groups that own slots, including this one.
	Map() *slots.Map
	// Owned returns the slots of this group, also together with an error. After an error this node
	// serves no data: ErrSlotsPending makes commands wait, and any other is sent to the client.
	Owned() (*slots.Set, error)
	// Active tells a standby where to redirect its clients. If serving is true, the node at
	// endpoint serves the group, and endpoint is "" only if clients cannot reach it. Otherwise
	// endpoint is "" or a node from which this one is cut off, and which may know the active.
	Active() (endpoint string, serving bool)
	// Offsets returns the applied LSN of each node of a group, by name, as far as it is known.
	Offsets(group string) map[string]uint64
	// Broadcast passes a published message to the other groups, at most once. It may keep its
	// arguments but must not modify them.
	Broadcast(channel, payload []byte)
}

// ErrSlotsPending means that the group does not own its slots yet.
var ErrSlotsPending = errors.New("this group does not own its hash slots yet")
