package purge

import (
	"cmp"
	"slices"
	"time"

	"repld/internal/group/verify"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/wal"
)

// This file has the pure rules of a purge.

// dataNodes returns the data nodes in the order of their turns, the coordinator last.
func dataNodes(c admin.ClusterStatus) (nodes []admin.NodeStatus) {
	for _, n := range c.Nodes {
		if n.Role != admin.RoleWitness && n.Node != c.ReportedBy {
			nodes = append(nodes, n)
		}
	}
	return append(nodes, coordinatorOf(c))
}

func coordinatorOf(c admin.ClusterStatus) admin.NodeStatus {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Node == c.ReportedBy })]
}

// acknowledged returns how far a node is known to have the coordinator's log. Its own position
// proves nothing, because its log may have diverged.
func acknowledged(c admin.ClusterStatus, node string) (_ wal.LSN, streams bool) {
	own := coordinatorOf(c)
	if node == own.Node {
		return own.Committed, true
	}
	for _, s := range own.Standbys {
		if s.Node == node && s.State == "stream" {
			return s.Durable, true
		}
	}
	return 0, false
}

// archiveEnds returns how far each archive of the group is known to reach, by its URL.
func archiveEnds(c admin.ClusterStatus) map[string]wal.LSN {
	ends := map[string]wal.LSN{}
	for _, n := range c.Nodes {
		a := n.Archive
		if a == nil || (n.ShipSource != "" && !a.Archives) {
			continue
		}
		var end wal.LSN
		// A position in an earlier epoch may be on a discarded branch.
		current := a.Archived.Epoch == coordinatorOf(c).End.Epoch
		if a.Archives && current && a.Gap == 0 && a.Error == "" {
			end = a.Archived.LSN
		}
		ends[a.URL] = max(ends[a.URL], end)
	}
	return ends
}

// trimLimit returns the need that keeps the most log. jobs has those of each node that has
// answered. Nothing may go while the needs of a data node are unknown, or an archive is unsound.
func trimLimit(c admin.ClusterStatus, jobs map[string][]admin.LogNeed, unsound []string) admin.LogNeed {
	var needs []admin.LogNeed
	for _, n := range dataNodes(c) {
		own, answered := jobs[n.Node]
		need := admin.LogNeed{By: "node " + n.Node}
		if answered && n.Error == "" {
			need.After, _ = acknowledged(c, n.Node)
		}
		needs = append(needs, need)
		for _, job := range own {
			needs = append(needs, admin.LogNeed{After: job.After, By: job.By + " on " + n.Node})
		}
	}
	for url, end := range archiveEnds(c) {
		if slices.Contains(unsound, url) {
			end = 0
		}
		needs = append(needs, admin.LogNeed{After: end, By: "the archive"})
	}
	return slices.MinFunc(needs, func(a, b admin.LogNeed) int { return cmp.Compare(a.After, b.After) })
}

// judgeCopies decides what a purge may give up. Checksums do not show a wrong row, so any copy may
// be wrong until it has been compared, and the right rows may then be only in the log, the
// checkpoints and the backups. digests are those of this run, from one mark.
//
// An error means that some copy is wrong. Otherwise, all nodes keep those three for as long as one
// is uncompared. A lagged or log-shipping standby cannot reach a new mark, and does not count.
func judgeCopies(c admin.ClusterStatus, digests []admin.NodeDigest) (uncompared string, _ error) {
	if doubt := cmp.Or(verify.Discrepancy(digests), verify.Doubt(c.Nodes)); doubt != "" {
		return "", admin.RefusedErrorf("%s, so only the log or a backup may have the right data: "+
			"first follow the advice of replctl verify until that succeeds", doubt)
	}
	for _, node := range comparableNodes(c, dataNodes(c)) {
		answers := func(d admin.NodeDigest) bool { return d.Node == node && d.Error == "" }
		if !slices.ContainsFunc(digests, answers) {
			return node, nil
		}
	}
	return "", nil
}

func isLagged(n admin.NodeStatus) bool { return n.ApplyDelay > 0 && n.Role != admin.RoleActive }

// comparableNodes returns the names of those nodes that apply a new mark at once.
func comparableNodes(c admin.ClusterStatus, nodes []admin.NodeStatus) (names []string) {
	for _, n := range nodes {
		if !isLagged(n) && coordinatorOf(c).ShipSource == "" {
			names = append(names, n.Node)
		}
	}
	return names
}

// objectGrace is how long the schedule keeps an object that no backup needs.
const objectGrace = 24 * time.Hour

// archiveLifetime returns how long the schedule keeps what precedes a backup, or 0 for ever. took
// is the duration of a backup, which lengthens each interval but does not count as retained time.
func archiveLifetime(a settings.Archive, took time.Duration) time.Duration {
	if a.Retain <= 0 || a.BackupEvery <= 0 {
		return 0
	}
	intervals := max(a.Retain, objectGrace)/a.BackupEvery + 2
	return intervals * (a.BackupEvery + took)
}

// mayHaveValue reports whether a saved reply says more than whether its write has succeeded.
func mayHaveValue(reply []byte) bool {
	if len(reply) > 0 && reply[0] < ' ' { // a result of REPLD.ONCE begins with its RESP version
		reply = reply[1:]
	}
	switch string(reply) {
	case "", "+OK\r\n", ":0\r\n", ":1\r\n", "$-1\r\n", "*-1\r\n", "_\r\n":
		return false
	}
	return true
}
