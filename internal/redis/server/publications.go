package server

import (
	"strconv"

	"repld/internal/redis/pubsub"
)

// publications holds the messages that a batch has published. They are sent once everything that
// was executed before them is committed, and dropped if it is not.
type publications struct {
	srv      *Server
	messages []*pubsub.Message
}

// add queues a message to be sent once everything executed before it is committed. It returns
// the number of receivers.
func (p *publications) add(kind pubsub.Kind, channel, payload []byte) int {
	b := append(append(make([]byte, 0, len(channel)+len(payload)), channel...), payload...)
	m := &pubsub.Message{Kind: kind, Channel: b[:len(channel):len(channel)], Payload: b[len(channel):]}
	m.AllGroups = kind == pubsub.Channel && p.srv.opts.Cluster != nil
	p.messages = append(p.messages, m)
	return p.srv.messages.CountReceivers(m)
}

// send sends the queued messages. It is called before their replies can leave.
func (p *publications) send() {
	if len(p.messages) == 0 {
		return
	}
	tenure := p.srv.tenure()
	for _, m := range p.messages {
		p.srv.messages.Publish(tenure, m)
		if m.AllGroups {
			p.srv.opts.Cluster.Broadcast(m.Channel, m.Payload)
		}
	}
	p.messages = nil
}

// tenure identifies this node's current period as the active. Each tenure has its own message
// sequence.
func (s *Server) tenure() string {
	return strconv.FormatUint(uint64(s.opts.Backend.Status().Epoch), 10)
}
