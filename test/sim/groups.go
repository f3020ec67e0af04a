package sim

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"repld/internal/group/heartbeat"
	"repld/internal/node"
)

// Span is a period of a life, counted from its beginning.
type Span struct{ From, To time.Duration }

// DrawGroups makes the lives of two groups on the same machines, for RunGroups. Standbys forward
// pipelines whose replies get lost, and a node joins among other faults. Each group is idle for
// long enough to doze: the second one while the first has traffic, then both, until a node dies.
func DrawGroups(seed uint64) []Config {
	r := rand.New(rand.NewPCG(seed, 0x9209))
	c := DrawJoins(seed)
	c.Forward, c.Pipelines, c.LocalReads, c.Scrub, c.Length = true, true, false, false, 65*time.Second
	for at := 20 * time.Second; at < 36*time.Second; at += 2 * time.Second {
		// Requests of the node arrive. Their replies are held, and then lost with the connections.
		n, held := r.IntN(c.Nodes), time.Duration(200+r.IntN(600))*time.Millisecond
		c.Events = append(c.Events,
			Event{At: at, Kind: CutInbound, Node: n, For: held + time.Millisecond},
			Event{At: at + held, Kind: Reset, Node: n})
		if r.IntN(6) == 0 {
			c.Events = append(c.Events, Event{At: at + held, Kind: Kill, Node: r.IntN(c.Nodes), For: time.Second})
		}
	}
	last := []Kind{Kill, Crash, Isolate}[r.IntN(3)]
	c.Events = append(c.Events, Event{At: 56 * time.Second, Kind: last, Node: r.IntN(c.Nodes), For: 5 * time.Second})
	slices.SortStableFunc(c.Events, byTime)
	second := c
	c.Idle, second.Idle = Span{44 * time.Second, 57 * time.Second}, Span{30 * time.Second, 60 * time.Second}
	second.Seed = ^seed // other clients, delays and torn writes
	return []Config{c, second}
}

// RunGroups lives the lives of several groups at once. It must be called in a synctest bubble.
// Nodes of the same name share their heartbeat turns, as the groups of one process do.
func RunGroups(groups []Config, verbose func(string)) []Result {
	turns := map[string]*heartbeat.RoundRobin{witnessName: {}}
	for i := range groups[0].Nodes {
		turns[name(i)] = new(heartbeat.RoundRobin)
	}
	results := make([]Result, len(groups))
	var lives sync.WaitGroup
	for i, c := range groups {
		c.turns = turns
		lives.Go(func() { results[i] = Run(c, verbose) })
	}
	lives.Wait()
	return results
}

// allowDozing lets a node of one of several groups doze, and counts whether it does towards the
// end of the idle period.
func (l *simulation) allowDozing(o *node.Options) {
	turns := l.c.turns[o.Name]
	if turns == nil {
		return
	}
	o.Heartbeat.Doze = 2 * time.Second
	o.Complete()
	o.EnableQuiescing(turns)
	if bell, wait := o.Quiescence(), time.Until(l.began.Add(l.c.Idle.To-5*time.Second)); wait > 0 {
		l.after(wait, func() {
			if bell.Quiesced() {
				l.count(func(s *Stats) { s.Dozed++ })
			}
		})
	}
}

// working holds a client during the idle period, and reports whether it is to go on.
func (l *simulation) working() bool {
	if now := time.Since(l.began); l.c.Idle.From <= now && now < l.c.Idle.To {
		l.sleep(l.c.Idle.To - now)
	}
	return !l.faultPhaseOver()
}
