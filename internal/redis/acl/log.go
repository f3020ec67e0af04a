package acl

import (
	"slices"
	"sync"
	"time"

	"repld/internal/redis/commands"
)

// DefaultLogLen is the default of acllog-max-len.
const DefaultLogLen = 128

// As in Redis, an event is added to an equal one among the newest entries if that is recent.
const (
	groupEntries = 10
	groupWindow  = time.Minute
)

// Event is a denied command or a failed login.
type Event struct {
	Denial
	Context string // toplevel, multi or lua
	User    string
}

// Log holds a node's recent events for ACL LOG. It keeps none until SetMaxLen is called.
type Log struct {
	mu      sync.Mutex
	entries []logEntry // oldest first
	maxLen  int
	nextID  int64
	denied  map[Reason]uint64 // all events, also those that are no longer listed
}

type logEntry struct {
	Event
	id, count        int64
	client           string
	created, updated time.Time
}

// SetMaxLen limits the number of entries, from the next event on.
func (l *Log) SetMaxLen(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxLen = int(n)
}

// Add records an event. client is the connection's line of CLIENT LIST.
func (l *Log) Add(event Event, client string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.denied == nil {
		l.denied = map[Reason]uint64{}
	}
	l.denied[event.Reason]++
	e := l.takeEntryLocked(event, now)
	e.count, e.client, e.updated = e.count+1, client, now
	l.entries = append(l.entries, e)
	l.entries = l.entries[max(0, len(l.entries)-l.maxLen):]
}

// Denied returns the number of events with a reason, since the start or ResetDenied.
func (l *Log) Denied(reason Reason) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.denied[reason]
}

// DeniedSince describes the listed denials of permissions after a time, without keys or channels.
func (l *Log) DeniedSince(since time.Time) (texts []string) {
	for _, e := range l.last(DefaultLogLen) {
		switch {
		case e.updated.Before(since):
		case e.Reason == ReasonCommand:
			texts = append(texts, "user "+e.User+" was denied the command "+e.Object)
		case e.Reason == ReasonKey, e.Reason == ReasonChannel:
			texts = append(texts, "user "+e.User+" was denied a "+string(e.Reason))
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// ResetDenied sets the numbers that Denied returns to zero.
func (l *Log) ResetDenied() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.denied)
}

// takeEntryLocked removes and returns the entry that counts the event, or returns a new one.
func (l *Log) takeEntryLocked(event Event, now time.Time) logEntry {
	for i := max(0, len(l.entries)-groupEntries); i < len(l.entries); i++ {
		if e := l.entries[i]; e.Event == event && now.Sub(e.updated) <= groupWindow {
			l.entries = slices.Delete(l.entries, i, i+1)
			return e
		}
	}
	l.nextID++
	return logEntry{Event: event, id: l.nextID - 1, created: now}
}

func (l *Log) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// last returns the n newest entries, oldest first.
func (l *Log) last(n int64) []logEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries[max(0, int64(len(l.entries))-n):])
}

// cmdACLLog implements ACL LOG [count | RESET].
func cmdACLLog(c *commands.Call) (err error) {
	log, reader := c.Host.(Host).ACLLog()
	n := int64(10)
	switch {
	case len(c.Args) > 3:
		return c.FailSubArity()
	case len(c.Args) == 2:
	case c.ArgIs(2, "reset"):
		log.reset()
		c.W.OK()
		return nil
	default:
		if n, err = c.IntArg(2); err != nil {
			return err
		}
	}
	entries := log.last(max(n, 0))
	c.W.Array(len(entries))
	for _, e := range slices.Backward(entries) {
		if !reader.maySeeObject(e.Event) {
			e.Object = "(redacted)"
		}
		e.write(c)
	}
	return nil
}

// maySeeObject reports whether ACL LOG shows the user the key or channel of an event.
func (u *User) maySeeObject(e Event) bool {
	switch {
	case u == nil || u.Name == e.User:
		return true
	case e.Reason == ReasonChannel:
		return u.MayAccessChannel([]byte("*"), true)
	}
	return e.Reason != ReasonKey || u.MayReadAll()
}

func (e logEntry) write(c *commands.Call) {
	text := func(name, value string) { c.W.BulkString(name); c.W.BulkString(value) }
	number := func(name string, value int64) { c.W.BulkString(name); c.W.Int(value) }
	c.W.Map(10)
	number("count", e.count)
	text("reason", string(e.Reason))
	text("context", e.Context)
	text("object", e.Object)
	text("username", e.User)
	c.W.BulkString("age-seconds")
	c.WriteDouble(float64(max(0, c.Now.Sub(e.updated).Milliseconds())) / 1000)
	text("client-info", e.client)
	number("entry-id", e.id)
	number("timestamp-created", e.created.UnixMilli())
	number("timestamp-last-updated", e.updated.UnixMilli())
}
