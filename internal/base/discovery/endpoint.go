package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// endpoint is the address of a node or a Sentinel. The search's mutex guards what changes.
type endpoint struct {
	addr     string
	sentinel bool
	dial     func(ctx context.Context, addr string) (Conn, error)

	view
	activeIn  int64         // the last epoch in which the node has answered as the active, or 0
	err       error         // of the last question
	pause     time.Duration // from a failed question to the next; 0 after an answer
	conn      Conn          // nil during a question, which owns it
	asking    bool
	announced bool // see [Search.Announce]
	askedAt   time.Time
	endedAt   time.Time // of the last question
	// unansweredSince is the start of the first question after the last answer, or zero.
	unansweredSince time.Time
	// namedAt is when a Sentinel last named this node. It is zero for a configured address.
	namedAt time.Time

	watchers int // slow requests in flight
	// routes has the nodes that connections for requests have reached, until they are given up.
	routes map[string]*route
}

// route is one of the nodes behind an address. A balancer, a virtual IP or a DNS name leads to
// several, and the requests on one say nothing about those on another.
type route struct {
	usable context.Context
	giveUp context.CancelCauseFunc
	// last is the node's last answer if the search's connection to it has timed out since, or nil.
	last *Answer
}

// timeoutError is the timeout of a question on a kept connection. Unlike that of a new connection,
// it is known to concern the node that has answered last.
type timeoutError struct{ error }

func (e timeoutError) Unwrap() error { return e.error }

// ask asks one question on conn, or on a new connection. It returns the connection to keep. See
// [Opener] for onSlow.
func (e *endpoint) ask(ctx context.Context, conn Conn, limit time.Duration, onSlow func(error)) (Conn, Answer, error) {
	if conn != nil {
		ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("timeout %s", limit))
		defer cancel()
		answer, err := conn.Ask(ctx)
		if err == nil {
			return conn, answer, nil
		}
		conn.Close()
		if ctx.Err() != nil {
			return nil, Answer{}, timeoutError{err}
		}
		// The node may only have closed an idle connection.
	}
	first, err := Opener[firstAnswer]{
		Connect: limit, Step: limit, OnSlow: onSlow,
		Attempt: e.askNew, Discard: func(f firstAnswer) { f.conn.Close() },
	}.Open(ctx)
	return first.conn, first.Answer, err
}

// firstAnswer is a new connection and its answer.
type firstAnswer struct {
	conn Conn
	Answer
}

func (e *endpoint) askNew(ctx context.Context) (firstAnswer, error) {
	conn, err := e.dial(ctx, e.addr)
	if err != nil {
		return firstAnswer{}, err
	}
	Progress(ctx)
	answer, err := conn.Ask(ctx)
	if err != nil {
		conn.Close()
		return firstAnswer{}, err
	}
	return firstAnswer{conn, answer}, nil
}

func (e *endpoint) recordAnswer(answer Answer) {
	if answer.Node != e.Node {
		e.activeIn = 0
	}
	e.Answer = answer
	if r := e.routes[answer.Node]; r != nil {
		r.last = nil
	}
	if answer.Active {
		e.activeIn = answer.Epoch
	}
	e.contact = answered
	e.err = nil
	e.pause = 0
	e.unansweredSince = time.Time{}
}

func (e *endpoint) recordFailure(err error) {
	_, wasKept := errors.AsType[timeoutError](err)
	timedOut := wasKept || errors.As(err, new(stepTimeoutError))
	if r := e.routes[e.Node]; r != nil && wasKept {
		r.last = new(e.Answer)
	}
	// A node delays repeated failed logins, so the timeout must not hide the rejection.
	if timedOut && isRejection(e.err) {
		err = e.err
	}
	e.err = err
	switch {
	case isRejection(err):
		e.contact = rejected
		e.pause = min(max(2*e.pause, maxFailedPause), maxRejectedPause)
	case timedOut:
		e.contact = silent
		e.pause = searchInterval
	default:
		e.contact = failed
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
			e.contact = unreachable
		}
		e.pause = min(max(2*e.pause, searchInterval), maxFailedPause)
	}
}

func isRejection(err error) bool {
	_, is := errors.AsType[*RejectedError](err)
	return is
}

// due returns the time of the next question.
func (e *endpoint) due(interval time.Duration) time.Time {
	if e.err != nil {
		return e.endedAt.Add(e.pause)
	}
	return e.askedAt.Add(interval)
}

func (e *endpoint) disconnect() {
	if e.conn != nil {
		e.conn.Close()
		e.conn = nil
	}
}

// giveUpRequests ends the result of [Search.Reached] for one node.
func (e *endpoint) giveUpRequests(node, why string) {
	e.routes[node].giveUp(fmt.Errorf("%s %s", e.addr, why))
	delete(e.routes, node)
}

// obstacle says why the endpoint has not led to a target. blocks means that an active is passed
// over only because of this node's epoch.
func (e *endpoint) obstacle(highest int64, blocks bool) error {
	switch {
	case e.sentinel && e.err != nil:
		// Not wrapped, or a caller could take a Sentinel's error reply for that of a node.
		return fmt.Errorf("the Sentinel %s: %s", e.addr, e.err.Error())
	case e.err != nil:
		return fmt.Errorf("%s: %w", e.addr, e.err)
	case e.contact == awaited:
		return fmt.Errorf("%s has not answered yet", e.addr)
	case e.sentinel && e.ActiveAddr == "":
		return fmt.Errorf("the Sentinel %s names no active", e.addr)
	case e.sentinel:
		return fmt.Errorf("the Sentinel %s names %s", e.addr, e.ActiveAddr)
	case e.Epoch < highest:
		return fmt.Errorf("%s is in stale epoch %d; this client has seen epoch %d", e.addr, e.Epoch, highest)
	case blocks:
		return fmt.Errorf("%s (node %s) reports epoch %d, so the active of a lower epoch is not used: "+
			"if it has returned with the data of an earlier cluster, stop it, or remove its address",
			e.addr, e.Node, e.Epoch)
	case e.Active || e.Forwards:
		return fmt.Errorf("%s serves epoch %d, but another node may still report a higher one", e.addr, e.Epoch)
	}
	return fmt.Errorf("%s is not the active of epoch %d", e.addr, e.Epoch)
}
