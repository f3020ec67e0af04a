package health

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

type change func(*admin.ClusterStatus)

// groupWith returns the active a, the synchronous standby b and the witness w, after some changes.
func groupWith(changes ...change) admin.ClusterStatus {
	s := admin.ClusterStatus{
		Active: "a", Sync: wal.SyncSet{K: 1, Members: []string{"b"}},
		Nodes: []admin.NodeStatus{
			{Node: "a", Role: admin.RoleActive, Standbys: []admin.Standby{{Node: "b", State: "stream", InSync: true}}},
			{Node: "b", Role: admin.RoleStandby},
			{Node: "w", Role: admin.RoleWitness},
		},
		AtRisk:   admin.DataAtRisk{Promotable: []string{"b"}},
		TakeOver: &admin.TakeoverForecast{Enabled: true, Successors: []string{"b"}},
	}
	for _, c := range changes {
		c(&s)
	}
	return s
}

const freeText = "FREE TEXT"

func noActive(s *admin.ClusterStatus) { s.Active = "" }
func noLease(s *admin.ClusterStatus)  { s.Nodes[0].NotServing = freeText }
func closed(s *admin.ClusterStatus)   { s.Nodes[0].Closed = freeText }
func unlinked(s *admin.ClusterStatus) {
	s.Nodes[0].Standbys = []admin.Standby{{Node: "b", State: "down"}}
}
func blocked(s *admin.ClusterStatus)  { s.TakeOver = &admin.TakeoverForecast{Enabled: true} }
func manual(s *admin.ClusterStatus)   { s.TakeOver = &admin.TakeoverForecast{} }
func awaitsB(s *admin.ClusterStatus)  { s.TakeOver.Awaits = []string{"b"} }
func lossy(s *admin.ClusterStatus)    { s.AtRisk.Promotable = nil }
func degraded(s *admin.ClusterStatus) { s.Nodes[0].Degraded = freeText }
func alarmed(s *admin.ClusterStatus)  { s.RaiseAlarm("clocks-differ", freeText) }
func single(s *admin.ClusterStatus) {
	*s = admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{{Node: "a"}}}
}
func shipping(s *admin.ClusterStatus) {
	*s = admin.ClusterStatus{Nodes: []admin.NodeStatus{{ShipSource: "x"}}}
}
func paused(s *admin.ClusterStatus) {
	s.Nodes[0].Failover = &admin.FailoverStatus{Paused: &admin.FailoverPause{Reason: freeText}}
}

func withCutOffStandby(s *admin.ClusterStatus) {
	s.Nodes[0].Standbys = append(s.Nodes[0].Standbys, admin.Standby{Node: "c", State: "down"})
	s.Nodes = append(s.Nodes, admin.NodeStatus{Node: "c", Role: admin.RoleStandby, Link: "connecting"})
}

func suspectsWitness(s *admin.ClusterStatus) {
	s.Nodes[0].Failover = &admin.FailoverStatus{Suspects: []string{"w"}}
}

func asynchronous(s *admin.ClusterStatus) {
	s.Sync = wal.SyncSet{}
	s.Nodes[0].Standbys[0].InSync = false
}

func silent(node int) change { return func(s *admin.ClusterStatus) { s.Nodes[node].Error = freeText } }

func diskFull(node int) change {
	return func(s *admin.ClusterStatus) { s.Nodes[node].AlarmNames = []string{"disk-full"} }
}

func TestVerdictNamesTheCondition(t *testing.T) {
	const oneCopy = "serving, but new writes have one copy"
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"nothing":                   {nil, "healthy"},
		"manual failover":           {[]change{manual}, "healthy"},
		"one node":                  {[]change{single}, "healthy"},
		"log shipping":              {[]change{shipping}, "healthy"},
		"log shipping fails":        {[]change{shipping, alarmed}, "this log-shipping standby needs attention"},
		"standby down while idle":   {[]change{silent(1), unlinked, blocked}, oneCopy},
		"sync set reduced":          {[]change{asynchronous, degraded, unlinked}, oneCopy},
		"standby catching up":       {[]change{asynchronous, degraded}, oneCopy},
		"asynchronous standby down": {[]change{asynchronous, unlinked}, oneCopy},
		"asynchronous standby":      {[]change{asynchronous, lossy}, "serving, but replacing a could lose writes"},
		"one of two standbys left":  {[]change{degraded}, "serving, but an alarm needs attention"},
		"a standby is being seeded": {[]change{awaitsB, alarmed}, "serving, but a failover would wait until b has caught up"},
		"the failover waits for it": {[]change{awaitsB, noActive}, "the failover waits until b has caught up: writes are refused"},
		"only the active reaches b": {[]change{silent(1)}, "serving, but node b does not answer"},
		"only a does not reach c":   {[]change{withCutOffStandby}, "serving, but node c does not replicate from a"},
		"only a does not reach w":   {[]change{suspectsWitness}, "serving, but a receives no heartbeats from w"},
		"reporter is cut off":       {[]change{silent(1), silent(2)}, "serving, but nodes b, w do not answer"},
		"witness down":              {[]change{silent(2), blocked}, "serving, but no node would take over if a failed"},
		"full disk on a standby":    {[]change{diskFull(1)}, "serving, but an alarm needs attention"},
	} {
		if got := Judge(groupWith(c.changes...)).Sentence; got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// In every combination of faults, the worst one decides, and no free text reaches the sentence.
func TestWorstFaultDecides(t *testing.T) {
	faults := []struct {
		Condition
		apply change
	}{
		{NoActive, noActive}, {CannotServe, noLease}, {RefusesWrites, diskFull(0)}, {Closed, closed},
		{OneCopy, unlinked}, {NoSuccessor, blocked}, {NoSuccessor, lossy}, {SlowFailover, awaitsB},
		{NodeDown, silent(2)}, {Paused, paused}, {Alarmed, alarmed}, {Alarmed, degraded},
	}
	for subset := range 1 << len(faults) {
		s, want := groupWith(), Healthy
		for i, f := range faults {
			if subset&(1<<i) != 0 {
				f.apply(&s)
				want = min(want, f.Condition)
			}
		}
		v := Judge(s)
		serves := strings.HasPrefix(v.Sentence, "serving") || v.Sentence == "healthy"
		if v.Condition != want || serves != (want >= OneCopy) || strings.Contains(v.Sentence, freeText) {
			t.Fatalf("faults %b: %+v, want condition %d", subset, v, want)
		}
	}
}

func TestSilentActiveIsNotCalledAbsent(t *testing.T) {
	streams := func(s *admin.ClusterStatus) {
		s.Nodes[1].Link, s.Nodes[1].Source, s.Nodes[1].Holder = "stream", "a", "a"
	}
	askedB := func(s *admin.ClusterStatus) { s.ReportedBy = "b" }
	laterEpoch := func(s *admin.ClusterStatus) { s.Epoch++ }
	const absent, unknown = "there is no active node", "no active node answers"
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"all answer":              {nil, absent},
		"a witness is silent":     {[]change{silent(2)}, absent},
		"a data node is silent":   {[]change{silent(0)}, unknown},
		"another node streams":    {[]change{silent(0), streams}, "the active a does not answer this node, but b"},
		"the reporter streams":    {[]change{silent(0), streams, askedB}, unknown},
		"it streams an old epoch": {[]change{silent(0), streams, laterEpoch}, unknown},
	} {
		v := Judge(groupWith(append(c.changes, noActive)...))
		if v.Condition != NoActive || !strings.HasPrefix(v.Sentence, c.want) {
			t.Errorf("%s: %+v, want %q", name, v, c.want)
		}
	}
}

func TestFormerActiveDoesNotSpeakForTheActive(t *testing.T) {
	s := groupWith()
	s.Nodes[1] = admin.NodeStatus{
		Node: "b", Role: admin.RoleActive, NotServing: freeText, Closed: freeText, AlarmNames: []string{"disk-full"},
	}
	if v := Judge(s); v.Condition != Alarmed {
		t.Errorf("%+v", v)
	}
}
