package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/quiesce"
)

// Stream kinds passed to Options.Dial and Store.Handle.
const (
	KindRaft = "raft"  // hashicorp/raft's own requests
	KindCall = "token" // one request to another voter and its response
)

const defaultElection = 600 * time.Millisecond

// Options configure a Store. The zero value of a field means its default.
type Options struct {
	FS     vfs.FS   // default vfs.Default
	Dir    string   // required; must exist, be durable and hold no other files
	Node   string   // name of this voter, required
	Voters []string // all voters, including this one; the same on all nodes; required
	// Voting returns the current voters, which change with the membership. The default returns
	// Voters.
	Voting func() []string
	// Knows reports whether requests from node are served, whether or not it votes. By default,
	// those from Voters are.
	Knows func(node string) bool
	// Prefer reports whether a voter is a preferred leader, as witnesses are. By default, none is.
	Prefer func(voter string) bool
	// Dial opens a stream of the given kind to another voter. It must fail immediately if there is
	// no connection. It is required if there are other voters.
	Dial func(ctx context.Context, voter, kind string) (net.Conn, error)
	// Connected reports whether a voter is connected and not suspected. Only such voters are
	// offered the leadership. The default returns true.
	Connected func(voter string) bool
	// Condition returns what a voter, which may be this one, has last reported about its disk. It
	// must not block. By default, all disks count as healthy.
	Condition func(voter string) failover.Condition
	// OnVoters is called when Away shrinks, before the readmitted voter counts. It is optional.
	OnVoters func()
	// OnFatal is called at most once, when the journal's disk fails. The node must then exit (R10).
	// It is optional.
	OnFatal func(error)
	// Bell is the group's activity signal. While the group is quiesced, the leader sends fewer
	// messages. If Bell is nil, the group never quiesces.
	Bell *quiesce.Signal

	Election   time.Duration // election timeout, default 600 ms
	Timeout    time.Duration // timeout of Load and CompareAndSet, default 10 s
	MaxJournal int64         // size at which a journal file is rewritten, default 1 MiB
	// Keep is the number of log entries retained after taking a snapshot, default 64. A snapshot is
	// taken every 2·Keep entries.
	Keep   uint64
	Logger *slog.Logger // default discards
}

// EnsureDefaults sets unset fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Election == 0 {
		o.Election = defaultElection
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	if o.MaxJournal == 0 {
		o.MaxJournal = 1 << 20
	}
	if o.Keep == 0 {
		o.Keep = 64
	}
	if o.Voting == nil {
		o.Voting = func() []string { return o.Voters }
	}
	if o.Knows == nil {
		o.Knows = func(node string) bool { return slices.Contains(o.Voters, node) }
	}
	if o.Prefer == nil {
		o.Prefer = func(string) bool { return false }
	}
	if o.Connected == nil {
		o.Connected = func(string) bool { return true }
	}
	if o.Condition == nil {
		o.Condition = func(string) failover.Condition { return failover.Condition{} }
	}
	if o.OnVoters == nil {
		o.OnVoters = func() {}
	}
	if o.OnFatal == nil {
		o.OnFatal = func(error) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error if an option is invalid.
func (o *Options) Validate() error {
	switch {
	case o.Dir == "" || o.Node == "":
		return fmt.Errorf("raft store: dir %q, node %q: %w", o.Dir, o.Node, failover.ErrInvalid)
	case !slices.Contains(o.Voters, o.Node):
		return fmt.Errorf("raft store: node %s is not among the voters %v: %w", o.Node, o.Voters, failover.ErrInvalid)
	case len(o.Voters) > 1 && o.Dial == nil:
		return fmt.Errorf("raft store: voters %v require the Dial option: %w", o.Voters, failover.ErrInvalid)
	case o.Election < 10*time.Millisecond || o.Timeout <= 0 || o.MaxJournal <= 0:
		return fmt.Errorf("raft store: election %s, timeout %s, journal of %d bytes: %w", o.Election, o.Timeout, o.MaxJournal, failover.ErrInvalid)
	}
	for i, v := range o.Voters {
		if v == "" || len(v) > maxName || slices.Contains(o.Voters[:i], v) {
			return fmt.Errorf("raft store: voter %q of %v: %w", v, o.Voters, failover.ErrInvalid)
		}
	}
	return nil
}
