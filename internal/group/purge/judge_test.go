package purge

import (
	"fmt"
	"slices"
	"testing"

	"repld/internal/group/verify"
	"repld/internal/operate/admin"
	"repld/wal"
)

// modelCopy is the truth about one data node, of which a purge sees only a part.
type modelCopy struct {
	rows    rowsKind
	answer  answerKind
	alarmed bool // it has not restarted since a verification found a difference
}

type rowsKind wal.Hash

const (
	rightRows rowsKind = iota
	wrongRows          // two nodes share them if one has seeded the other
	otherWrongRows
	inconsistentRows
)

type answerKind int

const (
	givesDigest answerKind = iota
	failsDigest
	isAbsent // down, held, not streaming, or joined during the purge
	isDelayed
)

// observe returns what a purge on the first node sees.
func observe(copies []modelCopy) (c admin.ClusterStatus, digests []admin.NodeDigest) {
	c.ReportedBy, c.Nodes = "0", []admin.NodeStatus{{Node: "w", Role: admin.RoleWitness}}
	for i, m := range copies {
		n := admin.NodeStatus{Node: fmt.Sprint(i)}
		if m.alarmed {
			n.AlarmNames = []string{verify.AlarmDiffers}
		}
		d := admin.NodeDigest{Node: n.Node, Digest: wal.Hash(m.rows)}
		if m.rows == inconsistentRows {
			d.Inconsistent = []string{"a key"}
		}
		switch m.answer {
		case givesDigest:
			digests = append(digests, d)
		case failsDigest:
			digests = append(digests, admin.NodeDigest{Node: n.Node, Error: "failed"})
		case isDelayed:
			n.ApplyDelay = 1
		case isAbsent:
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c, digests
}

// checkJudgment returns the property that the rule violates for these copies, or "".
func checkJudgment(copies []modelCopy) string {
	uncompared, err := judgeCopies(observe(copies))
	givesUp := err == nil && uncompared == "" // all checkpoints, log and older backups
	prompt := slices.DeleteFunc(slices.Clone(copies), func(m modelCopy) bool { return m.answer == isDelayed })
	has := slices.ContainsFunc[[]modelCopy]
	hasFault := func(m modelCopy) bool { return m.rows != rightRows || m.alarmed }
	isSilent := func(m modelCopy) bool { return m.answer != givesDigest }
	switch {
	case givesUp && has(prompt, func(m modelCopy) bool { return m.rows != prompt[0].rows }):
		return "what tells a right copy from a wrong one is given up"
	case givesUp && has(prompt, func(m modelCopy) bool { return m.rows == inconsistentRows }):
		return "an inconsistent copy becomes the only one"
	case givesUp && has(copies, func(m modelCopy) bool { return m.alarmed }):
		return "an alarm is ignored"
	case err != nil && !has(copies, hasFault):
		return "a sound group is refused"
	case !givesUp && !has(copies, hasFault) && !has(prompt, isSilent):
		return "a sound and complete group is not purged"
	}
	return ""
}

func TestLogShippingStandbyAwaitsNoComparison(t *testing.T) {
	c := admin.ClusterStatus{ReportedBy: "z", Nodes: []admin.NodeStatus{{Node: "z", ShipSource: "shop"}}}
	if uncompared, err := judgeCopies(c, nil); uncompared != "" || err != nil {
		t.Errorf("%q, %v", uncompared, err)
	}
}

// R38: the rule holds for every group of up to three data nodes.
func TestNoPurgePrefersAWrongCopy(t *testing.T) {
	var all []modelCopy
	for rows := range inconsistentRows + 1 {
		for answer := range isDelayed + 1 {
			all = append(all, modelCopy{rows, answer, false}, modelCopy{rows, answer, true})
		}
	}
	var explore func([]modelCopy)
	explore = func(copies []modelCopy) {
		for _, next := range all {
			group := append(slices.Clip(copies), next)
			if violated := checkJudgment(group); violated != "" {
				t.Fatalf("%+v: %s", group, violated)
			}
			if len(group) < 3 {
				explore(group)
			}
		}
	}
	explore(nil)
}

type hostWithoutReshard struct{ Host }

func (hostWithoutReshard) Resharding() bool { return false }

// A lagged standby that misses one status call makes a step do nothing. The later ones rely on it.
func TestPostponedPurgeStaysPostponed(t *testing.T) {
	silent, digests := observe([]modelCopy{{}, {answer: isAbsent}})
	answering, _ := observe([]modelCopy{{}, {answer: isDelayed}})
	r := &run{Service: &Service{host: hostWithoutReshard{}}, compared: true, digests: digests}
	for _, c := range []admin.ClusterStatus{silent, answering} {
		if err := r.checkGroup(c); err != nil || r.uncompared != "1" {
			t.Errorf("%q, %v", r.uncompared, err)
		}
	}
}
