package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"repld/test/support/respclient"
	"repld/test/torture/history"
)

// collectionTag is part of the name of every key that collection clients and workers use.
const collectionTag = "all"

// caller executes commands one at a time on the node that it believes to be active.
type caller struct {
	l       *simulation
	rng     *rand.Rand
	target  int
	conn    *respclient.Conn // connection to target, or nil
	lastErr error            // error of the most recent failed command
}

// do implements history.Do.
func (c *caller) do(args ...string) (texts []string, out history.Outcome) {
	if c.conn == nil {
		conn, err := c.l.dial(c.l.hosts[c.target].name)
		if err != nil {
			c.lastErr, c.target = err, c.l.pickNode(c.rng)
			return nil, history.Refused
		}
		c.conn = conn
	}
	texts, err := c.conn.Do(args...)
	if err == nil {
		return slices.DeleteFunc(texts, func(s string) bool { return s == "" }), history.OK
	}
	c.lastErr = fmt.Errorf("%s at %s: %w", args[0], c.l.hosts[c.target].name, err)
	var said respclient.Error
	if errors.As(err, &said) && !refusal(said) {
		return nil, history.Unknown // stay on this node
	}
	c.close()
	c.target = c.l.pickNode(c.rng)
	if said != "" {
		return nil, history.Refused
	}
	return nil, history.Unknown
}

func (c *caller) close() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn = nil
	}
}

// collectionClient owns collections of all types. It grows them until they are stored as rows,
// removes elements, and reads and deletes them. It also enqueues jobs.
type collectionClient struct {
	caller
	n         int
	last      [len(history.Shapes)]string // last element added, by shape
	size      [len(history.Shapes)]int    // upper bound on the number of elements
	abandoned [len(history.Shapes)]int    // number of keys no longer used
}

// largeSize is a size at which a collection has certainly outgrown its packed encoding.
const largeSize = 24

func (g *collectionClient) run() {
	defer g.close()
	for g.l.working() {
		g.l.sleep(time.Duration(g.rng.Int64N(int64(100 * time.Millisecond))))
		if g.step() != history.OK {
			g.l.sleep(50 * time.Millisecond)
		}
	}
}

func (g *collectionClient) step() history.Outcome {
	i := g.rng.IntN(len(history.Shapes))
	s := history.Shapes[i]
	in := fmt.Sprintf("e:%s:%s%d", s.Name, collectionTag, g.abandoned[i])
	switch x := g.rng.IntN(20); {
	case x < 4:
		q := history.Queues[g.rng.IntN(len(history.Queues))]
		return g.put(q.Put, q.Key(collectionTag), q.Into(collectionTag), g.newElement())
	case x < 6 && s.Take != "" && g.last[i] != "":
		it := g.last[i]
		g.last[i] = ""
		n, out := g.do(history.Command(s.Take, in, it)...)
		if out != history.OK || n[0] == "1" { // otherwise it was lost, which the check will report
			g.l.elements.Take(in, it, out)
		}
		return out
	case x < 9:
		return g.read(s, in)
	case x < 11 && g.size[i] > largeSize:
		g.last[i], g.size[i] = "", 0
		_, out := g.do("DEL", in)
		g.l.elements.Clear(in, out)
		if out == history.Unknown {
			// The DEL may still execute and remove later elements, so switch keys.
			g.abandoned[i]++
		}
		return out
	}
	it := g.newElement()
	out := g.put(s.Put, in, in, it)
	if g.size[i]++; out == history.OK {
		g.last[i] = it
	}
	return out
}

// newElement returns a unique element.
func (g *collectionClient) newElement() string {
	g.n++
	return fmt.Sprintf("%d.%s", g.n, strings.Repeat("x", 60))
}

func (g *collectionClient) put(words, in, into, it string) history.Outcome {
	began := int64(time.Since(g.l.began))
	_, out := g.do(history.Command(words, in, it)...)
	g.l.elements.Put(into, it, "", out, began, int64(time.Since(g.l.began)))
	return out
}

// read checks that the active returns the acked elements and no others (R1, R13, R14).
func (g *collectionClient) read(s history.Shape, in string) history.Outcome {
	node := g.l.hosts[g.target].name
	texts, out := g.do(history.Command(s.All, in, "")...)
	if out != history.OK || g.l.c.LocalReads {
		return out // local reads may be stale
	}
	loss := g.l.elements.CheckOne(in, s.Elements(texts))
	if err := loss.Err(); err != nil && !g.l.facts.lossAllowed() {
		g.l.facts.fail("R14", "%s shows %s: %v", node, in, err)
	}
	return out
}

// startCollectionClients starts the collection client and the job workers.
func (l *simulation) startCollectionClients() (wait func()) {
	begin := func(n int, run func(c caller)) func() {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			run(caller{l: l, rng: rand.New(rand.NewPCG(l.c.Seed, uint64(200+n)))})
		}()
		return func() { <-ended }
	}
	waits := []func(){begin(0, func(c caller) { (&collectionClient{caller: c}).run() })}
	for i, q := range history.Queues {
		w := &history.Worker{Queue: q, Tag: collectionTag, Wait: time.Second, Elements: &l.elements}
		l.workers = append(l.workers, w)
		waits = append(waits, begin(1+i, func(c caller) {
			defer c.close()
			for l.working() {
				if _, out := w.Work(c.do); out != history.OK {
					l.sleep(50 * time.Millisecond)
				}
			}
		}))
	}
	return callAll(append(waits, l.pinnedClients.Wait))
}

// checkCollections checks that the healthy cluster has every acked element and has run every job
// (R1, R13).
func (l *simulation) checkCollections() {
	c := caller{l: l, rng: rand.New(rand.NewPCG(l.c.Seed, 300)), target: l.pickNode(rand.New(rand.NewPCG(l.c.Seed, 301)))}
	defer c.close()
	loss, jobs, err := l.drainAndCheck(&c)
	for began := time.Now(); err != nil && l.facts.err() == nil && time.Since(began) < healthyWithin; loss, jobs, err = l.drainAndCheck(&c) {
		l.log.logf("the collections cannot be read yet: %v", err)
		l.sleep(500 * time.Millisecond)
	}
	switch {
	case l.facts.err() != nil:
	case err != nil:
		l.facts.fail("R12", "%v after the cluster was healthy its collections are not to be read: %v", healthyWithin, err)
	case !l.facts.lossAllowed() && loss.Err() != nil:
		l.facts.fail("R1", "%s: %v", l.hosts[c.target].name, loss.Err())
	}
	l.count(func(s *Stats) { s.Unseen, s.Jobs = loss.Unseen, jobs })
}

// drainAndCheck finishes all jobs and then reads and checks all collections.
func (l *simulation) drainAndCheck(c *caller) (loss history.Loss, jobs int, err error) {
	for _, w := range l.workers {
		if err := w.Drain(c.do); err != nil {
			return loss, 0, fmt.Errorf("%w: %w", err, c.lastErr)
		}
	}
	loss, err = l.elements.Check(func(in string) ([]string, bool, error) {
		s := history.ShapeOfKey(in)
		texts, out := c.do(history.Command(s.All, in, "")...)
		if out != history.OK {
			return nil, false, c.lastErr
		}
		found := s.Elements(texts)
		if history.IsDoneList(in) {
			jobs += len(found)
		}
		return found, s.Ordered && !history.IsDoneList(in), nil
	})
	return loss, jobs, err
}
