package copies

import (
	"maps"
	"slices"

	"repld/internal/group/restore/rules"
	"repld/internal/kv/layout"
	"repld/wal"
)

// UserRowsReader returns the rows of the users in a state, and a position that they have reached.
type UserRowsReader func() (rows map[string]string, applied wal.Position, err error)

// AddUserRows sets the UserRows of c, which describes dir, if the logs may lack a change of users.
// After a failure they stay nil, and the rules decide whether the restore can do without them.
func (d Dirs) AddUserRows(c *rules.Copy, dir string, q Query, read UserRowsReader) {
	if !q.mayMissChanges(*c) {
		return
	}
	rows, applied, err := read()
	if err != nil || applied.LSN < c.Start.LSN {
		return
	}
	later := layout.UserChanges{} // a lagged standby has not applied them
	addFrame := func(f *wal.Frame) error { return later.AddFrame(f, applied.LSN) }
	if applied.LSN < c.End.LSN {
		if _, err := d.ReadLogAfter(dir, applied.LSN, addFrame); err != nil {
			return
		}
	}
	maps.Copy(rows, later)
	maps.DeleteFunc(rows, func(_, rules string) bool { return rules == "" })
	c.UserRows = rows
}

// mayMissChanges reports whether c may have a change after the target that neither its log nor the
// archive shows.
func (q Query) mayMissChanges(c rules.Copy) bool {
	if slices.Contains(q.Counted, c.History) {
		return q.Uncounted || c.Start.LSN > q.CountedTo
	}
	return c.HasData && q.isSource(c.History) && (q.Uncounted || c.Start.LSN > max(q.After, q.Skip))
}
