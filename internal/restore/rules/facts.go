package rules

import (
	"slices"

	"repld/internal/operate/admin"
	"repld/wal"
)

// Copy describes one directory of a group.
type Copy struct {
	History string       `json:"history,omitempty"`
	HasData bool         `json:"has_data,omitempty"` // it has, or may have, a slot record or keys
	End     wal.Position `json:"end,omitzero"`       // only an estimate before the seal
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

	// The other fields are set only after the seal.
	Attempt   string
	Previewed []string     // the histories that the preview of this attempt would replace
	End       wal.Position // of the completed copy
	Epoch     wal.Epoch    // of the copy, which is above those of its archive
}

func (f *Facts) isSealed() bool { return f.Attempt != "" }

// isSource reports whether a history may be the one that is restored.
func (f *Facts) isSource(history string) bool {
	return history == "" || len(f.Source) == 0 || slices.Contains(f.Source, history)
}

// BestLog returns the most advanced copy of the source history, and its node. It has every
// acknowledged write that any other one has. The coordinator's is preferred among equals.
func (f *Facts) BestLog() (node string, best Copy) {
	for _, m := range f.Machines {
		for _, c := range m.Copies {
			better := c.End.Ahead(best.End) || (c.End == best.End && m.Node == f.Coordinator)
			if c.HasData && f.isSource(c.History) && better {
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
