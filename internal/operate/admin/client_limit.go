package admin

import "fmt"

// ClientLimit is the number of clients at which a node refuses further ones.
type ClientLimit struct {
	Max      int64 `json:"max"`
	ByMemory bool  `json:"by_memory,omitempty"` // the memory budget sets it
}

// ClientLimitWarning returns a message and its remedy if the node has at least nine tenths of the
// clients that it admits, and otherwise empty strings.
func (n NodeStatus) ClientLimitWarning() (message, remedy string) {
	limit := ValueOrZero(n.Load).ClientLimit
	if limit.Max == 0 || int64(n.Clients)*10 < limit.Max*9 {
		return "", ""
	}
	message = fmt.Sprintf("%d of at most %d clients are connected", n.Clients, limit.Max)
	if limit.ByMemory {
		return message, "raise limits.memory, or lower state.cache"
	}
	return message, "raise client.max_clients and the open file limit"
}
