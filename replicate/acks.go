package replicate

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

// readLoop is the stream's reading goroutine. It handles acks itself and passes responses to the
// writing goroutine.
func (st *senderStream) readLoop(r *msgReader) {
	for {
		t, b, err := r.next()
		if err == nil {
			err = st.handleMessage(t, b)
		}
		if err != nil {
			st.stop(err)
			return
		}
	}
}

func (st *senderStream) handleMessage(t msgType, b []byte) error {
	switch t {
	case msgAck:
		a, err := decodeAck(b)
		if err != nil {
			return err
		}
		return st.handleAck(a)
	case msgReady:
		// Handled on this goroutine, because acks may follow immediately.
		m, err := decodeJSON[readyResponse](b)
		if err != nil {
			return err
		}
		act, err := st.applyProgressEvent(func(p *Progress) (Action, error) { return p.Ready(m.At) })
		if err != nil {
			return err
		}
		return st.deliverResponse(response{t: t, act: act})
	case msgProbed, msgRebuild, msgWant, msgResumed:
		// Short payloads alias the reader's buffer.
		return st.deliverResponse(response{t: t, b: bytes.Clone(b)})
	case msgReject:
		rej, err := decodeJSON[reject](b)
		if err != nil {
			return err
		}
		return st.handleReject(rej)
	}
	return fmt.Errorf("%w: message type %d from a standby", ErrProtocol, t)
}

func (st *senderStream) deliverResponse(a response) error {
	select {
	case st.responses <- a:
		return nil
	default:
		return fmt.Errorf("%w: more than one answer", ErrProtocol)
	}
}

// handleReject handles the standby's rejection of the stream. A newer epoch in it is how a deposed
// active learns that it is stale (R4, R15).
func (st *senderStream) handleReject(r reject) error {
	if r.Epoch > st.epoch {
		st.o.OnStale(r.Epoch, r.Holder)
		return &StaleEpochError{Epoch: r.Epoch, Holder: r.Holder, Ours: true}
	}
	return &RefusedError{Peer: st.peer.Node, Code: r.Code, Message: r.Message}
}

func (st *senderStream) handleAck(a ack) error {
	if a.Epoch != st.epoch {
		return fmt.Errorf("%w: ack of epoch %d on a stream of epoch %d", ErrProtocol, a.Epoch, st.epoch)
	}
	st.mu.Lock()
	err := st.progress.Acked(a.Durable)
	st.mu.Unlock()
	if st.standby == nil {
		st.recordAck(a, false)
		return err
	}
	b := st.standby
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stream != st {
		return errors.New("replaced by a newer stream of the same standby")
	}
	if err != nil {
		if a.Durable < b.acked {
			st.retractAcksLocked(a.Durable)
		}
		return err
	}
	if a.Durable >= b.regressed {
		b.regressed = 0
	}
	counts := a.Voter && b.regressed == 0
	st.recordAck(a, counts)
	if counts {
		b.acked = max(b.acked, a.Durable)
	}
	st.o.OnAck(st.peer.Node, Ack{
		Durable: a.Durable, Applied: a.Applied, Sync: a.Sync, Voter: a.Voter, Counts: counts,
		Incarnation: st.peer.Incarnation,
	})
	return nil
}

func (st *senderStream) recordAck(a ack, counts bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.status.Durable, st.status.Applied, st.status.Sync, st.status.Voter = a.Durable, a.Applied, a.Sync, a.Voter
	st.status.Counts, st.status.LastAck = counts, time.Now()
	if counts {
		st.status.Regressed = 0
	}
}
