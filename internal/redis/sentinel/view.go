package sentinel

import (
	"net"
	"strconv"
	"time"
)

// View provides a node's knowledge of a group. internal/node implements it from the state that
// nodes exchange; a lease may make it stricter.
type View interface {
	// Topology returns the group as this node currently sees it.
	Topology() Topology
	// Changed returns a channel that is closed when the topology may have changed after the call.
	// It is not closed when a node merely stops responding.
	Changed() <-chan struct{}
}

// Topology is the group as one node sees it.
type Topology struct {
	HasQuorum       bool   // a majority of the voters, including this node, was seen recently
	Voters          int    // total number of voters
	ReachableVoters int    // voters seen recently, including this node
	Epoch           uint64 // highest known epoch
	Active          Instance
	Writable        bool // Active was seen recently and accepts writes in Epoch
	// Why automatic failover would not happen; "" if it would, or if failover is manual.
	FailoverBlocker string
	ReadReplicas    []Instance // standbys that clients may read from
	Peers           []Instance // Sentinel endpoints of the other nodes
	Self            Instance   // this node's own endpoint

	group *Group
}

// Instance describes a node's client-facing endpoint.
type Instance struct {
	Node          string
	Addr          string // host:port, "" if clients cannot reach it
	RunID         string // changes when the node's data directory is wiped
	Down          bool   // not seen recently
	SinceLastSeen time.Duration
	LSN           uint64 // durable
}

// hasAddr reports whether clients can be sent to i.
func (i Instance) hasAddr() bool { return i.Addr != "" }

// hostPort returns the host and port separately, as the protocol requires.
func (i Instance) hostPort() (host, port string) {
	host, port, err := net.SplitHostPort(i.Addr)
	if err != nil {
		return "", "0"
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 {
		return host, "0"
	}
	return host, port
}

// master returns the active and reports whether clients may be directed to it, which requires a
// quorum.
func (p *Topology) master() (Instance, bool) {
	return p.Active, p.HasQuorum && p.Writable && p.Active.hasAddr()
}
