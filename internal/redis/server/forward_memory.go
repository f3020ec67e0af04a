package server

import (
	"errors"

	"repld/internal/base/membudget"
	"repld/internal/redis/forward"
)

// This file charges forwarded requests and answers to the sessions at both ends of a link (R29). A
// message gets all of its memory before it is read, so half-received ones cannot wait for each
// other. Meanwhile its sender waits for the link's window.

// message is what decides how a request or answer gets its memory.
type message struct {
	size     int
	effects  bool // it reports the outcome of commands that have taken effect
	windowed bool // its sender can be made to wait without delaying other links
}

// admission says what may happen to a message that does not fit. If neither may, it takes its
// memory beyond the budget.
//
// Memory is awaited or refused only before any effect. An answer may have the only copy of a popped
// element, and its link ends soon after a switchover or stop. The active's budget limits how much
// of such answers is in transit.
func (m message) admission() (mayWait, mayRefuse bool) {
	return !m.effects && m.windowed, !m.effects && m.size > neverRefused
}

// reserveMessage adds the memory for some copies of msg to c, until the session next settles that.
// It returns false if the message is to be refused.
func (m *sessionMemory) reserveMessage(c *membudget.Charge, msg message, copies int) bool {
	if msg.size <= forward.SmallMessage {
		return true
	}
	n := c.Bytes() + copies*msg.size
	mayWait, mayRefuse := msg.admission()
	var granted bool
	if mayWait {
		// A session that is being closed still finishes its message.
		granted = !errors.Is(c.Await(m.s.info.CloseCtx, n), membudget.ErrExhausted)
	} else {
		granted = c.GrowIfFits(n)
	}
	if !granted && !mayRefuse {
		c.Set(n)
		return true
	}
	return granted
}

// admitRequest reports whether the active has the memory for a request of size bytes.
func (h *linkHandler) admitRequest(size int) bool {
	m := &h.s.memory
	ok := m.reserveMessage(&m.input, message{size: size, windowed: h.channel.HasWindow()}, 2)
	if !ok {
		_ = m.refusal(size) // for the count and the log; the standby gets forward.NoMemory
	}
	return ok
}

// admitAnswer reports whether the standby has the memory for size bytes of replies to the commands
// up to end.
func (f *forwarder) admitAnswer(l *forward.Link, size, end int) bool {
	s := f.s
	if size <= forward.SmallMessage {
		return true
	}
	s.releaseSpareOutput()
	copies := 1
	if f.mergesReplies() {
		copies = 2
	}
	ok := s.memory.reserveMessage(&s.memory.output, message{size: size, effects: f.anyEffects(end), windowed: l.HasWindow()}, copies)
	if ok && size <= s.srv.opts.MaxOutputBytes {
		s.out.Grow(size) // at once, and charged in any case
	}
	return ok
}

// mergesReplies reports whether the next reply goes through [forwarder.completeTransaction]. Any
// other is received directly at its place in the output.
func (f *forwarder) mergesReplies() bool { return f.s.tx.local > 0 }

// receiveReply reads the replies that belong to one command, and returns the last. If the answer
// was not admitted, it returns -OOM in place of a large one.
func (f *forwarder) receiveReply(l *forward.Link, lengths []uint32, admitted bool) ([]byte, error) {
	size := int(lengths[len(lengths)-1])
	if admitted || size <= neverRefused {
		var buf []byte
		if !f.mergesReplies() {
			buf = f.s.out.AvailableBuffer()
		}
		return l.ReceiveRepliesInto(buf, lengths, f.s.srv.opts.MaxOutputBytes)
	}
	_, err := l.ReceiveReplies(lengths, 0)
	return []byte("-" + f.s.memory.refusal(size).Error() + "\r\n"), err
}

// send sends the commands up to end, and charges their encoded copy while it exists.
func (f *forwarder) send(l *forward.Link, end int) error {
	m := &f.s.memory
	defer m.settleInput()
	return l.Send(f.request(l, end), func(b []byte) []byte {
		b = f.appendCommands(b, end)
		m.input.Set(m.inputBytes() + len(b))
		return b
	})
}
