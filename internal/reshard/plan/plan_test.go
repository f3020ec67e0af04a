package plan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
)

const gib = 1 << 30

// cluster returns groups that all run on node a.
func cluster(name string, groups int) (c protocol.Cluster, states []protocol.GroupState) {
	c = protocol.Cluster{Name: name, ClusterMode: true}
	for i, span := range slots.Split(groups) {
		g := protocol.Group{Name: fmt.Sprint("g", i+1), Slots: []slots.Range{span}, Nodes: []protocol.Node{{Name: "a"}}}
		c.Groups = append(c.Groups, g)
		states = append(states, protocol.GroupState{Group: g.Name, Origin: protocol.Origin{Epoch: 1}, FreeBytes: 16 * gib})
	}
	return c, states
}

// twoToFour returns an acceptable reshard of 8 GiB, which leaves no free space to spare.
func twoToFour() *protocol.Status {
	s := new(protocol.Status)
	s.Plan.From, s.Sources = cluster("old", 2)
	s.Plan.To, s.Targets = cluster("new", 4)
	s.Sources[0].DiskBytes, s.Sources[1].DiskBytes = 2*gib, 6*gib
	return s
}

func TestRefusals(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*protocol.Status)
		want   string // in the only refusal; "" for none
	}{
		{"acceptable", func(*protocol.Status) {}, ""},
		{"same name", func(s *protocol.Status) { s.Plan.To.Name = "old" }, "both clusters are named old"},
		{"obstacle", func(s *protocol.Status) { s.Targets[2].Obstacles = []string{"it has keys"} }, "group g3 of new: it has keys"},
		{"silent source", func(s *protocol.Status) {
			s.Sources[0], s.Sources[1].Shared = protocol.GroupState{Group: "g1", Problem: "timeout"}, 7
		}, "group g1 of old does not answer: timeout"},
		{"gap", func(s *protocol.Status) { s.Plan.From.Groups[0].Slots[0].First = 10 }, "no group of old has the slots 0-9"},
		{"overlap", func(s *protocol.Status) { s.Plan.From.Groups[0].Slots[0].Last = 8192 }, "two groups of old have the slots 8192"},
		{"database 3", func(s *protocol.Status) { s.Sources[0].Keys = map[int]int64{0: 5, 2: 0, 3: 2} }, "2 keys in database 3"},
		{"database 3 without cluster mode", func(s *protocol.Status) {
			s.Sources[0].Keys, s.Plan.To.ClusterMode = map[int]int64{3: 2}, false
		}, ""},
		{"older target", func(s *protocol.Status) {
			s.Sources[1].StateVersion = 5
			s.Targets[0].StateVersion, s.Targets[1].StateVersion, s.Targets[2].StateVersion = 5, 5, 5
		}, "g4 of new needs state version 5"},
		{"functions", func(s *protocol.Status) { s.Sources[1].Shared = 7 }, "groups g1 and g2 of old differ"},
		{"replicated users", func(s *protocol.Status) { s.Sources[1].Logins.Replicated = true }, "set client.replicated_users"},
		{"size limit", func(s *protocol.Status) {
			s.Sources[1].SizeUsed, s.Targets[3].SizeLimit = 20*gib, 8*gib
		}, "g4 of new would get about 10.0 GiB"},
		{"deleted data on disk", func(s *protocol.Status) { s.Sources[1].SizeUsed, s.Targets[3].SizeLimit = gib, gib }, ""},
		{"groups share a disk", func(s *protocol.Status) { s.Targets[0].FreeBytes = 15 * gib }, "node a of new needs about 16.0 GiB"},
		{"a disk of its own", func(s *protocol.Status) { s.Targets[0].FreeBytes, s.Plan.To.Groups[0].Nodes[0].Name = 2*gib, "b" }, ""},
		{"the copy has taken the space", func(s *protocol.Status) {
			s.ID, s.Targets[0].Target, s.Targets[0].FreeBytes = "r", &protocol.TargetMark{ID: "r"}, gib
		}, ""},
	} {
		s := twoToFour()
		tc.change(s)
		Assess(s)
		if got := strings.Join(s.Refusals, "\n"); len(s.Refusals) != min(len(tc.want), 1) || !strings.Contains(got, tc.want) {
			t.Errorf("%s: refusals %q, want %q", tc.name, s.Refusals, tc.want)
		}
	}
}

func TestDifferences(t *testing.T) {
	type group = protocol.GroupState
	for _, tc := range []struct {
		change func(*group)
		want   string
		risk   bool
	}{
		{func(g *group) { g.Logins.File = nil }, "app is in the ACL file of old", false},
		{func(g *group) { g.Logins.File = []string{"app", "x"} }, "x is in the ACL file of new", false},
		{func(g *group) { g.Service.Users["app"] = "2" }, "app has other passwords", false},
		{func(g *group) { g.Service.Limits["timeout"] = "5" }, "timeout is 0 in old, and 5", false},
		{func(g *group) { g.SizeLimit = gib }, "not set in old, and 1.0 GiB", false},
		{func(g *group) { g.Service.Archives = false }, "new has none", false},
		{func(g *group) { g.Service.Down = []string{"w"} }, "node w of new is down", false},
		{func(g *group) { *g = group{Problem: "timeout"} }, "does not answer", true},
		{func(g *group) { g.Logins.File = []string{"app", "moved"} }, "of new hides", false},
		{func(g *group) { g.Evicts = true }, "new evicts", true},
		{func(g *group) { g.Service.SyncStandbys = 0 }, "with 0 synchronous", true},
		{func(g *group) { g.Service.Alarms = []string{"copies-differ"} }, "copies-differ", true},
	} {
		s := twoToFour()
		for _, side := range [][]group{s.Sources, s.Targets} {
			for i := range side {
				side[i].Logins.File = []string{"app"}
				side[i].Service = &protocol.Service{
					SyncStandbys: 1, Archives: true, ReplicatedUsers: []string{"moved"},
					Users: map[string]string{"app": "1"}, Limits: map[string]string{"timeout": "0"},
				}
			}
		}
		tc.change(&s.Targets[3])
		got := Differences(s)
		if len(got) != 1 || !strings.Contains(got[0].Text, tc.want) || got[0].RisksData != tc.risk {
			t.Errorf("got %+v, want %q", got, tc.want)
		}
	}
}

func TestSlowestSourceSetsTheTime(t *testing.T) {
	s := twoToFour()
	s.Plan.Rate = 1 << 20
	if Assess(s); s.ExpectedSeconds != 2*6<<10 {
		t.Errorf("two scans of 6 GiB at 1 MiB/s take %v s", s.ExpectedSeconds)
	}
	s.Sources[0].Keys = map[int]int64{0: 20_000 * assumedKeysPerSecond}
	if Assess(s); s.ExpectedSeconds != 20_000 {
		t.Errorf("many small keys take %v s", s.ExpectedSeconds)
	}
}

// oldCluster answers describe.
type oldCluster struct {
	protocol.Caller
	cluster *protocol.Cluster
	err     error
}

func (o oldCluster) Call(context.Context, string, protocol.Request) (protocol.Reply, error) {
	return protocol.Reply{Cluster: o.cluster}, o.err
}

func (oldCluster) Close() {}

func (o oldCluster) connect(protocol.Cluster) (protocol.Caller, error) { return o, nil }

func TestDiscover(t *testing.T) {
	s := twoToFour()
	slices.Reverse(s.Plan.To.Groups)
	req := protocol.ControlRequest{From: []string{"old:6379"}, Credentials: "/login", Rate: new(int64(9))}
	p, err := Discover(t.Context(), req, s.Plan.To, oldCluster{cluster: &s.Plan.From}.connect)
	if err != nil || p.From.Name != "old" || p.To.Groups[0].Name != "g1" || p.From.Credentials != "/login" || p.To.Credentials != "/login" || p.Rate != 9 {
		t.Errorf("%+v, %v", p, err)
	}

	_, err = Discover(t.Context(), req, s.Plan.To, oldCluster{err: errors.New("ERR unknown command 'REPLD.RESHARD'")}.connect)
	if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), "upgrade finalize") {
		t.Errorf("an older release: %v", err)
	}
	for _, from := range [][]string{nil, {"old"}, {":6379"}, {"redis://old:6379"}} {
		req.From = from
		if _, err := Discover(t.Context(), req, s.Plan.To, oldCluster{}.connect); admin.CodeOf(err) != admin.CodeUsage {
			t.Errorf("--from %q: %v", from, err)
		}
	}
}

func TestSilentSourceIsARisk(t *testing.T) {
	s := twoToFour()
	s.Sources[0] = protocol.GroupState{Problem: "timeout"}
	if got := Differences(s); len(got) == 0 || !got[0].RisksData {
		t.Errorf("got %+v", got)
	}
}

// R43: release 0.9.0 has rotated app without recording it, and the saved folder has the old line.
func TestLineThatRevivesAPasswordIsARisk(t *testing.T) {
	for _, overridden := range [][]string{nil, {"app"}} {
		s := twoToFour()
		for i := range s.Sources {
			s.Sources[i].Service = &protocol.Service{ReplicatedUsers: []string{"app"}, Overridden: overridden}
		}
		s.Targets[0].Logins.File = []string{"app"}
		found := Differences(s)
		if isRisk := len(found) == 1 && found[0].RisksAccess; isRisk != (overridden == nil) || len(found) > 1 {
			t.Errorf("with the overrides %q: %+v", overridden, found)
		}
	}
}
