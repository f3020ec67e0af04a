package sockio

// Queues are the bytes that the kernel holds for a socket. They are 0 where that is not known.
type Queues struct {
	Unread         int // received from the peer
	Unacknowledged int // written, and not known to have reached the peer
}
