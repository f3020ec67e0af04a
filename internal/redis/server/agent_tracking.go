package server

import (
	"maps"
	"slices"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/tracking"
)

// This file has the active's part of client-side caching through an agent. To its tracking table,
// the agent is one client in each mode. Its relay fetches the invalidations.

// agentTracker tracks keys for the relay that has made a selection.
type agentTracker struct {
	srv       *Server
	selection *pubsub.Selection
	identity  *identity // of the stream
	channel   uint64    // of its reports

	reads atomic.Pointer[tracking.Subscriber] // nil unless a client uses the default mode

	// These belong to the session of the relay's reports.
	broadcast *tracking.Subscriber // nil without prefixes
	prefixes  map[string]bool
}

// updateTracking applies the counts of a report that concern caches.
func (l *agentLink) updateTracking(srv *Server, selection *pubsub.Selection, list []pubsub.Count) {
	if !slices.ContainsFunc(list, func(c pubsub.Count) bool { return c.Kind.Tracks() }) {
		return
	}
	if l.tracker == nil {
		srv.watchIsolation()
		l.tracker = &agentTracker{
			srv: srv, selection: selection, identity: &l.stream.carrier.identity,
			channel: l.channel.Number(), prefixes: map[string]bool{},
		}
		l.stream.offerTracker(l.tracker)
	}
	t := l.tracker
	for _, c := range list {
		switch {
		case c.Kind == pubsub.TrackedReads:
			t.setReads(c.Subscribers > 0)
		case c.Kind == pubsub.TrackedPrefix && c.Subscribers > 0:
			t.prefixes[c.Name] = true
		case c.Kind == pubsub.TrackedPrefix:
			delete(t.prefixes, c.Name)
		}
	}
	t.applyPrefixes()
}

// offerTracker makes t track the stream's reads, unless a later relay does. The last report of a
// relay that has ended may be executed after the first of the next one.
func (a *agentStream) offerTracker(t *agentTracker) {
	for {
		old := a.tracker.Load()
		if (old != nil && old.channel > t.channel) || a.tracker.CompareAndSwap(old, t) {
			return
		}
	}
}

// endTracking is called when the link closes. l may be nil.
func (l *agentLink) endTracking() {
	if l == nil || l.tracker == nil {
		return
	}
	l.stream.tracker.CompareAndSwap(l.tracker, nil)
	l.tracker.setReads(false)
	clear(l.tracker.prefixes)
	l.tracker.applyPrefixes()
}

func (t *agentTracker) setReads(wanted bool) {
	switch k := t.reads.Load(); {
	case wanted && k == nil:
		t.reads.Store(t.srv.tracking.Subscribe(t, tracking.Mode{}))
	case !wanted && k != nil:
		t.reads.Store(nil)
		t.srv.tracking.Unsubscribe(k)
	}
}

func (t *agentTracker) applyPrefixes() {
	mode := tracking.Mode{Broadcast: true, Prefixes: slices.Collect(maps.Keys(t.prefixes)), MayRead: t.mayRead}
	switch wanted := len(t.prefixes) > 0; {
	case wanted && t.broadcast == nil:
		t.broadcast = t.srv.tracking.Subscribe(t, mode)
	case wanted:
		t.srv.tracking.SetMode(t.broadcast, mode)
	case t.broadcast != nil:
		t.srv.tracking.Unsubscribe(t.broadcast)
		t.broadcast = nil
	}
}

// mayRead reports whether a broadcast may name key, by the rights that the login has now (R40).
func (t *agentTracker) mayRead(key []byte) bool {
	login, valid := t.identity.currentLogin()
	return valid && (login == nil || login.User.MayAccessKey(key, false, false))
}

// Invalidate implements [tracking.Client].
func (t *agentTracker) Invalidate(n *tracking.Invalidation) { t.selection.Invalidate(n.Keys) }

// trackReads is like [tracker.trackReads] for a command on one of the stream's links. t may be nil.
func (t *agentTracker) trackReads(c *commands.Call, view *committedReader) {
	if t == nil {
		return
	}
	k := t.reads.Load()
	c.Cmd.EachKey(c.Args, func(i int, _ commands.KeyAccess) bool {
		if k != nil {
			t.srv.tracking.Track(k, c.Args[i])
		}
		if view.isStale() || t.srv.contact.logLost.Load() {
			t.selection.Invalidate(c.Args[i : i+1])
		}
		return true
	})
}

// mayTrack reports whether the login may run CLIENT TRACKING ON now.
func (a *agentStream) mayTrack() bool {
	table := a.carrier.srv.shared.Table
	args := [][]byte{[]byte("client"), []byte("tracking"), []byte("on")}
	cmd, _ := table.Lookup(args)
	login, valid := a.carrier.identity.currentLogin()
	return valid && (login == nil || login.User.Check(table, cmd, args) == nil)
}
