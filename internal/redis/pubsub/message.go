package pubsub

import (
	"sync"

	"repld/internal/redis/glob"
	"repld/internal/redis/resp"
)

// Message is a published message. It is immutable.
type Message struct {
	Kind    Kind // Channel or Shard
	Channel []byte
	Payload []byte
	// AllGroups is set if the other groups of a cluster get the message too.
	AllGroups bool

	once    [2]sync.Once // per RESP version; most subscribers get the same bytes
	encoded [2][]byte
}

func matchesPattern(pattern string, channel []byte) bool {
	return glob.Match([]byte(pattern), channel, false)
}

// Encode returns the message in RESP. pattern is the pattern that matched, or nil for a channel
// subscription.
func (m *Message) Encode(proto int, pattern *string) []byte {
	if pattern != nil {
		return m.encode(proto, pattern)
	}
	i := proto - 2
	m.once[i].Do(func() { m.encoded[i] = m.encode(proto, nil) })
	return m.encoded[i]
}

func (m *Message) encode(proto int, pattern *string) []byte {
	w := resp.NewWriter(1 << 40)
	w.SetProto(proto)
	w.Grow(len(m.Channel) + len(m.Payload) + 128)
	switch {
	case pattern != nil:
		w.Push(4)
		w.BulkString("pmessage")
		w.BulkString(*pattern)
	case m.Kind == Shard:
		w.Push(3)
		w.BulkString("smessage")
	default:
		w.Push(3)
		w.BulkString("message")
	}
	w.Bulk(m.Channel)
	w.Bulk(m.Payload)
	return w.Bytes()
}
