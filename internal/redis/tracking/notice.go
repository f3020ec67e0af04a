package tracking

import (
	"sync"

	"repld/internal/redis/resp"
)

// Notice says whose values are old. It does not change.
type Notice struct {
	Keys [][]byte // none: those of all keys

	once    [2]sync.Once // by protocol: most clients get the same bytes
	encoded [2][]byte
}

// NewNotice makes a notice of some keys, or of all.
func NewNotice(keys ...[]byte) *Notice { return &Notice{Keys: keys} }

// Channel is where clients with RESP2 listen for notices.
const Channel = "__redis__:invalidate"

// Encode is the notice as a client gets it: as a push of its own, or, with RESP2, as a message to Channel.
func (n *Notice) Encode(proto int) []byte {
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
