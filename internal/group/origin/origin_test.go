package origin

import (
	"bytes"
	"os"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/durable"
	"repld/wal"
)

// R23: which nodes may exchange epochs.
func TestConflict(t *testing.T) {
	id := failover.ClusterID{ID: "X", Drawn: 1, Final: true}
	other := failover.ClusterID{ID: "Y", Drawn: 9, Final: true}
	member := HistoryClaim{ID: id, Root: 1, Epoch: 5, ClusterEpoch: 5}
	witness := HistoryClaim{ID: id, Empty: true, Epoch: 5, ClusterEpoch: 5}
	for name, c := range map[string]struct {
		peer                HistoryClaim
		byMember, byWitness bool // refused
	}{
		"blank":                 {HistoryClaim{Empty: true}, false, false},
		"member ahead":          {HistoryClaim{ID: id, Epoch: 9, ClusterEpoch: 9}, false, false},
		"other id":              {HistoryClaim{ID: other}, true, true},
		"replacement":           {HistoryClaim{ID: id.Next(6)}, true, false},
		"other root":            {HistoryClaim{Root: 2}, true, false},
		"no id, same root":      {HistoryClaim{Root: 1, Epoch: 9}, false, true},
		"no proof, ahead":       {HistoryClaim{Epoch: 9}, true, true},
		"alone before it grew":  {HistoryClaim{ID: id, SoloEpoch: 4}, false, false},
		"alone since":           {HistoryClaim{ID: id, SoloEpoch: 5}, true, true},
		"promoted alone":        {HistoryClaim{ID: id, SoloEpoch: 9, Detached: 6}, false, false},
		"promoted alone before": {HistoryClaim{ID: id, SoloEpoch: 9, Detached: 3}, true, true},
	} {
		for judge, want := range map[HistoryClaim]bool{member: c.byMember, witness: c.byWitness} {
			if a, b := checkCompatible(judge, c.peer), checkCompatible(c.peer, judge); (a != nil) != want || (b != nil) != want {
				t.Errorf("%s, witness %t: %v and %v, want refused %t", name, judge.Empty, a, b, want)
			}
		}
	}
}

// R23: the log of this node ends at LSN 20 of epoch 1. The other one left that epoch at LSN 10.
func TestCheckDiscard(t *testing.T) {
	at := func(epoch wal.Epoch, lsn wal.LSN) wal.Position { return wal.Position{Epoch: epoch, LSN: lsn} }
	all := []wal.EpochBoundary{{First: at(1, 1)}, {After: at(1, 10), First: at(2, 11)}, {After: at(2, 30), First: at(3, 31)}}
	own := History{Epochs: wal.Epochs{End: at(1, 20), List: all[:1]}}
	for name, c := range map[string]struct {
		list      []wal.EpochBoundary
		consented []wal.Epoch
		committed wal.LSN
		allowed   bool
	}{
		"uncommitted":     {all, nil, 10, true},
		"committed":       {all, nil, 11, false},
		"consent":         {all, []wal.Epoch{2}, 20, true},
		"other consents":  {all, []wal.Epoch{1, 3}, 20, false},
		"unrelated log":   {[]wal.EpochBoundary{{First: at(7, 1)}}, nil, 1, false},
		"epochs not kept": {all[2:], nil, 20, true},
	} {
		next := History{Epochs: wal.Epochs{End: at(3, 40), List: c.list}, Consented: c.consented}
		if err := CheckDiscard(own, next, c.committed, 0); (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The golden file is read whichever byte is damaged, and refused if both copies are.
func TestRecordFormat(t *testing.T) {
	want := Record{SharedToken: true, SharedUntil: 2, Detached: 3, Consented: []wal.Epoch{4, 1000}}
	golden, err := os.ReadFile("testdata/origin")
	if err != nil {
		t.Fatal(err)
	}
	damaged := func(offsets ...int) (Record, error) {
		files, b := vfs.NewMem(), bytes.Clone(golden)
		for _, i := range offsets {
			b[i] ^= 1
		}
		if err := durable.WriteFile(files, "/"+recordFile, b); err != nil {
			t.Fatal(err)
		}
		r, _, err := readRecord(files, "/")
		return r, err
	}
	for i := range golden {
		if got, err := damaged(i); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("byte %d: %+v, %v", i, got, err)
		}
		if _, err := damaged(i, (i+len(golden)/2)%len(golden)); err == nil {
			t.Fatalf("byte %d of both copies: no error", i)
		}
	}
}

func TestGoldenFirstEpoch(t *testing.T) {
	const dir = "../../../test/golden/redis-server/dir/repld/groups/default"
	r, _, err := readRecord(vfs.Default, dir)
	if err != nil || r.FirstEpoch != 1 {
		t.Errorf("%+v, %v", r, err)
	}
}
