package server

import (
	"strconv"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/pubsub"
	"repld/wal"
)

// What happens to keys is told to clients by events, which the active publishes.

// watchKeys has the commands of the server tell what they do.
func (s *Server) watchKeys() {
	s.events.Publish = func(list []keyspace.Event) {
		tenure := s.tenure()
		for _, m := range s.eventMessages(list) {
			s.messages.Publish(tenure, m)
		}
	}
	s.events.Read = func(c *commands.Call, list []keyspace.Event) {
		session := c.Host.(*Session)
		session.published = append(session.published, s.eventMessages(list)...)
	}
	s.events.Watch(s.home.Table)
}

func (s *Server) eventMessages(events []keyspace.Event) (list []*pubsub.Message) {
	ways := s.events.Ways()
	for _, e := range events {
		database := strconv.Itoa(e.Database)
		if ways&keyspace.ByKey != 0 {
			list = append(list, &pubsub.Message{Channel: []byte("__keyspace@" + database + "__:" + e.Key), Payload: []byte(e.Name)})
		}
		if ways&keyspace.ByEvent != 0 {
			list = append(list, &pubsub.Message{Channel: []byte("__keyevent@" + database + "__:" + e.Name), Payload: []byte(e.Key)})
		}
	}
	return list
}

// Applied is told, in their order, of the frames that have become visible, before any client is answered that waits for them.
func (s *Server) Applied(frames []*wal.Frame) {
	s.noteEpochStart(frames)
	s.tracking.Applied(frames)
	s.events.Applied(frames[len(frames)-1].Last())
	if s.feed != nil {
		s.feed.Applied(frames)
	}
}

// Replaced is told that another state took the place of the one that clients have read.
func (s *Server) Replaced() {
	s.tracking.Forget()
	if s.feed != nil {
		s.feed.Replaced()
	}
}

// Resigned is told that this node is not the active any more: what it has not made visible may never be.
func (s *Server) Resigned() { s.events.Forget() }

// FieldsExpired is told that a record removes fields of a hash because their time is over.
func (s *Server) FieldsExpired(t *kv.Txn, hash kv.DueHash) { s.events.FieldsExpired(t, hash) }

// Expired is told that a record removes the key of a meta row because its time is over.
func (s *Server) Expired(t *kv.Txn, row []byte) { s.events.Expired(t, row) }
