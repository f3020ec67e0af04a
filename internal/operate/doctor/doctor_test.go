package doctor

import (
	"slices"
	"strings"
	"testing"

	"repld/failover"
	"repld/internal/operate/admin"
)

// healthy returns a three-node cluster without problems.
func healthy() (admin.ClusterStatus, []admin.Checkup) {
	st := admin.ClusterStatus{Cluster: "shop", Active: "a", TakeOver: &admin.TakeoverForecast{Enabled: true, Successors: []string{"b"}}}
	var all []admin.Checkup
	for _, name := range []string{"a", "b", "c"} {
		st.Nodes = append(st.Nodes, admin.NodeStatus{Node: name, Version: "1.2 go1.26"})
		c := admin.Checkup{Node: name, Syncs: 1000, SyncMillis: 2, Settings: map[string]string{"sync.k": "1", "heartbeat.suspect": "500ms", "peers.a": "192.0.2.1:7600", "client.acl_file": "fingerprint aaaa"}}
		for _, to := range []string{"a", "b", "c"} {
			if to != name {
				c.Paths = append(c.Paths, admin.PeerLinkStats{To: to, Connected: true, RTTMillis: 1, Sent: 1000, ClockKnown: true})
			}
		}
		all = append(all, c)
	}
	return st, all
}

// Each misconfiguration produces exactly one finding, with its fix.
func TestDiagnose(t *testing.T) {
	const b = 1
	for name, x := range map[string]struct {
		plant             func(*admin.ClusterStatus, []admin.Checkup)
		node, about, says string
		cure              string
	}{
		"version": {func(st *admin.ClusterStatus, _ []admin.Checkup) { st.Nodes[b].Version = "1.1 go1.26" },
			"", "version", "1.2 on a and c, 1.1 on b", "upgrade all nodes"},
		"another password": {func(st *admin.ClusterStatus, all []admin.Checkup) {
			all[0].Settings["client.password_file"] = "fingerprint aaaa"
			all[b].Settings["client.password_file"] = "fingerprint bbbb"
			st.TakeOver.Mismatches = failover.TakeOver(failover.TakeoverInput{
				Without: "a", Nodes: []string{"a", "b"},
				Stands: map[string]failover.FailoverStatus{
					"a": {Service: &failover.Service{Password: "aaaa"}},
					"b": {Service: &failover.Service{Password: "bbbb"}},
				},
			}).Mismatches
		}, "", "settings", "client.password_file: the file on", "make the intended change"},
		"no lease": {func(st *admin.ClusterStatus, _ []admin.Checkup) { st.Nodes[0].NotServing = "no lease; start b" },
			"", "not-serving", "the active a cannot serve: no lease", "start b"},
		"closed": {func(st *admin.ClusterStatus, _ []admin.Checkup) { st.Nodes[0].Closed = "it has moved" },
			"", "closed", "closed the group to clients: it has moved", "replctl reshard status"},
		"no backup": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.Nodes[0].Archive = &admin.ArchiveStatus{Archives: true}
			st.Nodes[0].Archive.Archived.LSN = 7
		}, "", "no-backup", "has no backup", "replctl backup create"},
		"older version": {func(_ *admin.ClusterStatus, all []admin.Checkup) { all[b] = admin.Checkup{Node: "b", Error: "too old"} },
			"b", "not-examined", "too old", "install the same version"},
		"setting": {func(_ *admin.ClusterStatus, all []admin.Checkup) { all[b].Settings["sync.k"] = "0" },
			"", "settings", "sync.k differs: 1 on a and c, 0 on b", "sync: {k: 1} on b, then: replctl drain && systemctl restart repld"},
		"setting that reloads": {func(_ *admin.ClusterStatus, all []admin.Checkup) {
			all[0].Settings["limits.size"], all[b].Settings["limits.size"] = "1GiB", "0"
		}, "", "settings", "limits.size differs", "then: systemctl reload repld"},
		"not reloaded": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.Nodes[b].PendingReload = []string{"client.acl_file"}
		},
			"b", "reload", "client.acl_file", "systemctl reload repld"},
		"not restarted": {func(st *admin.ClusterStatus, _ []admin.Checkup) { st.Nodes[b].PendingRestart = []string{"wal.retain"} },
			"b", "restart", "wal.retain", "replctl drain && "},
		"slow disk of a new node": {func(_ *admin.ClusterStatus, all []admin.Checkup) { all[b].Syncs, all[b].SyncMillis = 2, 117 },
			"b", "sync-time", "117 ms", "mean of only 2"},
		"peer left out": {func(_ *admin.ClusterStatus, all []admin.Checkup) { delete(all[b].Settings, "peers.a") },
			"", "settings", "the entry of a in peers differs: 192.0.2.1:7600 on a and c, not set on b", "use the same list"},
		"users": {func(_ *admin.ClusterStatus, all []admin.Checkup) {
			all[b].Settings["client.acl_file"] = "fingerprint bbbb"
			all[0].Users, all[b].Users = map[string]string{"x": "1"}, map[string]string{}
		}, "", "settings", "client.acl_file: the file on b differs from a and c (user x is not on b)", "compare the files"},
		"clock": {func(_ *admin.ClusterStatus, all []admin.Checkup) {
			all[0].Paths[0].ClockAhead, all[2].Paths[1].ClockAhead = -7, -7
			all[b].Paths[0].ClockAhead, all[b].Paths[1].ClockAhead = 7, 7
		}, "b", "clock", "its clock is 7s behind the other nodes", "timedatectl set-ntp true"},
		"far away": {func(_ *admin.ClusterStatus, all []admin.Checkup) { all[0].Paths[0].RTTMillis = 210 },
			"", "round-trip", "between a and b takes 210 ms", "heartbeat: {suspect: 1.1s}"},
		"loss": {func(_ *admin.ClusterStatus, all []admin.Checkup) { all[0].Paths[0].Resent = 80 },
			"", "loss", "between a and b, 8.0 %", "mtr"},
		"slow disk": {func(_ *admin.ClusterStatus, all []admin.Checkup) { all[b].SyncMillis = 140 },
			"b", "sync-time", "140 ms", "SSD"},
		"dropped one way": {func(_ *admin.ClusterStatus, all []admin.Checkup) {
			all[b].Paths[0].Blocked = []admin.BlockedAddress{{Address: "192.0.2.1:7600", How: admin.HowSilent}}
		}, "", "way", "b cannot connect to a at 192.0.2.1:7600", "on a: ufw allow 7600/tcp"},
		"stored address": {func(_ *admin.ClusterStatus, all []admin.Checkup) {
			for _, c := range all {
				delete(c.Settings, "peers.a")
			}
			all[0].Addrs = []string{"192.0.2.41:7600"}
			all[b].Paths[0].Blocked = []admin.BlockedAddress{{Address: "192.0.2.1:7600"}}
		}, "", "way", "b cannot connect to a", "replctl node set-address a 192.0.2.41:7600"},
		"no session": {func(_ *admin.ClusterStatus, all []admin.Checkup) {
			all[0].Paths[0] = admin.PeerLinkStats{To: "b", SessionError: "refused: another cluster"}
			all[b].Paths[0] = admin.PeerLinkStats{To: "a"}
		}, "", "way", "a and b are not connected: refused: another cluster", "journalctl"},
		"nobody would follow": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.TakeOver = &admin.TakeoverForecast{Enabled: true, Why: []string{"b is blank; wait", "c is blank; wait"}}
		}, "", "take-over", "if a failed now, no node would take over: b is blank; c is blank; wait", "wait"},
		"nobody is active": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.Active, st.AtRisk.Promotable = "", []string{"b"}
			st.TakeOver = &admin.TakeoverForecast{}
		}, "", "no-active", "writes are refused", "replctl promote b"},
		"an election is under way": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.Active, st.AtRisk.Promotable = "", []string{"b"}
			st.TakeOver = &admin.TakeoverForecast{Enabled: true, Successors: []string{"b"}}
		}, "", "no-active", "an election would choose b", "wait for the election"},
		"paused": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.Nodes[b].Failover = &admin.FailoverStatus{Paused: &admin.FailoverPause{Reason: "new switch"}}
		}, "", "paused", "new switch", "replctl resume"},
		"an alarm": {func(st *admin.ClusterStatus, _ []admin.Checkup) {
			st.Nodes[b].AlarmNames, st.Nodes[b].Alarms = []string{"disk-full"}, []string{"4 MiB are left"}
		}, "b", "alarm disk-full", "4 MiB are left", "Free up disk space"},
	} {
		t.Run(name, func(t *testing.T) {
			st, all := healthy()
			x.plant(&st, all)
			found := Diagnose(st, all)
			if len(found) != 1 {
				t.Fatalf("%d findings: %+v", len(found), found)
			}
			if f := found[0]; f.Node != x.node || f.Subject != x.about || !strings.Contains(f.Message, x.says) || !strings.Contains(f.Fix, x.cure) {
				t.Errorf("%+v", f)
			}
		})
	}
	if found := Diagnose(healthy()); len(found) > 0 {
		t.Errorf("healthy: %+v", found)
	}
}

func TestSilentActiveMayOnlyBeCutOff(t *testing.T) {
	st, all := healthy()
	st.Active, st.TakeOver = "", &admin.TakeoverForecast{}
	st.Nodes[0] = admin.NodeStatus{Node: "a", Error: "timeout"}
	found := Diagnose(st, all)
	doubts := func(f admin.Finding) bool {
		return f.Subject == "no-active" && strings.Contains(f.Message, "only cut off")
	}
	if !slices.ContainsFunc(found, doubts) {
		t.Errorf("%+v", found)
	}
}

func TestActiveWithAStandbyNeedsNoElection(t *testing.T) {
	st, all := healthy()
	st.Active, st.ReportedBy = "", "c"
	st.TakeOver = &admin.TakeoverForecast{Enabled: true, Successors: []string{"b"}}
	st.Nodes[0] = admin.NodeStatus{Node: "a", Error: "timeout"}
	b := &st.Nodes[1]
	b.Link, b.Source, b.Holder, b.Epoch = "stream", "a", "a", st.Epoch
	found := Diagnose(st, all)
	namesNetwork := func(f admin.Finding) bool {
		return f.Subject == "no-active" && strings.Contains(f.Fix, "repair the network")
	}
	if !slices.ContainsFunc(found, namesNetwork) {
		t.Errorf("%+v", found)
	}
}
