package doctor

import (
	"cmp"
	"regexp"
	"slices"

	"repld/internal/operate/admin"
)

// SharedFinding is a problem that one or more groups have.
type SharedFinding struct {
	admin.Finding // as the first group reports it
	Groups        []string

	key string
}

// MergeFindings adds the findings of a group to all. Each group measures for itself, so findings
// that differ only in their figures, or in the name of the group, are one problem.
func MergeFindings(all []SharedFinding, group string, findings []admin.Finding) []SharedFinding {
	varying := regexp.MustCompile(`\b` + regexp.QuoteMeta(group) + `\b|\b\d[\d.]*`)
	for _, f := range findings {
		key := f.Node + "\n" + f.Subject + "\n" + varying.ReplaceAllString(f.Message, "0")
		// A problem of all groups may name one of them, which looks like its own name only to that
		// one.
		i := slices.IndexFunc(all, func(s SharedFinding) bool {
			return (s.key == key || s.Finding == f) && !slices.Contains(s.Groups, group)
		})
		if i < 0 {
			i, all = len(all), append(all, SharedFinding{Finding: f, key: key})
		}
		all[i].Groups = append(all[i].Groups, group)
	}
	return all
}

// MergeCheckups combines what several groups have measured into one checkup for each node. It keeps
// the slowest fsync, and the first measurement of each link.
func MergeCheckups(all []admin.Checkup) (nodes []admin.Checkup) {
	for _, c := range all {
		if c.Error != "" {
			continue
		}
		i := slices.IndexFunc(nodes, func(n admin.Checkup) bool { return n.Node == c.Node })
		if i < 0 {
			i, nodes = len(nodes), append(nodes, admin.Checkup{Node: c.Node, FileSystem: c.FileSystem, MaxOpenFiles: c.MaxOpenFiles})
		}
		n := &nodes[i]
		n.Syncs, n.SyncMillis = n.Syncs+c.Syncs, max(n.SyncMillis, c.SyncMillis)
		for _, path := range c.Paths {
			if path.Connected && !slices.ContainsFunc(n.Paths, func(p admin.PeerLinkStats) bool { return p.To == path.To }) {
				n.Paths = append(n.Paths, path)
			}
		}
	}
	slices.SortFunc(nodes, func(a, b admin.Checkup) int { return cmp.Compare(a.Node, b.Node) })
	return nodes
}
