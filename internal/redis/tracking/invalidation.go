package tracking

import (
	"sync"

	"repld/internal/redis/resp"
)

// Invalidation lists keys whose cached values are stale. It is immutable.
type Invalidation struct {
	Keys [][]byte // empty means all keys

	once    [2]sync.Once // by protocol: most clients get the same bytes
	encoded [2][]byte
}

// NewInvalidation returns an invalidation of keys, or of all keys if none are given.
func NewInvalidation(keys ...[]byte) *Invalidation { return &Invalidation{Keys: keys} }

// Channel is the channel on which RESP2 clients receive invalidations.
const Channel = "__redis__:invalidate"

// Encode returns the invalidation as a push message in RESP3, or as a message on Channel in RESP2.
func (n *Invalidation) Encode(proto int) []byte {
	i := proto - 2
	n.once[i].Do(func() {
		w := resp.NewWriter(1 << 40)
		w.SetProto(proto)
		if proto > 2 {
			w.Push(2)
			w.BulkString("invalidate")
		} else {
			w.Array(3)
			w.BulkString("message")
			w.BulkString(Channel)
		}
		if len(n.Keys) == 0 {
			w.Null()
		} else {
			w.Array(len(n.Keys))
		}
		for _, key := range n.Keys {
			w.Bulk(key)
		}
		n.encoded[i] = w.Bytes()
	})
	return n.encoded[i]
}
