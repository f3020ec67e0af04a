package main

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

// A log-shipping standby is healthy without an active, as long as it follows its archive.
func TestStatusOfLogShipping(t *testing.T) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "z", Role: admin.RoleStandby, ShipSource: "shop"}}}
	var out strings.Builder
	if statusText(&out, st, false); statusExitCode(st) != exitOK || !strings.Contains(out.String(), "follows the archive of shop") {
		t.Errorf("exit code %d:\n%s", statusExitCode(st), &out)
	}
	st.Nodes[0].Alarms = []string{"the archive of shop is not followed"}
	if code := statusExitCode(st); code != exitDegraded {
		t.Errorf("exit code %d with an alarm", code)
	}
	st.Nodes[0].ShipSource = ""
	if code := statusExitCode(st); code != exitNoActive {
		t.Errorf("exit code %d of a single node that is to be active", code)
	}
}

// A standby that has not asked its peers does not claim that there is no active.
func TestLocalStatusOfStandby(t *testing.T) {
	for link, want := range map[string]string{"stream": "active a ", "connecting": "active unknown"} {
		st := admin.ClusterStatus{
			Nodes:  []admin.NodeStatus{{Node: "b", Role: admin.RoleStandby, Holder: "a", Source: "a", Link: link}},
			Alarms: []string{"no reachable node is active"},
		}
		var out strings.Builder
		statusText(&out, st, true)
		if text := out.String(); !strings.Contains(text, want) || strings.Contains(text, "ALARM") {
			t.Errorf("link %s:\n%s", link, text)
		}
	}
}

// A standby that is cut off from the active knows of no lag.
func TestStatusOfCutOffArchiver(t *testing.T) {
	at := wal.Position{LSN: 8}
	st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{
		{Node: "a", Role: admin.RoleActive, Committed: 60},
		{
			Node: "b", Role: admin.RoleStandby, Link: "connecting", Committed: 8, Durable: at,
			Archive: &admin.ArchiveStatus{Archives: true, Archived: at},
		},
	}}
	for committed, want := range map[wal.LSN][2]string{60: {"52 rec", "; 52 rec behind"}, 8: {"0", "; up to date"}} {
		st.Nodes[0].Committed = committed
		var out strings.Builder
		recoveryText(&out, st)
		if lag := statusRow(st, st.Nodes[1])[7]; lag != want[0] || !strings.Contains(out.String(), want[1]) {
			t.Errorf("at LSN %d: the lag is %q; %s", committed, lag, &out)
		}
	}
}

func TestStatusOfSingleNode(t *testing.T) {
	st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{{Node: "a"}}}
	for _, local := range []bool{false, true} { // a local status leaves out the peers
		text := statusForText(st, local).AtRisk.Statement
		if strings.Contains(text, "single node") == local {
			t.Errorf("local = %v: %q", local, text)
		}
	}
}

func TestStatusCountsEachAgentOnce(t *testing.T) {
	st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{
		{Node: "a", Load: &admin.NodeLoad{Agents: map[string]int{"0.9.0": 1}}},
		{Node: "b", Load: &admin.NodeLoad{Agents: map[string]int{"0.9.0": 1, "0.9.1": 2}}},
		{Node: "w"},
	}}
	var out strings.Builder
	statusTable(&out, st)
	if !strings.Contains(out.String(), "\nagents: 3 (1 of release 0.9.0, 2 of release 0.9.1)\n") {
		t.Error(&out)
	}
}

func TestStatusOfNewArchiver(t *testing.T) {
	for want, a := range map[string]admin.ArchiveStatus{
		"a is starting to archive": {},
		"FAILING":                  {Error: "access denied"},
		"104 rec, 3.0 s behind":    {LagRecords: 104, LagSeconds: 3},
	} {
		if text := archiveText("a", a, 104); !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestStatusDuringUpgrade(t *testing.T) {
	for standby, want := range map[string]string{
		"0.5.0": "a runs 0.6.0, but b runs 0.5.0;",
		"0.6.0": "finalize --group g1 switches to version 5",
	} {
		st := admin.ClusterStatus{Group: "g1", Active: "a", Nodes: []admin.NodeStatus{
			{Node: "a", Version: "0.6.0", Format: &admin.FormatStatus{Version: 4, Latest: 5}},
			{Node: "b", Version: standby},
		}}
		var out strings.Builder
		statusText(&out, st, false)
		overviewTable(&out, []groupStatus{{ClusterStatus: st}}, false)
		if strings.Count(out.String(), want) != 2 {
			t.Errorf("want %q for the group and in the overview:\n%s", want, &out)
		}
	}
}

func TestStatusOfDrainedNode(t *testing.T) {
	st := admin.ClusterStatus{
		Active: "a", Nodes: []admin.NodeStatus{{Node: "a", Role: admin.RoleActive}, {Node: "b", Role: admin.RoleStandby}},
		TakeOver: &admin.TakeoverForecast{Stopping: []string{"b"}},
	}
	var out strings.Builder
	if statusText(&out, st, false); statusExitCode(st) != exitOK || !strings.Contains(out.String(), "note: b is drained") {
		t.Errorf("exit code %d:\n%s", statusExitCode(st), &out)
	}
	out.Reset()
	overviewTable(&out, []groupStatus{{ClusterStatus: st}, {ClusterStatus: st}}, false)
	if strings.Count(out.String(), "note: b is drained") != 1 {
		t.Errorf("overview of two groups:\n%s", &out)
	}
}

func TestStatusOfActiveThatCannotServe(t *testing.T) {
	st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{{Node: "a", Role: admin.RoleActive, NotServing: "no lease"}}}
	st.RaiseAlarm("not-serving a", "a: the active cannot serve: no lease")
	var out strings.Builder
	if statusText(&out, st, false); statusExitCode(st) != exitDegraded || !strings.Contains(out.String(), "ALARM a: the active cannot serve: no lease") {
		t.Errorf("exit code %d:\n%s", statusExitCode(st), &out)
	}
}

// A cluster that has moved is healthy, but the operator may have meant the new one.
func TestStatusOfClosedGroup(t *testing.T) {
	st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{{Node: "a", Role: admin.RoleActive, Closed: "moved"}}}
	var out strings.Builder
	statusText(&out, st, false)
	overviewTable(&out, []groupStatus{{ClusterStatus: st}, {ClusterStatus: st}}, false)
	if statusExitCode(st) != exitOK || strings.Count(out.String(), "note: closed to clients: moved") != 2 {
		t.Errorf("exit code %d:\n%s", statusExitCode(st), &out)
	}
}

// Before the first promotion there is no sync set, which does not mean that writes need no standby.
func TestStatusBeforeFirstPromotion(t *testing.T) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "a", Role: admin.RoleStandby}, {Node: "b", Error: "no answer"}}}
	var out strings.Builder
	if statusText(&out, st, false); !strings.Contains(out.String(), "synchronous standbys: not known until") {
		t.Error(&out)
	}
}

func TestLogHelpExplainsEachKind(t *testing.T) {
	for kind := wal.KindEffects; !strings.HasPrefix(kind.String(), "kind-"); kind++ {
		if !strings.Contains(logHelp, " "+kind.String()+" ") {
			t.Errorf("the help of replctl log does not explain %s", kind)
		}
	}
}

func TestAwaitedProblem(t *testing.T) {
	active := admin.NodeStatus{Node: "a", Role: admin.RoleActive, Standbys: []admin.Standby{{Node: "b", InSync: true}}}
	standby := admin.NodeStatus{Node: "b", Role: admin.RoleStandby, Link: "stream", Voter: true}
	for _, x := range []struct {
		want, names string
		change      func(*admin.ClusterStatus)
	}{
		{"", "a,b", func(*admin.ClusterStatus) {}},
		{"c does not answer", "all", func(*admin.ClusterStatus) {}},
		{"b is not in sync", "b", func(st *admin.ClusterStatus) { st.Nodes[0].Standbys = nil }},
		{"b does not follow", "b", func(st *admin.ClusterStatus) { st.Nodes[1].Link = "snapshot" }},
		{"c does not vote", "all", func(st *admin.ClusterStatus) {
			st.Nodes[2] = admin.NodeStatus{Node: "c", Role: admin.RoleWitness, Token: &admin.TokenVoter{WaitingFor: "admission"}}
		}},
		{"joined the sync set", "all", func(st *admin.ClusterStatus) {
			st.Nodes = st.Nodes[:2]
			st.Nodes[0].Degraded = "degraded"
			st.Sync = wal.SyncSet{}
			st.TakeOver = &admin.TakeoverForecast{Enabled: true}
		}},
		{"a cannot serve", "a,b", func(st *admin.ClusterStatus) { st.Nodes[0].NotServing = "no lease" }},
		{"c does not answer", "all", func(st *admin.ClusterStatus) { st.Nodes[0].NotServing = "no lease" }},
		{"run replctl restore", "all", func(st *admin.ClusterStatus) {
			st.Active, st.Nodes = "", st.Nodes[1:2]
			st.Remedies = []string{"if it is archived: replctl restore --in-place --latest"}
		}},
		{"yet: no archive", "all", func(st *admin.ClusterStatus) {
			st.Active = ""
			st.Nodes = []admin.NodeStatus{{AlarmNames: []string{"not-promoted"}, Alarms: []string{"no archive"}}}
		}},
		// With manual failover:
		{"", "b", func(st *admin.ClusterStatus) { st.Active, st.Nodes[1].Link = "", "" }},
		{"no active", "b", func(st *admin.ClusterStatus) { st.Active, st.TakeOver = "", &admin.TakeoverForecast{Enabled: true} }},
		{"no active", "all", func(st *admin.ClusterStatus) { st.Active, st.Nodes = "", st.Nodes[1:2] }},
	} {
		st := admin.ClusterStatus{
			Active: "a", Sync: wal.SyncSet{Members: []string{"b"}, K: 1},
			Nodes: []admin.NodeStatus{active, standby, {Node: "c", Error: "refused"}},
		}
		x.change(&st)
		if err := awaitedProblem(st, strings.Split(x.names, ",")); (err == nil) != (x.want == "") || !strings.Contains(fmt.Sprint(err), x.want) {
			t.Errorf("got %v, want %q", err, x.want)
		}
	}
}

func TestWaitOutlastsManualPromotion(t *testing.T) {
	for role, ready := range map[string]bool{admin.RoleCandidate: false, admin.RoleStandby: true} {
		st := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "a", Role: role}, {Node: "b"}}}
		if err := awaitedProblem(st, []string{allNodes}); (err == nil) != ready {
			t.Errorf("a is %s: %v", role, err)
		}
	}
}

// R30: a command that the overview names works as it is printed.
func TestRemediesNameTheirGroup(t *testing.T) {
	st := admin.ClusterStatus{Group: "g2", Remedies: []string{"start or reconnect a", "replctl promote b --sync 0"}}
	var out strings.Builder
	overviewTable(&out, []groupStatus{{ClusterStatus: st}}, false)
	want := "to resume writes in g2:\n  - start or reconnect a\n  - or replctl promote b --sync 0 --group g2\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Error(&out)
	}
}

func TestOverviewReportsTheFilesOfANodeOnce(t *testing.T) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", PendingReload: []string{"client.acl_file"}},
		{Node: "b", Alarms: []string{"a typo"}, AlarmNames: []string{admin.AlarmInvalidFiles}},
	}}
	var out strings.Builder
	overviewTable(&out, []groupStatus{{ClusterStatus: st}, {ClusterStatus: st}}, false)
	if strings.Count(out.String(), "need a reload") != 1 || strings.Count(out.String(), "a typo") != 1 {
		t.Error(&out)
	}
}

func TestOverviewOpensWithWorstVerdict(t *testing.T) {
	group := func(name string) groupStatus {
		a := admin.NodeStatus{Node: "a", Standbys: []admin.Standby{{Node: "b", InSync: true}}}
		nodes := []admin.NodeStatus{a, {Node: "b"}}
		return groupStatus{ClusterStatus: admin.ClusterStatus{Group: name, Active: "a", Nodes: nodes}}
	}
	groups := []groupStatus{group("g1"), group("g2"), group("g3"), group("g4")}
	expect := func(want string) {
		t.Helper()
		var out strings.Builder
		if overviewTable(&out, groups, false); !strings.HasPrefix(out.String(), want+"\n\nGROUP") {
			t.Errorf("want %q, got:\n%s", want, &out)
		}
	}
	expect("healthy")
	groups[0].Nodes[0].Standbys, groups[2].Nodes[0].Standbys = nil, nil
	groups[3].Error = "g4 is down"
	expect("no status (in g4)\nserving, but new writes have one copy (in g1, g3)\nALARM g4 is down")
}
