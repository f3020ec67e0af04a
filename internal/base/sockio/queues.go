package sockio

// Queues are the bytes that the kernel holds for a socket. They are 0 where that is not known.
type Queues struct {
	Unread         int // received from the peer
	Unacknowledged int // written, and not known to have reached the peer
	Unsent         int // the part of Unacknowledged for which a TCP peer has had no room yet
}

// DrainedSince reports whether the peer has read since an earlier observation. A write shows that
// late: it returns only once a third of the socket's buffer is free, which can be megabytes.
func (q Queues) DrainedSince(before Queues) bool { return q.Unacknowledged < before.Unacknowledged }
