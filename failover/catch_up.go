package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/bytesize"
	"repld/wal"
)

// A promotion can depend on a copy of any size: the candidate fetches what it lacks, and k members
// of its sync set must store its first record. Either may need a snapshot. This file has the rules
// for that wait: when it advances (R35), and which nodes a forecast names for it (R18).

// CopyProgress describes a node's part in the transfer of a snapshot.
type CopyProgress struct {
	// Seeding is set while it receives one, and acknowledges no record. Received and Total count
	// the bytes that this transfer has to send.
	Seeding  bool  `json:"seeding,omitempty"`
	Received int64 `json:"received,omitempty"`
	Total    int64 `json:"total,omitempty"`
	// Work rises while the node prepares, receives, checks or installs a snapshot. It has no unit,
	// and falls when an attempt ends.
	Work int64 `json:"work,omitempty"`
}

// describeCopy says how far node, whose log ends at end, is from the end of the newest log.
func describeCopy(node string, c CopyProgress, end, newest wal.Position) string {
	switch {
	case c.Seeding && c.Total > 0:
		return fmt.Sprintf("%s has received %s of a snapshot of %s", node, bytesize.Format(c.Received), bytesize.Format(c.Total))
	case c.Seeding:
		return node + " is receiving a snapshot"
	}
	return fmt.Sprintf("%s is at LSN %d of %d", node, end.LSN, newest.LSN)
}

// maxSetbacks is how often the work of a node may start over without getting further than before.
// A transfer that keeps failing at the same file is busy, but never ends.
const maxSetbacks = 3

// copyTracker decides from successive heartbeats of one node whether its copy advances.
type copyTracker struct {
	seen     bool
	position wal.Position
	work     int64
	mostWork int64
	setbacks int // since mostWork
}

// observe reports whether the node has advanced since the previous call.
func (t *copyTracker) observe(b Beat) bool {
	was, work := *t, b.Condition().Copy.Work
	t.seen, t.position, t.work = true, b.Position, work
	switch {
	case work > t.mostWork:
		t.mostWork, t.setbacks = work, 0
	case work < was.work:
		t.setbacks++
	}
	return was.seen && (b.Position != was.position || (work > was.work && t.setbacks <= maxSetbacks))
}

// catchUpTracker follows the nodes on whose copies a stage of a promotion depends.
type catchUpTracker struct {
	epoch wal.Epoch
	nodes []string
	by    map[string]*copyTracker
}

func newCatchUpTracker(epoch wal.Epoch, nodes []string) *catchUpTracker {
	t := &catchUpTracker{epoch: epoch, nodes: nodes, by: map[string]*copyTracker{}}
	for _, n := range nodes {
		t.by[n] = new(copyTracker)
	}
	return t
}

// observe takes the last heartbeat of each node. It reports whether any copy has advanced since the
// previous call, and describes those that are behind.
func (t *catchUpTracker) observe(beats map[string]Beat) (advanced bool, text string) {
	// What a node stores in another epoch does nothing for this promotion.
	nodes := slices.DeleteFunc(slices.Clone(t.nodes), func(n string) bool { return beats[n].Epoch != t.epoch })
	var newest wal.Position
	for _, n := range nodes {
		advanced = t.by[n].observe(beats[n]) || advanced
		if beats[n].Position.Ahead(newest) {
			newest = beats[n].Position
		}
	}
	var behind []string
	for _, n := range nodes {
		if b := beats[n]; b.Condition().Copy.Seeding || newest.Ahead(b.Position) {
			behind = append(behind, describeCopy(n, b.Condition().Copy, b.Position, newest))
		}
	}
	return advanced, cmp.Or(strings.Join(behind, ", and "), "the copies have caught up")
}

// needsSnapshot reports whether the node that gave a stores no record of source until it has a
// snapshot, or has been sent one for so long that it is behind.
func needsSnapshot(a, source Answer) bool {
	c := a.Condition()
	return c.Copy.Seeding || c.Stateless != "" || a.Position.LSN < source.LogStart
}

// CatchUp is a wait of a promotion for copies that are behind.
type CatchUp struct {
	Nodes    []string // the nodes that are behind
	Progress string   // how far each of them is
}

// String returns the end of a sentence that begins with "until" or "once".
func (c CatchUp) String() string {
	return fmt.Sprintf("%s has caught up (%s)", strings.Join(c.Nodes, " or "), c.Progress)
}

// catchUp returns what candidate would wait for before it serves, or nil. Records that are still in
// the log take a moment as a rule, so they count only once a promotion has waited for them.
func (q *takeoverEval) catchUp(candidate string) *CatchUp {
	if !q.answers[candidate].Reachable {
		return nil
	}
	input := q.decisionInput(candidate, q.Stands[candidate].Next)
	input.Shrink = q.Stands[candidate].Shrink
	plan := Decide(input)
	if !plan.Allowed { // it would not get as far as waiting
		return nil
	}
	own, source := q.answers[candidate], q.answers[plan.Source]
	isBehind := func(a, sender Answer) bool {
		return needsSnapshot(a, sender) || (q.Stands[candidate].CatchingUp && sender.Position.Ahead(a.Position))
	}
	var behind []string
	ready := 0
	for _, m := range plan.Next.Members {
		switch a := q.answers[m]; {
		case !a.Reachable, !a.Condition().CanAcknowledge(own.Condition()):
		case isBehind(a, own):
			behind = append(behind, m)
		default:
			ready++
		}
	}
	switch {
	case source.Position.Ahead(own.Position) && isBehind(own, source):
		behind = []string{candidate}
	case ready >= plan.Next.K || len(behind) == 0:
		return nil
	}
	var progress []string
	for _, n := range behind {
		progress = append(progress, describeCopy(n, q.condition(n).Copy, q.answers[n].Position, source.Position))
	}
	return &CatchUp{Nodes: behind, Progress: strings.Join(progress, ", and ")}
}

// nextCandidate returns the node whose promotion is waiting for a copy, or else the node that would
// take over or be promoted first, or "".
func (q *takeoverEval) nextCandidate(o TakeoverForecast) string {
	waits := func(n string) bool { return q.answers[n].Reachable && q.Stands[n].CatchingUp }
	if i := slices.IndexFunc(q.Nodes, waits); i >= 0 {
		return q.Nodes[i]
	}
	return cmp.Or(slices.Concat(o.Heirs, o.Able)...)
}

// skipCatchUp returns the promotion that serves without waiting for o.CatchUp, if a node that is
// not behind can be promoted. Only an operator may choose it, because it may give up a copy (R41).
func (q *takeoverEval) skipCatchUp(o TakeoverForecast) []string {
	able := o.Able
	if candidate := q.nextCandidate(o); q.Shared && q.Stands[candidate].CatchingUp {
		able = append([]string{candidate}, able...) // even if it is held for a rollback
	}
	node := q.firstWritable(without(able, o.CatchUp.Nodes))
	if node == "" {
		return nil
	}
	next := q.Stands[node].Next
	ready := slices.DeleteFunc(without(next.Members, o.CatchUp.Nodes), func(m string) bool { return !q.answers[m].Reachable })
	if len(ready) >= next.K && !q.Stands[node].CatchingUp {
		return []string{"to serve now: " + q.promoteCommand(node)}
	}
	return []string{"to serve now, with fewer copies of new writes until then: " + q.lowerSyncCommand(node)}
}
