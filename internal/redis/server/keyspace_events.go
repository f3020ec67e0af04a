package server

import (
	"strconv"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/pubsub"
	"repld/wal"
)

// This file connects the server to keyspace notifications, which the active publishes.

// initKeyspaceEvents makes the server's commands emit keyspace events.
func (s *Server) initKeyspaceEvents() {
	s.events.OnRecordEvents = func(t *kv.Txn, list []keyspace.Event) {
		s.messages.PublishWith(t, s.eventMessages(list))
	}
	s.events.OnReadEvents = func(c *commands.Call, list []keyspace.Event) {
		session := sessionOf(c)
		session.published.messages = append(session.published.messages, s.eventMessages(list)...)
	}
	s.events.WrapHandlers(s.shared.Table)
}

func (s *Server) eventMessages(events []keyspace.Event) (list []*pubsub.Message) {
	ways := s.events.ChannelTypes()
	for _, e := range events {
		database := strconv.Itoa(e.Database)
		if ways&keyspace.ByKey != 0 {
			list = append(list, notification("__keyspace@"+database+"__:"+e.Key, e.Name))
		}
		if ways&keyspace.ByEvent != 0 {
			list = append(list, notification("__keyevent@"+database+"__:"+e.Name, e.Key))
		}
	}
	return list
}

func notification(channel, payload string) *pubsub.Message {
	return &pubsub.Message{Channel: []byte(channel), Payload: []byte(payload)}
}

// Applied is called in log order with the frames that have become visible, before any client that
// waits for them gets its reply.
func (s *Server) Applied(frames []*wal.Frame) {
	s.epochs.record(frames, s.opts.StateVersion())
	s.tracking.Applied(frames)
	// This comes second, because an agent takes its LSN to cover the invalidations.
	s.messages.Applied(frames[len(frames)-1].Last())
	if s.feed != nil {
		s.feed.OnApplied(frames)
	}
}

// StateReplaced is called when the state that clients have read from has been replaced.
func (s *Server) StateReplaced() {
	s.tracking.InvalidateAll()
	if s.feed != nil {
		s.feed.OnStateReplaced()
	}
}

// SteppedDown is called when this node stops being the active. It drops pending events and
// messages, because writes that are not yet visible may never be.
func (s *Server) SteppedDown() { s.messages.SteppedDown() }

// FieldsExpired is called when a record deletes expired fields of a hash.
func (s *Server) FieldsExpired(t *kv.Txn, hash kv.ExpiringHash) { s.events.EmitFieldsExpired(t, hash) }

// Expired is called when a record deletes an expired key, given by its meta row.
func (s *Server) Expired(t *kv.Txn, row []byte) { s.events.EmitExpired(t, row) }

// Evicted reports that t evicts the key of a meta row.
func (s *Server) Evicted(t *kv.Txn, row []byte) { s.events.EmitEvicted(t, row) }

// Restored reports that t gives a key of its selected database an earlier value.
func (s *Server) Restored(t *kv.Txn, key []byte, created bool) {
	s.events.EmitRestored(t, key, created)
}
