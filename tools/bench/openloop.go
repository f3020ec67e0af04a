package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

// phase is a period with a constant arrival rate, summed over all connections.
type phase struct {
	rate   float64 // requests a second
	length time.Duration
}

// openLoad is an open-loop load: requests arrive at a set rate (a Poisson process per connection)
// regardless of the server's progress. Latency is measured from each request's scheduled time, so a
// stall counts against every request that it delays.
type openLoad struct {
	conns  int
	phases []phase
	// Per connection; at this limit the sender blocks, as on a full socket.
	maxInFlight int
	// A request is dropped if it cannot be sent in this time; 0 means never.
	sendTimeout time.Duration
	keys        int // per connection; connections do not share keys
	value       int
}

// requestTiming is the scheduled time (since the start) and the latency of an answered request, in
// microseconds.
type requestTiming struct{ due, took uint32 }

// connResult holds the outcomes of one connection's requests.
type connResult struct {
	accepted []requestTiming
	unsent   [][2]int       // per phase: requests scheduled, and requests dropped unsent
	refused  map[string]int // count per error code
	keys     []keyState
}

// keyState holds the sequence numbers of the last accepted and the last sent write of a key. They
// start at 1.
type keyState struct{ accepted, sent uint32 }

// inflightRequest is a request that awaits its reply.
type inflightRequest struct {
	due time.Duration
	key int
	seq uint32
	// last marks the end of a batch, which is followed by a WAIT if the system needs one.
	last bool
}

// run generates the load and returns the result of each connection.
func (l openLoad) run(ctx context.Context, r *deployment) ([]connResult, error) {
	out := make([]connResult, l.conns)
	var wg sync.WaitGroup
	errs := make([]error, 2*l.conns)
	begin := make(chan struct{})
	var start time.Time
	for i := range out {
		c, err := r.connect(ctx)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		o := &openConn{respConn: c, load: l, wait: r.wait, out: &out[i], w: newGenerator(uint64(i), l.keys, l.value), first: i * l.keys, inflight: make(chan inflightRequest, l.maxInFlight)}
		out[i] = connResult{refused: map[string]int{}, keys: make([]keyState, l.keys), unsent: make([][2]int, len(l.phases))}
		wg.Go(func() { <-begin; errs[2*i] = o.send(ctx, start) })
		wg.Go(func() { <-begin; errs[2*i+1] = o.receive(start) })
	}
	start = time.Now()
	close(begin)
	wg.Wait()
	return out, errors.Join(errs...)
}

func (l openLoad) length() (d time.Duration) {
	for _, p := range l.phases {
		d += p.length
	}
	return d
}

// openConn is one connection of an open-loop load. The sender owns w, seqs and out.unsent; the
// receiver owns the rest of out.
type openConn struct {
	*respConn
	load     openLoad
	wait     bool
	w        *generator
	first    int // number of its first key
	inflight chan inflightRequest
	held     inflightRequest // the latest request, not yet passed to the receiver
	out      *connResult
	seqs     []uint32
}

func (c *openConn) send(ctx context.Context, start time.Time) error {
	defer close(c.inflight)
	if err := c.SetDeadline(start.Add(c.load.length() + 30*time.Second)); err != nil {
		return err
	}
	c.seqs = make([]uint32, c.load.keys)
	rng := rand.New(rand.NewPCG(uint64(c.first), 9))
	due, end := time.Duration(0), time.Duration(0)
	var batch []byte
	for i, p := range c.load.phases {
		due = end
		end += p.length
		gap := func() time.Duration {
			return time.Duration(rng.ExpFloat64() * float64(time.Second) * float64(c.load.conns) / p.rate)
		}
		for due += gap(); due < end && ctx.Err() == nil; {
			now := time.Since(start)
			if now < due {
				time.Sleep(due - now)
				continue
			}
			if now > end {
				break // unsent requests are counted below
			}
			batch = batch[:0]
			for ; due <= now && due < end && len(batch) < 64<<10 && c.canQueue(len(batch)); due += gap() {
				c.out.unsent[i][0]++
				if c.load.sendTimeout > 0 && now-due > c.load.sendTimeout {
					c.out.unsent[i][1]++
					continue
				}
				batch = c.next(batch, due)
			}
			batch = c.endBatch(batch)
			if _, err := c.Write(batch); err != nil {
				return err
			}
		}
		for ; due < end; due += gap() {
			c.out.unsent[i][0]++
			c.out.unsent[i][1]++
		}
	}
	return ctx.Err()
}

// canQueue reports whether another request can be passed to the receiver. The sender must not block
// on the queue while it has unwritten requests, because the receiver would wait for their replies.
func (c *openConn) canQueue(unwritten int) bool {
	return unwritten == 0 || len(c.inflight) < cap(c.inflight)-1
}

// next appends a request to b. It passes the previous request to the receiver, since it is now
// known that no WAIT follows that one.
func (c *openConn) next(b []byte, due time.Duration) []byte {
	c.w.next()
	key := c.w.rng.IntN(c.load.keys)
	c.seqs[key]++
	c.w.setKey(c.first + key)
	copy(c.w.value, fmt.Appendf(nil, "%010d", c.seqs[key]))
	if len(b) > 0 {
		c.inflight <- c.held
	}
	c.held = inflightRequest{due: due, key: key, seq: c.seqs[key]}
	return appendRequest(b, false, c.w)
}

// endBatch ends a batch, appending a WAIT if the system needs one.
func (c *openConn) endBatch(b []byte) []byte {
	if len(b) == 0 {
		return b
	}
	if c.wait {
		b = append(b, waitCommand...)
	}
	c.held.last = true
	c.inflight <- c.held
	return b
}

func (c *openConn) receive(start time.Time) error {
	var batch []inflightRequest
	for s := range c.inflight {
		c.out.keys[s.key].sent = s.seq
		err := c.simple("+OK")
		if err == nil {
			batch = append(batch, s)
		}
		if c.wait && s.last && (err == nil || errors.As(err, new(errRefused))) {
			err = errors.Join(err, c.replicated())
		}
		var refused errRefused
		switch {
		case errors.As(err, &refused):
			code, _, _ := strings.Cut(string(refused), " ")
			c.out.refused[code]++
		case err != nil:
			for range c.inflight { // the sender must not wait for a receiver that is gone
				c.out.refused["no answer"]++
			}
			return fmt.Errorf("after %d answers: %w", len(c.out.accepted), err)
		}
		if c.wait && !s.last {
			continue
		}
		for _, s := range batch {
			c.out.keys[s.key].accepted = s.seq
			c.out.accepted = append(c.out.accepted, requestTiming{uint32(s.due.Microseconds()), uint32((time.Since(start) - s.due).Microseconds())})
		}
		batch = batch[:0]
	}
	return nil
}

// latenciesBetween returns the latencies, in microseconds, of the requests scheduled in [from, to).
func latenciesBetween(flows []connResult, from, to time.Duration) []uint32 {
	var out []uint32
	for _, f := range flows {
		for _, s := range f.accepted {
			if d := time.Duration(s.due) * time.Microsecond; d >= from && d < to {
				out = append(out, s.took)
			}
		}
	}
	return out
}

// totalDuration returns the time from the start to the last reply, but no less than atLeast.
// Throughput is computed over this time.
func totalDuration(flows []connResult, atLeast time.Duration) time.Duration {
	for _, f := range flows {
		for _, s := range f.accepted {
			atLeast = max(atLeast, time.Duration(s.due+s.took)*time.Microsecond)
		}
	}
	return atLeast
}
