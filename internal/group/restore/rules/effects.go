package rules

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
)

// UndoneReason is the reason of the quarantined records that followed the target.
const UndoneReason = "given up by a restore"

// UnarchivedReason is the reason of those that continue the archived log of the replaced history.
// The node moves them there.
const UnarchivedReason = "given up by a restore, and not archived yet"

// Append returns the changes of two consecutive ranges of a log.
func Append(first, second admin.Changes) admin.Changes {
	sum := admin.Changes{
		End: cmp.Or(second.End, first.End), Writes: first.Writes + second.Writes,
		Users: map[string]bool{}, Rules: map[string]string{}, CopiedFrom: cmp.Or(first.CopiedFrom, second.CopiedFrom),
		Settings:     sortedSet(first.Settings, second.Settings),
		StateVersion: max(first.StateVersion, second.StateVersion),
		Awaited:      cmp.Or(second.Awaited, first.Awaited),
	}
	for _, part := range []admin.Changes{first, second} {
		for name, exists := range part.Users {
			sum.Users[name], sum.Rules[name] = exists, part.Rules[name]
		}
	}
	return sum
}

// ACLFile describes the ACL file of a data node that has replicated users.
type ACLFile struct {
	Users      []string `json:"users,omitempty"`
	Replicated []string `json:"replicated,omitempty"` // users that it has left to the group
	Unwritable string   `json:"unwritable,omitempty"` // why it cannot be changed
}

// Logins returns what undoing some changes, except those that are kept, does to the users of a
// node.
func (c Content) Logins(undone admin.Changes, kept layout.UserChanges, file ACLFile) (l admin.LoginChanges) {
	for _, name := range sortedSet(slices.Collect(maps.Keys(undone.Users)), file.Replicated) {
		exists, changed := undone.Users[name]
		_, isKept := kept[name]
		switch restored := slices.Contains(c.Users, name); {
		case name == layout.OverridesUser:
		case isKept:
			l.Kept = append(l.Kept, name)
		case restored && !changed:
		case restored && exists:
			l.Reverted = append(l.Reverted, name)
		case restored:
			l.Returned = append(l.Returned, name)
		case (exists || !changed) && !slices.Contains(file.Users, name):
			l.Ended = append(l.Ended, name)
		}
	}
	return l
}

// Hidden returns the restored users that the ACL file of a node hides, except those in keep. The
// file may be as old as the cluster, and would bring back what has since been revoked. It refuses a
// file that cannot be changed.
func (c Content) Hidden(node string, file ACLFile, keep []string) (names []string, err error) {
	for _, name := range c.Users {
		if slices.Contains(file.Users, name) && !slices.Contains(keep, name) {
			names = append(names, name)
		}
	}
	if names != nil && file.Unwritable != "" {
		return nil, admin.RefusedErrorf("nothing was restored, because the ACL file of %s would hide "+
			"archived users, and cannot be changed: %s; remove the lines of %s from it on every data "+
			"node", node, file.Unwritable, strings.Join(names, ", "))
	}
	return names, nil
}

// CheckServed refuses a copy from the time when the group waited for the keys of a reshard.
func (c Content) CheckServed(undone admin.Changes) error {
	if c.NoKeys && undone.CopiedFrom != "" {
		return BeforeCutOverError(undone.CopiedFrom)
	}
	return nil
}

// BeforeCutOverError refuses a target at which the named cluster still served the group's keys.
func BeforeCutOverError(cluster string) error {
	return admin.RefusedErrorf("the recovery target is before the cut-over of a reshard, when the "+
		"group did not yet serve, so nothing was changed; that time is in the archive of the old "+
		"cluster: run replctl restore DIR --from URL --of %s --as NAME", cluster)
}

// undone returns what the restore gives up: the records after the target, and another history.
func (d *decision) undone() admin.Changes {
	var other Copy
	var gone uint64 // writes that the restore which began that history has given up
	for _, node := range d.branch.Discarded {
		if d.Counted == nil {
			gone = max(gone, admin.ValueOrZero(d.machine(node).Branch).Writes)
		}
		for _, c := range d.machine(node).Copies {
			if !d.isSource(c.History) && !d.isCounted(c.History) && c.Undone.Writes > other.Undone.Writes {
				other = c
			}
		}
	}
	source := d.Undone()
	source.Writes -= min(source.Writes, gone)
	return Append(source, other.Undone)
}

// checkEffects describes what the restore does to writes, settings and logins.
func (d *decision) checkEffects() error {
	undone := d.undone()
	d.branch.Writes = undone.Writes
	d.branch.Settings = undone.Settings
	d.branch.StateVersion = undone.StateVersion
	if d.Counted != nil {
		d.branch.Records = uint64(undone.End.LSN - min(undone.End.LSN, d.Counted.Fork.LSN))
	} else if end := d.Archived.End.LSN; d.ToLSN != 0 && end > d.ToLSN {
		d.branch.Records = max(d.branch.Records, uint64(end-d.ToLSN))
	}
	if d.History == "" {
		return nil
	}
	file := d.machine(d.Coordinator).ACLFile
	d.branch.Logins = d.Content.Logins(undone, d.KeptUsers().Changes, file)
	return cmp.Or(d.Content.CheckServed(undone), d.CheckKeptUsers(file), d.checkACLFiles())
}

// checkACLFiles finds the lines that hide restored users. The file of a machine that still has the
// data is current, so its lines stay.
func (d *decision) checkACLFiles() error {
	if !d.AllUsers {
		return nil
	}
	var keep []string
	hasData := func(c Copy) bool { return c.HasData && d.isSource(c.History) }
	for _, m := range d.Machines {
		if slices.ContainsFunc(m.Copies, hasData) {
			keep = append(keep, m.ACLFile.Users...)
		}
	}
	for _, m := range d.Machines {
		hidden, err := d.Content.With(d.KeptUsers().Changes).Hidden(m.Node, m.ACLFile, keep)
		if err != nil {
			return err
		}
		d.branch.Logins.Archived = sortedSet(d.branch.Logins.Archived, hidden)
	}
	return nil
}
