package keys

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"repld/internal/operate/admin"
	"repld/internal/operate/table"
)

// printedKeys is how many keys each list of the text has.
const printedKeys = 50

// keyNames sorts the keys that a node names into lists, so that none displaces those of another.
type keyNames struct {
	notReturned, outdated, replaced, created, expired, missed, shrunk, emptied []admin.ListedKey
}

func (n *keyNames) listOf(v admin.KeyVerdict) *[]admin.ListedKey {
	switch v {
	case admin.KeyOutdated:
		return &n.outdated
	case admin.KeyReplaced:
		return &n.replaced
	case admin.KeyCreated:
		return &n.created
	case admin.KeyExpired:
		return &n.expired
	case admin.KeyMissed:
		return &n.missed
	case admin.KeyShrunk:
		return &n.shrunk
	case admin.KeyEmptied:
		return &n.emptied
	}
	return &n.notReturned
}

// add adds keys. With onlyPrinted, it drops those that the text will not have.
func (n *keyNames) add(keys []admin.ListedKey, onlyPrinted bool) {
	for _, k := range keys {
		list := n.listOf(k.Verdict)
		if *list = append(*list, k); onlyPrinted && len(*list) > printedKeys {
			*list = byImportance(*list)[:printedKeys]
		}
	}
}

// byImportance sorts collections first, and queues first among them: one of those can stand for
// more data than all the strings.
func byImportance(keys []admin.ListedKey) []admin.ListedKey {
	lastFirst := []string{"hash", "set", "zset", "stream", "list"}
	slices.SortStableFunc(keys, func(a, b admin.ListedKey) int {
		return cmp.Compare(slices.Index(lastFirst, b.Type), slices.Index(lastFirst, a.Type))
	})
	return keys
}

// takeNames completes the result of a group with the keys that its events have named.
func (g *Group) takeNames() {
	n := &g.names
	if g.Back > 0 {
		n.expired = nil // the node names them only until then
	}
	g.Listed = slices.Concat(byImportance(n.notReturned), byImportance(n.missed), byImportance(n.shrunk),
		byImportance(n.emptied), byImportance(n.replaced), byImportance(n.expired))
	g.CreatedKeys = byImportance(n.created)
	g.Target.Listed = byImportance(n.outdated)
	g.Target.Outdated += g.Outdated
	g.Target.MoreOutdated = g.Target.MoreOutdated || g.UnreadFrom != 0
}

// writeListedKeys prints the first of total keys under a title, if there are any.
func writeListedKeys(w io.Writer, title string, listed []admin.ListedKey, total uint64) {
	var rows [][]string
	for _, k := range listed[:min(len(listed), printedKeys)] {
		name := admin.UsageRow{Name: k.Name, Truncated: k.Truncated}.ShownName()
		rows = append(rows, []string{string(k.Verdict), fmt.Sprint(k.Database), `"` + name + `"`, k.Type})
	}
	if rows == nil {
		return
	}
	fmt.Fprintf(w, "\n%s:\n", title)
	table.Write(w, []string{"VERDICT", ">DB", "KEY", "TYPE"}, rows)
	if shown := uint64(len(rows)); total > shown {
		fmt.Fprintf(w, "… and %d more; -o json lists them all\n", total-shown)
	}
}
