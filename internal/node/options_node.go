package node

import (
	"context"
	"errors"
	"net"

	"repld/failover"
	"repld/internal/base/admit"
	"repld/internal/group"
	"repld/internal/operate/certs"
	"repld/internal/redis/server"
)

// Options configure a Node: what all its groups share, and the group. The zero value of a field means its default.
type Options struct {
	group.Options

	LogLost func() uint64                                            // lines of the program's own log that nobody read, for metrics. Default: none
	TLS     *certs.Identity                                          // of the connections between nodes; nil: plain text
	Listen  func() (net.Listener, error)                             // for peers; required with peers
	Dial    func(ctx context.Context, addr string) (net.Conn, error) // default TCP

	// ListenHeartbeat, if set, is a listener of its own for heartbeats.
	ListenHeartbeat func() (net.Listener, error)
	Client          server.Options // Backend and Logger are filled in
	Hosts           []string       // names of this host, under which browsers may ask for the status page
	Sentinel        SentinelOptions
	Forward         bool // as a standby, have the active execute what clients on unix sockets send
	// Files bound the connections of all listeners of the process, but for those of peers. Default nil: no bound but each listener's own.
	Files *admit.Files
	// Invitation is what a node is told that joins; all are the nodes now. Default nil: nothing, it asks another one.
	Invitation func(node string, all failover.Roster) ([]byte, error)
	// Among are the groups of a process that has several. Default nil: this is the only one.
	Among *Groups
	// Dangers are settings that let strangers in: an alarm as long as the node runs.
	Dangers []string
}

// EnsureDefaults fills in the fields that are zero.
func (o *Options) EnsureDefaults() {
	o.Options.EnsureDefaults()
	o.Announce = o.Sentinel.Announce
	if o.Among != nil && len(o.Among.places) > 1 {
		o.Doze(&o.Among.turns)
	}
}

// Validate reports everything that cannot be worked with.
func (o *Options) Validate() error {
	var err error
	if len(o.Peers) > 0 && o.Listen == nil {
		err = errors.New("node options: peers are configured, but no peer listener")
	}
	return errors.Join(o.Options.Validate(), err)
}
