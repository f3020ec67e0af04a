package restore

import (
	"encoding/json"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
)

// GroupResult describes a restored group or, in a plan, its copy.
type GroupResult struct {
	builder.Result
	Serving bool     `json:"serving"`           // the restored group serves clients
	Members []string `json:"members,omitempty"` // that the group has, or will get
	Missing []string `json:"missing,omitempty"` // those of Members that have not been added yet
	// Branch is what the running node has decided, or would decide now. For a stopped node, it has
	// what the command can tell.
	Branch *admin.Branch `json:"branch,omitempty"`
	// Earlier is set if an earlier run of the command has restored the group.
	Earlier  bool   `json:"earlier,omitempty"`
	Replaced string `json:"replaced,omitempty"` // where the members keep their former copies

	// Only [Running] sets the other fields.
	Mistake   *Mistake                `json:"mistake,omitempty"`
	Bytes     int64                   `json:"bytes,omitempty"`      // of the copy
	DataNodes []admin.RestoreNode     `json:"data_nodes,omitempty"` // those that have answered
	Shortages []SpaceShortage         `json:"shortages,omitempty"`
	Standbys  []admin.PreparedStandby `json:"standbys,omitempty"`
	Kept      string                  `json:"kept,omitempty"` // the state that a plan leaves

	// WritesRefused is set if the group awaited a salvage when it was last asked.
	WritesRefused bool `json:"writes_refused,omitempty"`

	witnesses []string // of a shard
}

// Result describes what a command has done, or would do.
type Result struct {
	Groups  []GroupResult  `json:"groups"`
	Omitted []OmittedGroup `json:"omitted,omitempty"`

	// Only [Stopped] sets the other fields.
	Others []OtherGroup `json:"others,omitempty"`
	// Running lists the machines that have to be stopped before a plan is carried out.
	Running []string `json:"running,omitempty"`
	// GivenUp counts the writes on this machine that no archive has, by group.
	GivenUp map[string]uint64 `json:"given_up,omitempty"`
	// FileUsers come from the ACL file. ArchivedUsers have replaced their lines in that file.
	FileUsers     []string `json:"file_users,omitempty"`
	ArchivedUsers []string `json:"archived_users,omitempty"`
	// DisabledUsers had been archived at an earlier restore, but are not in this one.
	DisabledUsers []string `json:"disabled_users,omitempty"`
}

// OtherGroup is a group that another machine restores.
type OtherGroup struct {
	Group      string `json:"group"`
	RestoredBy string `json:"restored_by,omitempty"`
	Aside      string `json:"aside,omitempty"` // where this machine's data of it has been moved
}

func (j *job) newResult(built builder.Result) GroupResult {
	r := GroupResult{Result: built, Replaced: j.dirs.Replaced()}
	for _, m := range j.members {
		r.Members = append(r.Members, m.Name)
		if m.Witness {
			r.witnesses = append(r.witnesses, m.Name)
		}
	}
	for _, m := range j.record.Add {
		r.Missing = append(r.Missing, m.Name)
	}
	return r
}

// setBranch adds what a node has done or found.
func (r *GroupResult) setBranch(b admin.Branch) (err error) {
	isMember := func(node string) bool {
		return slices.Contains(r.Members, node) && !slices.Contains(r.witnesses, node)
	}
	if b.Completed != nil {
		err = json.Unmarshal(b.Completed, &r.Result)
		r.Replayed = uint64(r.Position.LSN - r.From.LSN)
		b.Completed = nil
	}
	if b.Whole && b.Target.Epoch == 0 {
		r.Ends = time.Time{}
	}
	if b.Members != nil {
		r.Members, r.Missing = b.Members, b.Absent
	}
	for _, n := range b.Nodes {
		if isMember(n.Node) {
			r.DataNodes = append(r.DataNodes, n)
		}
	}
	if b.StateVersion <= r.StateVersion { // the discarded history began with that version
		b.StateVersion = 0
	}
	b.Nodes = nil
	b.Plans = nil
	r.Branch = &b
	return err
}

// RangesSetAside returns the quarantined ranges that only other nodes than the restoring one have.
// They stay in the replaced copies.
func (r *GroupResult) RangesSetAside() (ranges []string) {
	for _, n := range r.DataNodes {
		for _, name := range n.Quarantined {
			keeps := func(m admin.RestoreNode) bool {
				return m.Node == r.Node && slices.Contains(m.Quarantined, name)
			}
			if !slices.ContainsFunc(r.DataNodes, keeps) {
				ranges = append(ranges, name+" of "+n.Node)
			}
		}
	}
	return ranges
}

func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
