package reshard

import (
	"slices"
	"sync"
	"time"

	"repld/internal/base/slots"
	"repld/internal/reshard/protocol"
)

// pairs is what the active of a target knows about its sources besides the committed progress, and
// what the coordinator has asked of its followers.
type pairs struct {
	changed signal // after each page, and each outcome of a check

	mu     sync.Mutex
	copy   copyID
	of     map[string]pairStatus
	wanted demand
}

// demand is what the coordinator waits for.
type demand struct {
	ticket  uint64 // rises with each request for exact pages
	round   protocol.Round
	roundAt time.Time // when the round was first requested
}

type pairStatus struct {
	behind  uint64
	problem string    // of the last pull
	exactAt time.Time // of the last exact page
	served  uint64    // the ticket at which that page was requested
	sealed  bool      // the follower has the source's seal, and waits for the outcome

	stalledAt time.Time // since when there has been a problem or a seal; zero otherwise

	concluded protocol.Round // the last round that has passed or failed
	failure   string         // why it has failed
	differ    []slots.Slot
}

// reset forgets all about an earlier copy. Rounds count from 1 in each reshard.
func (p *pairs) reset(c copyID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.copy.ID != c.ID {
		p.wanted.round = 0
	}
	if p.copy != c {
		p.copy, p.of = c, nil
	}
}

func (p *pairs) get(source string) pairStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of[source]
}

func (p *pairs) edit(source string, fn func(*pairStatus)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of == nil {
		p.of = map[string]pairStatus{}
	}
	status := p.of[source]
	if fn(&status); status.problem == "" && !status.sealed {
		status.stalledAt = time.Time{}
	} else if status.stalledAt.IsZero() {
		status.stalledAt = time.Now()
	}
	p.of[source] = status
	p.changed.notify()
}

func (p *pairs) demand() demand {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.wanted
}

func (p *pairs) requestExactPages() (ticket uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wanted.ticket++
	return p.wanted.ticket
}

func (p *pairs) requestCheck(round protocol.Round) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if round > p.wanted.round {
		p.wanted.round, p.wanted.roundAt = round, time.Now()
	}
}

// recentlyExact exceeds the time that a pull waits at an idle source.
const recentlyExact = 3 * time.Second

// describePairs returns the pairs of a copying target. progress is nil if it has none.
func (tm *term) describePairs(m *marks, progress []protocol.Progress) (described []protocol.PairState) {
	if m.target.Phase != protocol.Copying {
		return nil
	}
	for i, source := range m.sourcesOf(tm.o.Group) {
		status := tm.pairs.get(source.Name)
		p := protocol.PairState{Source: source.Name, Behind: status.behind, Differ: status.differ, Problem: status.problem}
		if i < len(progress) {
			p.Bytes, p.Checked, p.Sealed = progress[i].Bytes, progress[i].Checked, sealHeld(m.target, progress[i])
			p.Scanned = progress[i].Cursor.Scanned
		}
		p.CaughtUp = p.Sealed != 0 || p.Scanned && time.Since(status.exactAt) < recentlyExact
		described = append(described, p)
	}
	return described
}

// allPairs reports whether g is a copying target whose pairs all meet a condition.
func allPairs(g *protocol.GroupState, holds func(protocol.PairState) bool) bool {
	return len(g.Pairs) > 0 && !slices.ContainsFunc(g.Pairs, func(p protocol.PairState) bool { return !holds(p) })
}

func isReady(target *protocol.GroupState, n protocol.Attempt) bool {
	return allPairs(target, func(p protocol.PairState) bool { return p.Sealed == n })
}

func isChecked(target *protocol.GroupState, round protocol.Round) bool {
	return allPairs(target, func(p protocol.PairState) bool { return p.Checked >= round })
}

// pairProblems returns a suffix for a message about a target that makes no progress.
func pairProblems(target *protocol.GroupState) (text string) {
	for _, p := range target.Pairs {
		if p.Problem != "" {
			text += "; source " + p.Source + ": " + p.Problem
		}
	}
	return text
}
