package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"repld/test/support/respclient"
)

// replyTimeout is how long a client waits. Replies come much sooner unless the node is down or
// unreachable (R12).
const replyTimeout = 6 * time.Second

// keysPerWriter is how many keys each writer has.
const keysPerWriter = 40

// writer is a client that writes its own keys on the node that it believes to be active.
type writer struct {
	l      *simulation
	id     int
	rng    *rand.Rand
	target int
	conns  []*respclient.Conn
	sent   int
	keys   []string
	acked  map[string]string // the value of each key that was acked last
}

func (w *writer) run() {
	w.conns, w.acked = make([]*respclient.Conn, len(w.l.hosts)), map[string]string{}
	for i := range keysPerWriter {
		w.keys = append(w.keys, fmt.Sprintf("w%d:%d", w.id, i))
	}
	for w.l.working() {
		w.l.sleep(time.Duration(w.rng.Int64N(int64(2 * w.l.c.WriteInterval))))
		if w.l.faultPhaseOver() {
			break
		}
		if w.burst(w.commands()) {
			w.l.sleep(50 * time.Millisecond)
		}
	}
	for _, c := range w.conns {
		if c != nil {
			_ = c.Close()
		}
	}
}

func padding(r *rand.Rand, n int) string {
	var bits uint64
	b := make([]byte, r.IntN(n+1))
	for i := range b {
		if i%8 == 0 {
			bits = r.Uint64()
		}
		b[i] = 'a' + byte(bits%16)
		bits >>= 8
	}
	return string(b)
}

// session returns a connection to the target, or nil if it cannot connect.
func (w *writer) session() *respclient.Conn {
	if c := w.conns[w.target]; c != nil {
		return c
	}
	c, err := w.l.dial(w.l.hosts[w.target].name)
	if err != nil {
		return nil
	}
	w.conns[w.target] = c
	return c
}

// command is a SET, or a GET if value is "".
type command struct {
	key, value string
	acked      string // for a GET: the key's last acked value when it was sent
}

// commands generates the next pipeline.
func (w *writer) commands() []command {
	all := make([]command, 1+w.rng.IntN(2*w.l.c.Burst-1))
	for i := range all {
		key := w.keys[w.rng.IntN(keysPerWriter)]
		if w.rng.IntN(4) == 0 {
			all[i] = command{key: key, acked: w.acked[key]}
			continue
		}
		w.sent++
		all[i] = command{key, key + "#" + strconv.Itoa(w.sent) + "#" + padding(w.rng, w.l.c.Value), ""}
	}
	return all
}

// burst sends a pipeline and records each outcome. It reports whether any command was definitely
// refused.
func (w *writer) burst(all []command) (refused bool) {
	c := w.session()
	if c == nil {
		w.target = w.l.pickNode(w.rng)
		return true
	}
	target, lost := w.target, w.send(c, all)
	// again: a reply would make client libraries resend the pipeline.
	move, again := lost != nil, false
	for i, x := range all {
		var got []string
		err := lost
		if err == nil {
			got, err = c.Result()
		}
		var said respclient.Error
		if err != nil && !errors.As(err, &said) {
			lost = err // also applies to the rest of the pipeline
		}
		if err == nil && again && x.value != "" {
			w.l.facts.fail("R17", "%s executed %.20q, which was sent behind a command that it had told to send again", w.l.hosts[target].name, x.value)
		}
		again = again || retryable(said)
		r := w.recordOutcome(target, x, got, err)
		refused, move = refused || r, move || err != nil
		if lost != nil && i == len(all)-1 {
			_ = c.Close()
			w.conns[target] = nil
		}
	}
	if last := all[len(all)-1]; w.l.c.Wait && !move && last.value != "" {
		w.checkWait(c, last.value)
	}
	if move {
		w.target = w.l.pickNode(w.rng)
	}
	return refused
}

// checkWait runs WAIT for the connection's last write and checks that the reported number of
// standbys can really have it (R1). Lost disks cannot be checked.
func (w *writer) checkWait(c *respclient.Conn, value string) {
	got, err := c.Do("WAIT", "1", "100")
	if err != nil {
		_ = c.Close()
		w.conns[w.target] = nil
		return
	}
	n, err := strconv.Atoi(got[0])
	if err != nil {
		w.l.facts.fail("R1", "WAIT answers %q", got[0])
		return
	}
	w.l.count(func(s *Stats) { s.Waited++ })
	if have := w.l.mayHave(value); n > have {
		w.l.facts.fail("R1", "WAIT counts %d standbys at %.20q, which %d can have", n, value, have)
	}
}

// recordOutcome reports one command's outcome to the checker. Standbys refuse reads, so a
// successful GET is a linearizable read from an active. This is the key's only writer, so the read
// must return its last acked value (R14) or a later committed one, since an abandoned write may
// still execute. It must never return an uncommitted value (R7).
func (w *writer) recordOutcome(target int, x command, got []string, err error) (refused bool) {
	node := w.l.hosts[target].name
	var said respclient.Error
	switch {
	case x.value == "" && err == nil:
		w.l.count(func(s *Stats) { s.Read++ })
		if w.l.c.LocalReads {
			x.acked = "" // local reads are committed but may be stale
		}
		w.l.facts.read(node, x.key, got[0], x.acked)
	case x.value == "":
	case err == nil:
		w.acked[x.key] = x.value
		w.l.facts.acked(node, x.value)
		w.l.count(func(s *Stats) { s.Written++; s.Acked++ })
	case errors.As(err, &said) && refusal(said):
		w.l.count(func(s *Stats) { s.Written++; s.Denied++ })
		w.l.facts.refused(node, x.value)
		return true
	default:
		w.l.count(func(s *Stats) { s.Written++; s.Unknown++ })
	}
	return false
}

// pickNode chooses a node to connect to, usually the most recent active.
func (l *simulation) pickNode(rng *rand.Rand) int {
	target := rng.IntN(len(l.hosts))
	if rng.IntN(4) == 0 {
		return target
	}
	if a := l.facts.latestActive(); a != "" {
		target = slices.IndexFunc(l.hosts, func(h *host) bool { return h.name == a })
	}
	return target
}

// refusal reports whether the error guarantees that nothing was written.
func refusal(e respclient.Error) bool {
	switch e.Code() {
	case "READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "TRYAGAIN", "OOM":
		return true
	}
	return false
}

// retryable reports whether client libraries resend the whole pipeline after this error.
func retryable(e respclient.Error) bool {
	code := e.Code()
	return code == "READONLY" || code == "LOADING" || code == "MASTERDOWN" || code == "TRYAGAIN"
}

// send sends commands at once, or in two pieces: a large pipeline reaches the node as several
// batches, and its role may change between them.
func (w *writer) send(s *respclient.Conn, all []command) error {
	var b string
	for _, x := range all {
		if x.value == "" {
			b += respclient.Encode("GET", x.key)
		} else {
			b += respclient.Encode("SET", x.key, x.value)
		}
	}
	if w.rng.IntN(3) == 0 {
		first := w.rng.IntN(len(b))
		if err := s.Send(b[:first]); err != nil {
			return err
		}
		w.l.sleep(time.Duration(w.rng.IntN(400)) * time.Millisecond)
		b = b[first:]
	}
	return s.Send(b)
}
