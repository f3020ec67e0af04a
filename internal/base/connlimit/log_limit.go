package connlimit

import (
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// LogLimiter rate-limits repeated messages by source. It emits the first occurrence immediately,
// and later ones once per interval with a count. Each message goes to the log and, optionally, to
// an event recorder. A nil *LogLimiter discards all messages.
type LogLimiter struct {
	every  time.Duration
	logger *slog.Logger
	record func(msg string, attrs ...slog.Attr)

	mu      sync.Mutex
	entries map[string]*logEntry
	sources map[string]int // number of entries for each message
}

type logEntry struct {
	suppressed int // occurrences since the message was last emitted
	last       []slog.Attr
	timer      *time.Timer
}

// LogInterval is how often a repeated message is emitted.
const LogInterval = time.Minute

// maxSources is how many sources are tracked separately for each message. All others are counted
// together, because a flood can have any number of sources.
const maxSources = 8

// NewLogLimiter returns a LogLimiter that writes to logger, and to record unless that is nil.
func NewLogLimiter(logger *slog.Logger, record func(msg string, attrs ...slog.Attr)) *LogLimiter {
	if record == nil {
		record = func(string, ...slog.Attr) {}
	}
	return &LogLimiter{every: LogInterval, logger: logger, record: record, entries: map[string]*logEntry{}, sources: map[string]int{}}
}

// Log emits msg, or only counts it if source has caused it recently.
func (n *LogLimiter) Log(source, msg string, attrs ...slog.Attr) {
	if n == nil {
		return
	}
	key := msg + "\x00" + source
	n.mu.Lock()
	if n.entries[key] == nil && n.sources[msg] >= maxSources {
		key = msg
	}
	if was := n.entries[key]; was != nil {
		was.suppressed++
		was.last = attrs
		n.mu.Unlock()
		return
	}
	one := &logEntry{}
	one.timer = time.AfterFunc(n.every, func() { n.flush(key, msg, one) })
	n.entries[key] = one
	n.sources[msg]++
	n.mu.Unlock()
	n.emit(msg, attrs)
}

// OnEvict returns a function for [Options.OnEvict] that logs msg.
func (n *LogLimiter) OnEvict(msg string) func(net.Conn, error) {
	return func(c net.Conn, why error) {
		n.Log(RemoteHost(c), msg, slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
	}
}

// flush emits the count of suppressed messages at the end of an interval. It removes the entry if
// there were none.
func (n *LogLimiter) flush(key, msg string, one *logEntry) {
	n.mu.Lock()
	if n.entries[key] != one { // closed
		n.mu.Unlock()
		return
	}
	again, last := one.suppressed, one.last
	one.suppressed, one.last = 0, nil
	if again == 0 {
		delete(n.entries, key)
		if n.sources[msg]--; n.sources[msg] == 0 {
			delete(n.sources, msg)
		}
	} else {
		one.timer.Reset(n.every)
	}
	n.mu.Unlock()
	if again > 0 {
		n.emit(msg, append(last[:len(last):len(last)], slog.Int("times", again)))
	}
}

func (n *LogLimiter) emit(msg string, attrs []slog.Attr) {
	args := make([]any, 0, len(attrs))
	for _, a := range attrs {
		args = append(args, a)
	}
	n.logger.Warn(msg, args...)
	n.record(msg, attrs...)
}

// Close emits the counts of all suppressed messages.
func (n *LogLimiter) Close() {
	if n == nil {
		return
	}
	n.mu.Lock()
	all := n.entries
	n.entries, n.sources = map[string]*logEntry{}, map[string]int{}
	n.mu.Unlock()
	for key, one := range all {
		one.timer.Stop()
		msg, _, _ := strings.Cut(key, "\x00")
		if one.suppressed > 0 { // no other goroutine uses the entry any more
			n.emit(msg, append(one.last, slog.Int("times", one.suppressed)))
		}
	}
}
