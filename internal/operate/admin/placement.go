package admin

import (
	"context"
	"net/url"
	"slices"
	"time"

	"repld/wal"
)

// Paths of a cluster whose hash slots are divided among groups.
const (
	// PathPlacement returns the Placement (GET). It belongs to the process, not to a group.
	PathPlacement = "/v1/slots"
	// PathContains asks the active of a group whether it has the records of a removed copy: POST
	// ContainsRequest → ContainsResult. Any node may ask.
	PathContains = "/v1/removed/contains"
	// NodePrefix, followed by a node name, sends a request to that node.
	NodePrefix = "/nodes/"
)

// SlotState says whether a group may serve its slots.
type SlotState string

// States of a group's slots.
const (
	SlotsUnknown   SlotState = "unknown"   // no data node of the group answers
	SlotsUnclaimed SlotState = "unclaimed" // the group's state records no slots
	SlotsClaimed   SlotState = "claimed"   // the group waits for the other groups to claim theirs
	SlotsServing   SlotState = "serving"
	SlotsConflict  SlotState = "conflict" // the group's state contradicts the configuration
	// SlotsRestoring is the state of a restored group until it has a standby.
	SlotsRestoring SlotState = "restoring"
)

// Placement is what one node knows about the groups that own slots, and where they run.
type Placement struct {
	Cluster    string           `json:"cluster"`
	ReportedBy string           `json:"asked"`
	Groups     []GroupPlacement `json:"groups"`
	Nodes      []PlacementNode  `json:"nodes"`
}

// GroupPlacement describes a group that owns slots.
type GroupPlacement struct {
	Group   string    `json:"group"`
	Slots   string    `json:"slots"`
	State   SlotState `json:"state"`
	Problem string    `json:"problem,omitempty"` // why the group does not serve
	Epoch   wal.Epoch `json:"epoch"`
	Active  string    `json:"active,omitempty"` // the holder of Epoch
	Open    bool      `json:"open"`             // Active itself reports that it serves clients
	// DownSince is set once no active has served the slots for longer than a failover takes. It is
	// when the reporting node noticed the loss.
	DownSince time.Time `json:"down_since,omitzero"`
	// Histories lists the ids of the histories whose data the nodes have, or had when they last
	// answered. There is more than one only in a conflict.
	Histories []string `json:"histories,omitempty"`
	// Unapplied is set if a node's state is unclaimed, but its log has further records, as on a
	// lagged node or after a crash. The group may then have data that Histories does not show.
	Unapplied bool `json:"unapplied,omitempty"`
	// LastMembers lists the members that the group had when it last served, if Members comes from
	// nodes without its data.
	LastMembers []GroupMember `json:"last_members,omitempty"`
	// Size is the configured number of members, which a move preserves.
	Size    int           `json:"size,omitempty"`
	Members []GroupMember `json:"members"`
	Failback

	// RecordsMoves is always set, because release 0.9.0 otherwise takes the node for an older one.
	RecordsMoves bool `json:"records_moves,omitempty"`
}

// DeleteCopyRequest asks a former member to delete its copy.
type DeleteCopyRequest struct {
	// Delay is the apply delay of its successor. The copy is kept while it has unapplied records
	// that are younger, because the successor cannot go back to before them.
	Delay time.Duration `json:"apply_delay_ns"`
}

// ContainsRequest describes a copy of a group.
type ContainsRequest struct {
	Log wal.Epochs `json:"log"` // its end, and its last epochs
}

// ContainsResult says whether a group has committed all records of a copy.
type ContainsResult struct {
	Contains bool   `json:"contains"`
	Why      string `json:"why,omitempty"` // why not
}

// RemoveMachineRequest names a machine that is a member of no group.
type RemoveMachineRequest struct {
	Node string `json:"node"`
	Plan bool   `json:"plan,omitempty"` // dry run
}

// GroupMember is a current or former member of a group.
type GroupMember struct {
	Node    string `json:"node"`
	Addr    string `json:"addr"`
	Client  string `json:"client,omitempty"`
	Witness bool   `json:"witness,omitempty"`
	Lagged  bool   `json:"lagged,omitempty"`
	Held    bool   `json:"held,omitempty"` // by replctl hold
	Stage   string `json:"stage"`          // one of the Stage… values
	Online  bool   `json:"online"`
	Loading bool   `json:"loading,omitempty"` // it has no complete copy yet
	// StandbyReads is set if the node answers reads without the active.
	StandbyReads bool `json:"standby_reads,omitempty"`
	// Replaces names the member whose place this one takes, until that one has left.
	Replaces string `json:"replaces,omitempty"`
}

// PlacementNode is a process of the cluster. It may run no group.
type PlacementNode struct {
	Node    string `json:"node"`
	Addr    string `json:"addr"`
	Witness bool   `json:"witness,omitempty"` // it holds the data of no group
	Online  bool   `json:"online"`
	Error   string `json:"error,omitempty"` // why it is not online
	// FreeBytes is the free space of its data directory, or 0 if that is unknown.
	FreeBytes int64 `json:"free_bytes,omitempty"`
	// Lagged lists the groups of which it is, or would be, a lagged standby.
	Lagged []string `json:"lagged,omitempty"`
	// Removed is set if the machine still runs after its removal from the cluster.
	Removed bool `json:"removed,omitempty"`
}

func find[T any](all []T, is func(T) bool) (found T, ok bool) {
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i], true
	}
	return found, false
}

// FindGroup returns the group with the given name.
func (p Placement) FindGroup(name string) (GroupPlacement, bool) {
	return find(p.Groups, func(g GroupPlacement) bool { return g.Group == name })
}

// FindNode returns the node with the given name.
func (p Placement) FindNode(name string) (PlacementNode, bool) {
	return find(p.Nodes, func(n PlacementNode) bool { return n.Node == name })
}

// FindMember returns the current or former member with the given name.
func (g GroupPlacement) FindMember(name string) (GroupMember, bool) {
	return find(g.Members, func(m GroupMember) bool { return m.Node == name })
}

// Down reports whether DownSince is set.
func (g GroupPlacement) Down() bool { return !g.DownSince.IsZero() }

// StateText returns State for display. A group that owns its slots but is down does not serve.
func (g GroupPlacement) StateText() string {
	if g.State == SlotsServing && g.Down() {
		return "down"
	}
	return string(g.State)
}

// CurrentMembers returns the members that have not left.
func (g GroupPlacement) CurrentMembers() []GroupMember {
	return slices.DeleteFunc(slices.Clone(g.Members), func(m GroupMember) bool { return m.Stage == StageLeft })
}

// String returns the member's name, with anything that distinguishes it from a healthy data node.
func (m GroupMember) String() string {
	text := m.Node
	if m.Witness {
		text += ":witness"
	}
	if m.Stage != StageMember {
		text += " (" + m.Stage + ")"
	}
	if m.Replaces != "" {
		text += " (replaces " + m.Replaces + ")"
	}
	if !m.Online {
		text += " (unreachable)"
	}
	return text
}

// Placement returns the groups that own slots. A node without slots returns CodeUsage.
func (c *Client) Placement(ctx context.Context) (out Placement, err error) {
	err = (&Client{http: c.http, name: c.name}).getJSON(ctx, PathPlacement, &out)
	return out, err
}

// ForMember returns a client for a group on any node of a cluster with several slot groups. It
// shares the connections of c.
func (c *Client) ForMember(group, node string) *Client {
	other := c.ForGroup(group)
	other.prefix = NodePrefix + url.PathEscape(node) + other.prefix
	return other
}
