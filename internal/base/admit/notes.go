package admit

import (
	"log/slog"
	"strings"
	"sync"
	"time"
)

// LogLimiter rate-limits repeated messages by source. It emits the first occurrence immediately,
// and later ones once per interval with a count. Each message goes to the log and, optionally, to
// an event recorder. A nil *LogLimiter discards all messages.
type Notes struct {
	every  time.Duration
	logger *slog.Logger
	record func(msg string, attrs ...slog.Attr)

	mu      sync.Mutex
	notes   map[string]*note
	sources map[string]int // number of entries for each message
}

type note struct {
	again int // occurrences since the message was last emitted
	last  []slog.Attr
	timer *time.Timer
}

// LogInterval is how often a repeated message is emitted.
const NotesEvery = time.Minute

// maxSources is how many sources are tracked separately for each message. All others are counted
// together, because a flood can have any number of sources.
const mostSources = 8

// NewLogLimiter returns a LogLimiter that writes to logger, and to record unless that is nil.
func NewNotes(logger *slog.Logger, record func(msg string, attrs ...slog.Attr)) *Notes {
	if record == nil {
		record = func(string, ...slog.Attr) {}
	}
	return &Notes{every: NotesEvery, logger: logger, record: record, notes: map[string]*note{}, sources: map[string]int{}}
}

// Log emits msg, or only counts it if source has caused it recently.
func (n *Notes) Say(source, msg string, attrs ...slog.Attr) {
	if n == nil {
		return
	}
	key := msg + "\x00" + source
	n.mu.Lock()
	if n.notes[key] == nil && n.sources[msg] >= mostSources {
		key = msg
	}
	if was := n.notes[key]; was != nil {
		was.again++
		was.last = attrs
		n.mu.Unlock()
		return
	}
	one := &note{}
	one.timer = time.AfterFunc(n.every, func() { n.sum(key, msg, one) })
	n.notes[key] = one
	n.sources[msg]++
	n.mu.Unlock()
	n.tell(msg, attrs)
}

// flush emits the count of suppressed messages at the end of an interval. It removes the entry if
// there were none.
func (n *Notes) sum(key, msg string, one *note) {
	n.mu.Lock()
	if n.notes[key] != one { // closed
		n.mu.Unlock()
		return
	}
	again, last := one.again, one.last
	one.again, one.last = 0, nil
	if again == 0 {
		delete(n.notes, key)
		if n.sources[msg]--; n.sources[msg] == 0 {
			delete(n.sources, msg)
		}
	} else {
		one.timer.Reset(n.every)
	}
	n.mu.Unlock()
	if again > 0 {
		n.tell(msg, append(last[:len(last):len(last)], slog.Int("times", again)))
	}
}

func (n *Notes) tell(msg string, attrs []slog.Attr) {
	args := make([]any, 0, len(attrs))
	for _, a := range attrs {
		args = append(args, a)
	}
	n.logger.Warn(msg, args...)
	n.record(msg, attrs...)
}

// Close emits the counts of all suppressed messages.
func (n *Notes) Close() {
	if n == nil {
		return
	}
	n.mu.Lock()
	all := n.notes
	n.notes, n.sources = map[string]*note{}, map[string]int{}
	n.mu.Unlock()
	for key, one := range all {
		one.timer.Stop()
		msg, _, _ := strings.Cut(key, "\x00")
		if one.again > 0 { // no other goroutine uses the entry any more
			n.tell(msg, append(one.last, slog.Int("times", one.again)))
		}
	}
}
