package admit

import (
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Notes say what one source does again and again once in an interval, with a count: a log line, and an event for those who keep them. The first time is said at once. A nil *Notes says
// nothing.
type Notes struct {
	every  time.Duration
	logger *slog.Logger
	record func(msg string, attrs ...slog.Attr)

	mu      sync.Mutex
	notes   map[string]*note
	sources map[string]int // in notes, by message
}

type note struct {
	again int // times that were not said
	last  []slog.Attr
	timer *time.Timer
}

// NotesEvery is the interval.
const NotesEvery = time.Minute

// mostSources is how many sources are told apart that do the same: a flood comes from anywhere. All others are counted as one.
const mostSources = 8

// NewNotes makes Notes that write to logger, and to record unless it is nil.
func NewNotes(logger *slog.Logger, record func(msg string, attrs ...slog.Attr)) *Notes {
	if record == nil {
		record = func(string, ...slog.Attr) {}
	}
	return &Notes{every: NotesEvery, logger: logger, record: record, notes: map[string]*note{}, sources: map[string]int{}}
}

// Say notes that source did what msg says.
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

// sum says how often it happened since it was last said. Who did nothing for an interval is forgotten.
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

// Close says what was counted and not said.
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
		if one.again > 0 { // nobody else has it any more
			n.tell(msg, append(one.last, slog.Int("times", one.again)))
		}
	}
}
