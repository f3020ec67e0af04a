package heartbeat

import (
	"encoding/binary"
	"errors"
	"io"

	"repld/failover"
	"repld/wal"
)

// This file asks the peers to confirm the active's epoch (R14). Each connection has one such
// request in flight, which covers all tickets that were waiting when it was sent. A peer that is
// slow or frozen therefore gets fewer requests, and delays no other.

// Tickets is the list of the requests that wait for a confirmation.
type Tickets interface {
	// LastWaiting returns the newest ticket that is waiting, or 0 if none is.
	LastWaiting() failover.Ticket
	// RecordAnswer records that voter has supported epoch in its answer to a message that was sent
	// after the ticket last had been issued.
	RecordAnswer(voter string, epoch wal.Epoch, last failover.Ticket)
}

// noTickets is the list of a node that serves no clients.
type noTickets struct{}

func (noTickets) LastWaiting() failover.Ticket                    { return 0 }
func (noTickets) RecordAnswer(string, wal.Epoch, failover.Ticket) {}

// confirmVersion is the first peer protocol that has requests for a confirmation. A peer of 0.9.0
// gets a heartbeat in place of each.
const confirmVersion = 10

// The lengths of a request for a confirmation and of its answer. Any JSON message is longer.
const (
	confirmRequestLen = 0
	confirmAnswerLen  = 8
)

// confirmRequest is the whole request: its length.
var confirmRequest = binary.LittleEndian.AppendUint32(nil, confirmRequestLen)

// confirmAnswer is the buffer for an answer.
type confirmAnswer [4 + confirmAnswerLen]byte

func (b *confirmAnswer) write(w io.Writer, supported wal.Epoch) error {
	binary.LittleEndian.PutUint32(b[:], confirmAnswerLen)
	binary.LittleEndian.PutUint64(b[4:], uint64(supported))
	_, err := w.Write(b[:])
	return err
}

// AskToConfirm asks each peer for a confirmation, now or after its answer to the last request.
func (a *Agent) AskToConfirm() {
	for _, l := range *a.allLinks.Load() {
		l.askToConfirm()
	}
}

func (l *link) askToConfirm() {
	if l.mayAsk.Load() && l.mayAsk.CompareAndSwap(true, false) {
		select {
		case l.ask <- struct{}{}:
		default:
		}
	}
}

// confirmState follows the confirmations of one connection. Its reading goroutine owns it.
type confirmState struct {
	link *link
	// supported is set if the peer has supported the last heartbeat. Its short answers count only
	// then, because they do not show its history or its members.
	supported bool
	// asking is set while [link.mayAsk] is, or a request is on its way. Otherwise only the regular
	// heartbeats ask this peer, so one that refuses costs nothing.
	asking bool
}

// onResponse handles the response to a heartbeat.
func (s *confirmState) onResponse(q sentRequest, epoch wal.Epoch, supported bool) {
	s.supported = supported
	if supported && q.covers != 0 {
		s.link.agent.o.Tickets.RecordAnswer(s.link.peer, epoch, q.covers)
	}
	if q.asked || !s.asking {
		s.askAgain(q.covers)
	}
}

// onAnswer handles the answer to the oldest request for a confirmation.
func (s *confirmState) onAnswer(body []byte, p *pendingRequests) error {
	p.Lock()
	if len(p.asked) == 0 {
		p.Unlock()
		return errors.New("confirmation that was not requested")
	}
	covers := p.asked[0]
	p.asked = append(p.asked[:0], p.asked[1:]...)
	p.Unlock()

	epoch := wal.Epoch(binary.LittleEndian.Uint64(body))
	switch {
	case !s.supported:
	case epoch == 0:
		s.supported = false
		s.link.triggerHeartbeat() // its response brings the reason, such as a newer epoch
	default:
		s.link.agent.o.Tickets.RecordAnswer(s.link.peer, epoch, covers)
	}
	s.askAgain(covers)
	return nil
}

// askAgain allows the next request, and sends it if tickets after answered are waiting.
func (s *confirmState) askAgain(answered failover.Ticket) {
	s.asking = s.supported
	if !s.asking {
		return
	}
	s.link.mayAsk.Store(true) // first, so that a ticket that is issued now is not missed
	if s.link.agent.o.Tickets.LastWaiting() > answered {
		s.link.askToConfirm()
	}
}
