package forward

import (
	"maps"
	"sync"

	"repld/wal"
)

// lostRequests has the links of the requests that got no answer and may still be executed. An entry
// outlives its connection, which a client can still name in CLIENT KILL. A connection has at most
// one, because it fences that link before it writes again.
type lostRequests struct {
	mu       sync.Mutex
	byClient map[int64]Identity
	epoch    wal.Epoch // the highest in which an active has answered a query
}

func (r *lostRequests) add(client int64, link Identity) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byClient == nil {
		r.byClient = map[int64]Identity{}
	}
	r.byClient[client] = link
}

func (r *lostRequests) get(client int64) (link Identity, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	link, found = r.byClient[client]
	return link, found
}

// fenced records that the active of epoch has fenced a client's link. The links of earlier epochs
// cannot write either.
func (r *lostRequests) fenced(client int64, epoch wal.Epoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byClient, client)
	if epoch > r.epoch {
		r.epoch = epoch
		maps.DeleteFunc(r.byClient, func(_ int64, link Identity) bool { return link.Epoch < epoch })
	}
}
