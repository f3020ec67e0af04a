package rules

import (
	"slices"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Copy describes one directory of a group.
type Copy struct {
	History string       `json:"history,omitempty"`
	HasData bool         `json:"has_data,omitempty"` // it has, or may have, a slot record or keys
	End     wal.Position `json:"end,omitzero"`       // it may grow until the seal
	Start   wal.Position `json:"start,omitzero"`     // its log has the records after this
	// Undone describes its records after the target and the archive, or all of another history.
	Undone admin.Changes `json:"undone,omitzero"`
	// UserRows has the rows of all users at End. It is nil unless the logs may lack a change of
	// them, and also if the state cannot be read, or the node has release 0.9.0.
	UserRows map[string]string `json:"user_rows,omitzero"`
	// Uncovered is set if it has a write of a client that the [Consent] does not cover.
	Uncovered bool `json:"uncovered,omitempty"`
	// Aside is the path of a copy that an earlier restore has moved away.
	Aside string `json:"aside,omitempty"`
}

// Answer is what a machine says about a group.
type Answer struct {
	Copies []Copy `json:"copies,omitempty"`
	// Unreadable is the error if the machine cannot tell what its copy contains.
	Unreadable string    `json:"unreadable,omitempty"`
	Epoch      wal.Epoch `json:"epoch,omitempty"` // the highest that it has seen
	// Serving is set if it was the active at the preview, and so has every earlier write.
	Serving  bool     `json:"serving,omitempty"`
	Seals    []Seal   `json:"seals,omitempty"`
	Attempts []string `json:"attempts,omitempty"` // ids of those that it has coordinated
	// Members are those that the group last had, as far as it remembers.
	Members []admin.GroupMember `json:"members,omitempty"`

	// Scanned is false in an answer of release 0.5.0, which also lacks the following fields.
	Scanned    bool       `json:"scanned,omitempty"`
	Committed  wal.LSN    `json:"committed,omitempty"` // of the open group
	Membership Membership `json:"membership,omitzero"` // unless the group is a shard
	ACLFile    ACLFile    `json:"acl_file,omitzero"`
	// Branch is set if this machine has data of a history that began with a restore.
	Branch *admin.Branch `json:"branch,omitempty"`
	// Archived is the end of the restored history in the archive as this machine sees it.
	Archived wal.Position `json:"archived,omitzero"`

	// The first three are those of [admin.RestoreNode].
	FreeBytes   *int64              `json:"free_bytes,omitempty"`
	ApplyDelay  time.Duration       `json:"apply_delay,omitempty"`
	Quarantined []string            `json:"quarantined,omitempty"`
	Plans       []admin.RestorePlan `json:"plans,omitempty"`
	Checkpoint  wal.LSN             `json:"checkpoint,omitempty"` // its oldest of the source
}

// Contact is the result of a call to a machine. A better one is greater.
type Contact int

const (
	Unreachable Contact = iota
	NotSealed           // it runs, but refuses or does not know the call
	Answered
)

// Machine is a process of the cluster.
type Machine struct {
	Node    string
	Witness bool // it holds no data of any group
	Left    bool // it has left all groups
	Contact Contact
	Problem string // why it has not answered
	Answer
}

// Archive describes the newest generation of the group's own archive.
type Archive struct {
	Histories  []string
	End        wal.Position
	Unreadable string
	Missing    bool // it is unreadable because there is none
	Uncovered  bool // see [Copy]
}

// Facts is the input of [Decide].
type Facts struct {
	admin.RestoreRequest
	Group       string
	Coordinator string
	History     string   // of the copy; "" if it has not been built
	Replaced    []string // histories that earlier restores have replaced
	Machines    []Machine
	Archive     Archive
	Takeover    Takeover
	// Stopped is set if the node has found the request at its start. Otherwise the command is still
	// running, and its consent covers all writes until the seal.
	Stopped bool
	// Checked is set if the copy has been completed for a plan, from logs that are not sealed.
	Checked bool
	// Closed is set if no copy was described while it was open, although none is sealed.
	Closed  bool
	Newest  NewestUsers  // see [Record]
	Content Content      // of the copy
	End     wal.Position // of the copy; after the seal, of the completed one

	// Unsharded is set, with the following fields, if the group is not a shard.
	Unsharded    bool
	Configured   failover.Roster
	FixedMembers bool // its token store allows no change of members
	Alone        bool // see [Record]

	// The other fields are set only after the seal.
	Attempt   string
	Previewed []string  // the histories that the preview of this attempt would replace
	Epoch     wal.Epoch // of the copy, which is above those of its archive
}

func (f *Facts) isSealed() bool { return f.Attempt != "" }

// isSource reports whether a history may be the one that is restored.
func (f *Facts) isSource(history string) bool {
	return history == "" || len(f.Source) == 0 || slices.Contains(f.Source, history)
}

// BestLog returns the most advanced copy of the source history, and its node. It has every
// acknowledged write that any other one has. The coordinator's is preferred among equals.
func (f *Facts) BestLog() (node string, best Copy) { return f.bestLogOf(f.isSource) }

// ReplacedLog is like [Facts.BestLog], for the history whose records the restore undoes.
func (f *Facts) ReplacedLog() (node string, best Copy) { return f.bestLogOf(f.isCounted) }

// isCounted reports whether Archived describes a history.
func (f *Facts) isCounted(history string) bool {
	if f.Counted == nil {
		return f.isSource(history)
	}
	return slices.Contains(f.Counted.Histories, history)
}

func (f *Facts) bestLogOf(matches func(history string) bool) (node string, best Copy) {
	for _, m := range f.Machines {
		for _, c := range m.Copies {
			better := c.End.Ahead(best.End) || (c.End == best.End && m.Node == f.Coordinator)
			if c.HasData && matches(c.History) && better {
				node, best = m.Node, c
			}
		}
	}
	return node, best
}

func (f *Facts) machine(node string) Machine {
	for _, m := range f.Machines {
		if m.Node == node {
			return m
		}
	}
	return Machine{Node: node}
}

// hasMovedAway reports whether the group is known not to be on a machine: that has left all groups,
// nobody lists it, and a majority of the last members agree on who they are. One of them would know
// of a later change.
func (f *Facts) hasMovedAway(gone Machine) bool {
	if f.Unsharded {
		return slices.Contains(f.lastMembership().Left, gone.Node)
	}
	agreed := false
	for _, m := range f.Machines {
		names := memberNames(m.Members)
		if slices.Contains(names, gone.Node) {
			return false
		}
		agreeing := 0
		for _, name := range names {
			if slices.Equal(names, memberNames(f.machine(name).Members)) {
				agreeing++
			}
		}
		agreed = agreed || 2*agreeing > len(names)
	}
	return gone.Left && agreed
}

func memberNames(members []admin.GroupMember) (names []string) {
	for _, m := range members {
		names = append(names, m.Node)
	}
	return sortedSet(names)
}

// sortedSet returns the distinct, nonempty strings of some lists.
func sortedSet(lists ...[]string) []string {
	all := slices.DeleteFunc(slices.Concat(lists...), func(s string) bool { return s == "" })
	slices.Sort(all)
	return slices.Compact(all)
}
