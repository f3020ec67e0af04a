package backend

import (
	"errors"

	"repld/internal/base/slots"
)

// Cluster is what a server needs to speak the Redis Cluster protocol. No method may block.
type Cluster interface {
	// Map returns the groups that own slots, including this one.
	Map() *slots.Map
	// Owned returns the slots that this group may serve. After an error no data is served:
	// ErrSlotsPending makes commands wait, and any other error is sent to the client.
	Owned() (*slots.Set, error)
	// Broadcast passes a published message to the other groups, at most once. It may keep its
	// arguments but must not modify them.
	Broadcast(channel, payload []byte)
}

// ErrSlotsPending means that the group does not own its slots yet.
var ErrSlotsPending = errors.New("this group does not own its hash slots yet")
