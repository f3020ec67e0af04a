package inplace

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/archive/restore"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
	"repld/wal"
)

// nodeAt returns the status of a node whose log ends at end. It archives unless archived is 0.
func nodeAt(name string, end, archived wal.LSN) admin.NodeStatus {
	n := admin.NodeStatus{Node: name, End: wal.Position{LSN: end}, Durable: wal.Position{LSN: end}, Committed: end}
	n.Archive = &admin.ArchiveStatus{Archives: archived != 0, Archived: wal.Position{LSN: archived}, LagRecords: uint64(end - archived)}
	return n
}

func statusOf(active string, nodes ...admin.NodeStatus) admin.ClusterStatus {
	return admin.ClusterStatus{Active: active, Nodes: nodes}
}

// R26: only the active knows which acknowledged writes the archive lacks.
func TestArchiveProgress(t *testing.T) {
	members := []admin.GroupMember{{Node: "a", Online: true}, {Node: "b", Online: true}}
	behind := nodeAt("a", 150, 100)
	behind.Archive.LagSeconds = 120
	for name, tc := range map[string]struct {
		status admin.ClusterStatus
		needed wal.LSN
		wait   bool
	}{
		"the active has archived all":      {statusOf("a", nodeAt("a", 150, 150), nodeAt("b", 150, 0)), 150, false},
		"the active lacks later writes":    {statusOf("a", nodeAt("a", 150, 100), nodeAt("b", 150, 0)), 100, false},
		"the active lacks earlier writes":  {statusOf("a", behind, nodeAt("b", 150, 0)), 150, true},
		"a standby has archived all":       {statusOf("a", nodeAt("a", 150, 0), nodeAt("b", 150, 150)), 150, false},
		"a standby receives no log":        {statusOf("a", nodeAt("a", 150, 0), nodeAt("b", 100, 100)), 150, true},
		"a standby is behind, with a lag":  {statusOf("a", nodeAt("a", 150, 0), nodeAt("b", 110, 100)), 150, true},
		"another standby has archived all": {statusOf("a", nodeAt("a", 150, 0), nodeAt("b", 100, 100), nodeAt("c", 150, 150)), 150, false},
		"no active":                        {statusOf("", nodeAt("a", 150, 0), nodeAt("b", 100, 100)), 150, false},
		"a member was not asked":           {statusOf("", nodeAt("b", 100, 100)), unknownEnd, false},
	} {
		if needed, wait := new(archiveProgress).observe(tc.status, members, time.Minute); needed != tc.needed || wait != tc.wait {
			t.Errorf("%s: needs LSN %d, waits: %t", name, needed, wait)
		}
	}

	// Only the active knows whether a member that is down has more than the others.
	down := []admin.GroupMember{{Node: "a"}, {Node: "b", Online: true}}
	for active, want := range map[string]wal.LSN{"": unknownEnd, "b": 100} {
		if needed, _ := new(archiveProgress).observe(statusOf(active, nodeAt("b", 100, 0)), down, time.Minute); needed != want {
			t.Errorf("a member is down, and the active is %q: needs LSN %d", active, needed)
		}
	}

	// Writes that arrive during the wait do not prolong it.
	var p archiveProgress
	p.observe(statusOf("a", nodeAt("a", 150, 0), nodeAt("b", 150, 100)), members, time.Minute)
	if needed, wait := p.observe(statusOf("a", nodeAt("a", 200, 0), nodeAt("b", 200, 160)), members, time.Minute); needed != 160 || wait {
		t.Errorf("under load: needs LSN %d, waits: %t", needed, wait)
	}
}

// R26: --force gives up no write from before the target time that a running node may have.
func TestAssessArchive(t *testing.T) {
	target, own := time.Unix(1, 0), []string{"H"}
	for name, tc := range map[string]struct {
		group  admin.GroupPlacement
		toTime time.Time
		needed wal.LSN
		ask    bool
	}{
		"no data is seen":              {admin.GroupPlacement{State: admin.SlotsUnclaimed}, target, unknownEnd, false},
		"no node answers":              {admin.GroupPlacement{State: admin.SlotsUnknown}, target, unknownEnd, false},
		"no data is seen, with an LSN": {admin.GroupPlacement{State: admin.SlotsUnclaimed}, time.Time{}, 0, false},
		"data on an unknown node":      {admin.GroupPlacement{State: admin.SlotsConflict}, target, unknownEnd, false},
		"serving, with a new standby":  {admin.GroupPlacement{State: admin.SlotsServing, Histories: own, Unapplied: true}, target, 0, true},
		"serving, with an LSN":         {admin.GroupPlacement{State: admin.SlotsServing, Histories: own}, time.Time{}, 0, false},
	} {
		r := &Restore{o: Options{Node: new(admin.Client), FromOwnArchive: true}, group: "g1", current: tc.group}
		r.record.Forced = true
		if needed, ask, err := r.assessArchive(own, tc.toTime); needed != tc.needed || ask != tc.ask || err != nil {
			t.Errorf("%s: needs LSN %d, asks: %t, %v", name, needed, ask, err)
		}
	}
}

// R26: every write of a serving group is before a target in the future.
func TestTargetInTheFuture(t *testing.T) {
	r := &Restore{o: Options{Node: new(admin.Client)}, current: admin.GroupPlacement{State: admin.SlotsServing, Histories: []string{"H"}}}
	if _, _, err := r.assessArchive([]string{"H"}, time.Now().Add(time.Hour)); admin.CodeOf(err) != admin.CodeRefused {
		t.Error(err)
	}
}

// R26: a stopped node cannot see what the archive lacks. Without --force, it admits the copy only
// if no node has data.
func TestStoppedNodeAndTargetTime(t *testing.T) {
	target := time.Unix(9, 0)
	for _, tc := range []struct {
		forced bool
		ends   time.Time
		want   string
	}{
		{true, time.Unix(1, 0), "--to-lsn 7 --force"},
		{true, time.Time{}, "<nil>"},
		{false, time.Unix(1, 0), "<nil>"},
	} {
		r := &Restore{group: "g1", record: shardrestore.Record{Forced: tc.forced}}
		needed, _, err := r.assessArchive([]string{"H"}, target)
		if err == nil {
			err = r.checkEnd(restore.Result{Position: wal.Position{LSN: 7}, Ends: tc.ends}, needed)
		}
		if !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
