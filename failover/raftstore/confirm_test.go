package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestAckTrackerMajority(t *testing.T) {
	t.Parallel()
	voter := func(a raft.ServerAddress) raft.Server { return raft.Server{Address: a, Suffrage: raft.Voter} }
	listener := func(a raft.ServerAddress) raft.Server { return raft.Server{Address: a, Suffrage: raft.Nonvoter} }
	var r ackTracker
	before, began, after := r.nextRequestNumber(), r.nextRequestNumber(), r.nextRequestNumber()
	r.recordAck("late", before)
	r.recordAck("fresh", after)
	r.recordAck("fresh", before) // an older ack arrives late
	for name, c := range map[string]struct {
		servers []raft.Server
		want    bool
	}{
		"alone":                  {[]raft.Server{voter("leader")}, true},
		"two of three":           {[]raft.Server{voter("leader"), voter("fresh"), voter("silent")}, true},
		"two of four":            {[]raft.Server{voter("leader"), voter("fresh"), voter("late"), voter("silent")}, false},
		"asked before":           {[]raft.Server{voter("leader"), voter("late"), voter("silent")}, false},
		"answer without a vote":  {[]raft.Server{voter("leader"), listener("fresh"), voter("late"), voter("silent")}, false},
		"leader without a vote":  {[]raft.Server{listener("leader"), voter("fresh"), voter("silent")}, false},
		"silence without a vote": {[]raft.Server{voter("leader"), listener("silent")}, true},
	} {
		if got := r.majorityAckedAfter(c.servers, "leader", began); got != c.want {
			t.Errorf("%s: majority %v, want %v", name, got, c.want)
		}
	}
}
