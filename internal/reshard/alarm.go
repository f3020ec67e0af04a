package reshard

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"repld/internal/reshard/protocol"
)

const (
	alarmAfterSealed   = 5 * time.Second
	alarmAfterStall    = 30 * time.Second
	alarmAfterRestarts = 3
)

// alarmState sets the alarm of an active. One goroutine owns it.
type alarmState struct {
	set      func(text string)
	text     string
	seal     protocol.Attempt // that the source has now, or 0
	sealedAt time.Time
}

// update sets the alarm from the state of tm, or clears it if tm is nil.
func (a *alarmState) update(tm *term) {
	var texts []string
	if tm != nil {
		m := tm.marks.Load()
		texts = append(tm.problems.list(), a.ofSource(m.source), tm.restartedCopy(m), tm.stalledPair(m))
		if gate := tm.Gate(); gate != nil && !m.unfinished(tm.o.Cluster) {
			texts = append(texts, gate.Message) // the marks or the file are unreadable
		}
	}
	texts = slices.DeleteFunc(texts, func(text string) bool { return text == "" })
	if text := strings.Join(texts, "; "); text != a.text {
		a.text = text
		a.set(text)
	}
}

func (a *alarmState) ofSource(m protocol.SourceMark) string {
	if seal := sealOf(m); seal != a.seal {
		a.seal, a.sealedAt = seal, time.Now()
	}
	switch {
	case m.Doubt:
		return fmt.Sprintf("the group may have lost the seal of a reshard, and holds its clients until %s confirms its state; "+
			"see replctl reshard status", m.To.Name)
	case m.Reopened:
		return reopenedText(m.To.Name)
	case m.Phase == protocol.Sealed && time.Since(a.sealedAt) >= alarmAfterSealed:
		return fmt.Sprintf("the group is sealed and holds its clients, but has heard no decision from %s; "+
			"see replctl reshard status there", m.To.Name)
	}
	return ""
}

func reopenedText(newCluster string) string {
	return fmt.Sprintf("the group had lost its seal, and may have accepted writes that %s lacks; "+
		"see docs/operating/reshard.md", newCluster)
}

// restartedCopy describes a copy that has started again several times, until it has caught up.
func (tm *term) restartedCopy(m *marks) string {
	if m.target.Phase != protocol.Copying || m.target.Generation < alarmAfterRestarts {
		return ""
	}
	behind := func(source protocol.Group) bool { return tm.pairs.get(source.Name).exactAt.IsZero() }
	if !slices.ContainsFunc(m.sourcesOf(tm.o.Group), behind) {
		return ""
	}
	return fmt.Sprintf("the copy has started again %d times; the last reason: %s",
		m.target.Generation, m.target.Restarted)
}

// stalledPair describes a pair whose copy has stopped. After a retire, no coordinator reports a
// target that was restored to the middle of its copy.
func (tm *term) stalledPair(m *marks) string {
	if m.target.Phase != protocol.Copying {
		return ""
	}
	for _, source := range m.sourcesOf(tm.o.Group) {
		if s := tm.pairs.get(source.Name); !s.stalledAt.IsZero() && time.Since(s.stalledAt) >= alarmAfterStall {
			return fmt.Sprintf("the group is closed, and its copy of %s of %s has stopped: %s; see replctl reshard status",
				source.Name, m.plan.From.Name, cmp.Or(s.problem, "it has the seal, but has heard no decision"))
		}
	}
	return ""
}

// problems is what a coordinator has learned about other groups and needs an operator.
type problems struct {
	mu sync.Mutex
	of map[peer]string
}

// set replaces the problem of a group. The zero peer stands for the coordinator itself.
func (p *problems) set(of peer, text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of == nil {
		p.of = map[peer]string{}
	}
	p.of[of] = text
}

func (p *problems) get(of peer) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of[of]
}

func (p *problems) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.of)
}

func (p *problems) list() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Values(p.of))
}

// logChanges logs each role whose phase has changed.
func logChanges(l *slog.Logger, old, now *marks) {
	const message = "reshard entered a phase"
	if a, b := old.source, now.source; a.Phase != b.Phase || a.Doubt != b.Doubt {
		l.Info(message, "as", "source", "id", b.ID, "phase", b.Phase, "attempt", b.Attempt, "doubt", b.Doubt)
	}
	if a, b := old.target, now.target; a.Phase != b.Phase {
		l.Info(message, "as", "target", "id", b.ID, "phase", b.Phase)
	} else if a.Generation < b.Generation {
		l.Warn("the copy of a reshard starts again", "id", b.ID, "reason", b.Restarted)
	}
	if a, b := old.coordinator, now.coordinator; a.Phase != b.Phase {
		l.Info(message, "as", "coordinator", "id", b.ID, "phase", b.Phase, "attempt", b.Attempt)
	}
}
