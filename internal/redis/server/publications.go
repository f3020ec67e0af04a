package server

import (
	"repld/internal/kv"
	"repld/internal/redis/pubsub"
	"repld/wal"
)

// publications holds the messages that a batch has published. They are sent once everything that
// was executed before them is committed, and dropped if it is not.
//
// The messages of a command that writes a record belong to that record. The hub sends them when it
// is applied, whatever becomes of the session, and the record names their channels for the next
// active (R25).
type publications struct {
	srv      *Server
	messages []*pubsub.Message
	recorded int // so many of the first messages belong to records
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

// attach gives the messages to the record of t, which is complete and has published the last of
// them. The earlier ones of the batch go with those, because they must not be overtaken.
func (p *publications) attach(t *kv.Txn) {
	p.srv.messages.PublishWith(t, p.unsent())
	t.OnAppend(func(lsn wal.LSN) {
		if lsn != 0 {
			p.recorded = len(p.messages)
		}
	})
}

// unsent returns the messages that are lost unless send is called.
func (p *publications) unsent() []*pubsub.Message { return p.messages[p.recorded:] }

// truncate drops all but the first n messages.
func (p *publications) truncate(n int) {
	p.messages = p.messages[:n]
	p.recorded = min(p.recorded, n)
}

// send sends the queued messages. It is called before their replies can leave.
func (p *publications) send() {
	for _, m := range p.unsent() {
		p.srv.messages.Publish(m)
	}
	p.clear()
}

func (p *publications) clear() { p.messages, p.recorded = nil, 0 }
