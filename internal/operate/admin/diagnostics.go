package admin

import "time"

// CheckupTimeout limits how long a node spends checking itself and its links to other nodes.
const CheckupTimeout = 5 * time.Second

// Checkup holds the diagnostics of one node, its host and its links to the other nodes.
type Checkup struct {
	Node  string `json:"node"`
	Error string `json:"error,omitempty"` // why the node could not be queried

	// Settings holds the settings that must match on all nodes. A secret is represented by a short
	// fingerprint that is only useful for comparison.
	Settings map[string]string `json:"settings,omitempty"`
	Findings []Finding         `json:"findings,omitempty"` // problems local to this node
	// Users has a fingerprint of each user of the ACL file. It is nil on a witness.
	Users map[string]string `json:"users,omitzero"`
	// Overridden names the further users of that file, whom the group has changed or removed.
	Overridden []string `json:"overridden,omitempty"`
	// Denied describes the commands that ACL rules have recently refused.
	Denied []string `json:"denied,omitempty"`
	// Unchecked describes what the node cannot check.
	Unchecked []string `json:"unchecked,omitempty"`

	FileSystem string `json:"file_system,omitempty"` // file system type of the data directory
	// Mean fsync latency of the log since startup.
	SyncMillis   float64 `json:"sync_ms,omitempty"`
	Syncs        uint64  `json:"syncs,omitempty"`          // number of fsyncs in that mean
	MaxOpenFiles uint64  `json:"open_files_max,omitempty"` // the process's open file limit

	// Addrs are the addresses of this node in its own peers.
	Addrs []string        `json:"addrs,omitempty"`
	Paths []PeerLinkStats `json:"ways,omitempty"`
}

// PeerLinkStats describes the network path from this node to another.
type PeerLinkStats struct {
	To        string  `json:"to"`
	Connected bool    `json:"connected"`
	RTTMillis float64 `json:"rtt_ms,omitempty"`
	// TCP segments sent on the current connection.
	Sent   uint32 `json:"sent,omitempty"`
	Resent uint32 `json:"resent,omitempty"` // TCP segments retransmitted
	// Seconds by which the peer's clock is ahead.
	ClockAhead float64 `json:"clock_ahead_seconds"`
	// Addresses that this node cannot connect to.
	Blocked      []BlockedAddress `json:"blocked,omitempty"`
	ClockKnown   bool             `json:"clock_known,omitempty"`     // ClockAhead was measured
	SessionError string           `json:"session_trouble,omitempty"` // why there is no session
}

// BlockedAddress is an address that a node cannot connect to.
type BlockedAddress struct {
	Address string `json:"address"`
	How     string `json:"how"` // one of the How… values
	Error   string `json:"error"`
}

// Reasons why an address is unreachable.
const (
	HowRefused = "refused" // the host refused the connection
	HowSilent  = "silent"  // there was no response
	HowFailed  = "failed"  // the host responded, but the connection failed
)

// Finding describes a problem and how to fix it.
type Finding struct {
	Node    string `json:"node,omitempty"` // the affected node; empty for a problem between nodes
	Subject string `json:"about"`          // stable identifier, unlike Message
	Message string `json:"says"`
	Fix     string `json:"cure"` // a command to run or a setting to change
}

// MismatchRemedy is the advice for [TakeoverForecast.Mismatches].
const MismatchRemedy = "use the same settings on all data nodes, then: systemctl reload repld; " +
	"replctl status says if a restart is needed"
