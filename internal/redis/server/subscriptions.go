package server

import (
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
	"repld/internal/redis/pubsub"
)

// subscriptions is the channels and patterns of one session. The hub calls its exported methods on
// any goroutine.
type subscriptions struct {
	srv    *Server
	client *info.Client
	pushes *pushQueue
	names  [3]map[string]struct{} // by [pubsub.Kind]
}

// Message implements pubsub.Subscriber.
func (su *subscriptions) Message(m *pubsub.Message, pattern *string) {
	su.pushes.pushOrClose(m.Encode(int(su.client.Proto.Load()), pattern))
}

// MessagesLost implements pubsub.Subscriber.
func (su *subscriptions) MessagesLost() { su.pushes.end.Record(ending.MessagesLost) }

// add adds a subscription to a channel or pattern.
func (su *subscriptions) add(kind pubsub.Kind, name []byte) {
	if _, ok := su.names[kind][string(name)]; ok {
		return
	}
	if su.names[kind] == nil {
		su.names[kind] = map[string]struct{}{}
	}
	su.srv.watchIsolation()
	su.pushes.addSource()
	su.names[kind][string(name)] = struct{}{}
	su.client.Subscriptions[kind].Add(1)
	su.srv.messages.Subscribe(su, kind, string(name))
}

func (su *subscriptions) remove(kind pubsub.Kind, name string) {
	if _, ok := su.names[kind][name]; ok {
		delete(su.names[kind], name)
		su.srv.messages.Unsubscribe(su, kind, name)
		su.pushes.removeSource()
		su.client.Subscriptions[kind].Add(-1)
	}
}

func (su *subscriptions) removeAll() {
	for kind, names := range su.names {
		for name := range names {
			su.remove(pubsub.Kind(kind), name)
		}
	}
}

// allowedWhileSubscribed reports whether a RESP2 subscriber may run cmd. Few commands are allowed,
// because RESP2 replies and messages cannot be told apart.
func allowedWhileSubscribed(cmd *commands.Command) bool {
	switch cmd.Name {
	case "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset":
		return true
	}
	return false
}
