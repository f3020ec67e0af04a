package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A returning voter installs a snapshot and continues after it. Its earlier entries may have been
// superseded and are dropped, even if it crashes in between.
func TestLogAfterSnapshot(t *testing.T) {
	t.Parallel()
	disk := journalDisk(t)
	j, err := journalOn(disk)
	if err != nil {
		t.Fatal(err)
	}
	put := func(j *journal, from, to uint64) {
		t.Helper()
		var logs []*raft.Log
		for i := from; i <= to; i++ {
			logs = append(logs, &raft.Log{Index: i, Term: 1, Type: raft.LogCommand})
		}
		if err := (raftLog{j}).StoreLogs(logs); err != nil {
			t.Fatal(err)
		}
	}
	put(j, 1, 200) // more than a snapshot retains
	if err := j.close(); err != nil {
		t.Fatal(err)
	}
	if j, err = journalOn(disk); err != nil {
		t.Fatal(err)
	}
	defer j.close()
	put(j, 1001, 1002)
	first, err := raftLog{j}.FirstIndex()
	if err != nil || first != 1001 {
		t.Errorf("the log begins at %d, behind a gap: %v", first, err)
	}
	if err := (raftLog{j}).GetLog(200, new(raft.Log)); err == nil {
		t.Error("an entry of before the snapshot is still in the log")
	}
	if !(raftLog{}).IsMonotonic() {
		t.Error("raft leaves gaps in a log that does not say that it has none")
	}
}
