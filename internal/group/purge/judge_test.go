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
	rowsKinds
)

type answerKind int

const (
	givesDigest answerKind = iota
	failsDigest
	isAbsent // down, held, not streaming, or joined during the purge
	isDelayed
	answerKinds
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
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c, digests
}

// checkJudgment returns the property that the rule violates for these copies, or "".
func checkJudgment(copies []modelCopy) string {
	uncompared, err := judgeCopies(observe(copies))
	prompt := slices.DeleteFunc(slices.Clone(copies), func(m modelCopy) bool { return m.answer == isDelayed })
	isRight := func(m modelCopy) bool { return m.rows == rightRows }
	hasFault := func(m modelCopy) bool { return m.rows != rightRows || m.alarmed }
	backsUp := err == nil && uncompared == nil
	var dropping []modelCopy // their checkpoints and log
	for i, m := range copies {
		if err == nil && m.answer != isDelayed && !slices.Contains(uncompared, fmt.Sprint(i)) {
			dropping = append(dropping, m)
		}
	}
	has := slices.ContainsFunc[[]modelCopy]
	switch {
	case backsUp && has(prompt, isRight) && has(prompt, hasFault):
		return "a wrong copy can replace the backups, although a right one exists"
	case has(dropping, isRight) && has(dropping, hasFault):
		return "a right and a wrong copy both lose what tells them apart"
	case has(dropping, func(m modelCopy) bool { return m.answer != givesDigest || m.rows == inconsistentRows }):
		return "a copy that is unchecked or inconsistent loses its log"
	case err == nil && has(copies, func(m modelCopy) bool { return m.alarmed }):
		return "an alarm is ignored"
	case err != nil && !has(copies, hasFault):
		return "a sound group is refused"
	case err == nil && backsUp == has(prompt, func(m modelCopy) bool { return m.answer != givesDigest }):
		return "the backup does not depend on having compared all copies"
	}
	return ""
}

// R38: the rule holds for every group of up to three data nodes.
func TestNoPurgePrefersAWrongCopy(t *testing.T) {
	var explore func([]modelCopy)
	explore = func(copies []modelCopy) {
		for i := range int(rowsKinds) * int(answerKinds) * 2 {
			next := modelCopy{
				rows: rowsKind(i) % rowsKinds, answer: answerKind(i/int(rowsKinds)) % answerKinds,
				alarmed: i >= int(rowsKinds)*int(answerKinds),
			}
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
