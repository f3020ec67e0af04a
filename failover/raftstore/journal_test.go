package raftstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"repld/failover"
	"repld/internal/base/durable"
	"repld/test/support/faultfs"
	"repld/test/support/seed"
)

// journalDisk returns a disk with a durable journal directory.
func journalDisk(t *testing.T) *faultfs.Disk {
	t.Helper()
	d := faultfs.NewDisk()
	if err := d.MkdirAll("raft", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"/", "raft"} {
		if err := durable.SyncDir(d, dir); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func journalOn(fs vfs.FS) (*journal, error) {
	o := Options{FS: fs, Dir: "raft", Node: "a", Voters: []string{"a"}, MaxJournal: 2000}
	o.EnsureDefaults()
	return openJournal(o)
}

// sampleChanges returns typical Raft operations: terms, votes, entries, a replaced suffix,
// snapshots and a dropped prefix. With the MaxJournal above, they cause several file rewrites.
func sampleChanges() []journalChange {
	var all []journalChange
	log := func(from, to uint64, term uint64) journalChange {
		var c journalChange
		for i := from; i <= to; i++ {
			c.Logs = append(c.Logs, entry{Index: i, Term: term, Type: raft.LogCommand, Data: bytes.Repeat([]byte{byte(i)}, 60)})
		}
		return c
	}
	set := func(key, value string) journalChange {
		return journalChange{Values: map[string][]byte{key: []byte(value)}}
	}
	all = append(all, set("CurrentTerm", "1"), log(1, 1, 1), set("LastVoteTerm", "2"), set("LastVoteCand", "b"), log(2, 6, 2), journalChange{Cut: &[2]uint64{4, 6}}, log(4, 5, 3))
	for i := uint64(6); i < 16; i++ {
		all = append(all, log(i, i, 3))
		if i%4 == 0 {
			all = append(all, journalChange{Snapshot: &snapshot{Meta: raft.SnapshotMeta{ID: fmt.Sprint(i), Index: i, Term: 3}, Data: []byte("token")}}, journalChange{Cut: &[2]uint64{1, i - 2}})
		}
	}
	return all
}

func (j *journal) text(t *testing.T) string {
	t.Helper()
	var b []byte
	j.view(func(s *state) { b, _ = json.Marshal(s) })
	return string(b)
}

// recordedRun is a disk to which sampleChanges was applied, with the journal's state after each
// change.
type recordedRun struct {
	disk  *faultfs.Disk
	after []commitPoint
}

type commitPoint struct {
	clock int // first operation after the commit
	text  string
}

func recordRun(t *testing.T) recordedRun {
	t.Helper()
	l := recordedRun{disk: journalDisk(t)}
	j, err := journalOn(l.disk)
	if err != nil {
		t.Fatal(err)
	}
	mark := func() { l.after = append(l.after, commitPoint{l.disk.Clock().Now(), j.text(t)}) }
	mark()
	for _, c := range sampleChanges() {
		if err := j.commit(c); err != nil {
			t.Fatal(err)
		}
		mark()
	}
	if err := j.close(); err != nil {
		t.Fatal(err)
	}
	return l
}

// lastCommitBefore returns the index in after of the last commit before operation n, or -1.
func (l recordedRun) lastCommitBefore(n int) int {
	at, found := slices.BinarySearchFunc(l.after, n, func(m commitPoint, n int) int { return m.clock - n })
	if !found {
		at--
	}
	return at
}

// R3, D1, D2, D21, D22 for the token log: after any power cut, the journal opens with all committed
// changes and at most the one in progress.
// Faults: D1, D2, D21, D22 (power cuts of the token log)
func TestJournalCrash(t *testing.T) {
	t.Parallel()
	l := recordRun(t)
	first := len(l.after) // before the first commit, any new journal is valid
	cases := 0
	for n := range l.disk.Clock().Now() + 1 {
		unsynced := len(l.disk.Unsynced(n))
		policies := []faultfs.Policy{faultfs.Nothing(), faultfs.Everything()}
		for i := range unsynced {
			policies = append(policies, faultfs.Lose(i), faultfs.Keep(i), faultfs.Torn(i, 1), faultfs.Torn(i, recordHeader+9))
		}
		for seed := range uint64(4) {
			policies = append(policies, faultfs.Random(uint64(n)<<8+seed))
		}
		for _, p := range policies {
			cases++
			crashed := l.disk.Crash(n, p)
			if _, err := crashed.Stat("raft"); err != nil {
				continue // the directory itself was not made yet
			}
			j, err := journalOn(crashed)
			if err != nil {
				t.Fatalf("crash before operation %d, %s: %v", n, p, err)
			}
			got, at := j.text(t), l.lastCommitBefore(n)
			ok := at < 0 || slices.ContainsFunc(l.after[at:min(at+2, first)], func(m commitPoint) bool { return m.text == got })
			if !ok {
				t.Fatalf("crash before operation %d, %s, after promise %d:\n got %s\nwant %s\n  or the next", n, p, at, got, l.after[at].text)
			}
			// The recovered state is durable, and the journal accepts further changes.
			if err := j.commit(journalChange{Values: map[string][]byte{"CurrentTerm": []byte("9")}}); err != nil {
				t.Fatal(err)
			}
			want := j.text(t)
			again, err := journalOn(crashed.Crash(crashed.Clock().Now(), faultfs.Nothing()))
			if err != nil || again.text(t) != want {
				t.Fatalf("crash before operation %d, %s, and once more: %v", n, p, err)
			}
		}
	}
	t.Logf("%d crashes", cases)
}

// R10: each operation fails once. The journal then rejects changes and notifies the node, and the
// disk holds all committed changes.
func TestJournalFailures(t *testing.T) {
	t.Parallel()
	for _, fault := range []faultfs.Fault{faultfs.Fail(errors.New("EIO")), faultfs.Short(5, errors.New("ENOSPC")), faultfs.DropPages(errors.New("EIO"))} {
		for n := 0; ; n++ {
			disk := journalDisk(t)
			j, err := journalOn(disk)
			if err != nil {
				t.Fatal(err)
			}
			if err := j.close(); err != nil {
				t.Fatal(err)
			}
			ffs := faultfs.New(disk, 1)
			rule := ffs.Add(faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpCreate, faultfs.OpWrite, faultfs.OpSync, faultfs.OpRename, faultfs.OpOpenDir}, After: n, Times: 1, Fault: fault})
			done, told, err := runUntilFailure(t, ffs)
			if rule.Hits() == 0 {
				if err != nil {
					t.Fatal(err)
				}
				break // all operations have been covered
			}
			if err == nil {
				t.Fatalf("operation %d failed unnoticed: %v", n, ffs.Hits())
			}
			if done >= 0 && told != 1 {
				t.Fatalf("operation %d failed, the node was told %d times", n, told)
			}
			after, err := journalOn(disk.Crash(disk.Clock().Now(), faultfs.Nothing()))
			if err != nil {
				t.Fatalf("operation %d failed, then a power cut: %v", n, err)
			}
			want := newState()
			after.view(func(s *state) { want.ID = s.ID })
			texts := []string{}
			for i, c := range append([]journalChange{{}}, sampleChanges()...) {
				if i > 0 {
					if err := want.apply(c, uint64(i)+1); err != nil {
						t.Fatal(err)
					}
				}
				b, _ := json.Marshal(&want)
				texts = append(texts, string(b))
			}
			if got := after.text(t); !slices.Contains(texts[max(done, 0):min(max(done, 0)+2, len(texts))], got) {
				t.Fatalf("operation %d failed after promise %d, left behind:\n%s", n, done, got)
			}
		}
	}
}

// runUntilFailure applies sampleChanges until an operation fails. It returns the number of
// committed changes, or -1 if opening failed.
func runUntilFailure(t *testing.T, fs vfs.FS) (done, fatals int, err error) {
	t.Helper()
	o := Options{FS: fs, Dir: "raft", Node: "a", Voters: []string{"a"}, MaxJournal: 2000, OnFatal: func(error) { fatals++ }}
	o.EnsureDefaults()
	j, err := openJournal(o)
	if err != nil {
		return -1, fatals, err
	}
	for _, c := range sampleChanges() {
		if err := j.commit(c); err != nil {
			if !errors.Is(err, failover.ErrFailed) {
				t.Errorf("%v is no ErrFailed", err)
			}
			if again := j.commit(c); !errors.Is(again, failover.ErrFailed) {
				t.Errorf("it went on after %v: %v", err, again)
			}
			return done, fatals, err
		}
		done++
	}
	return done, fatals, j.close()
}

// D11: bit rot in one file loses nothing. Bit rot in both is reported as an error that names them.
// Faults: D11 (bits of the token log changed)
func TestJournalBitRot(t *testing.T) {
	t.Parallel()
	l := recordRun(t)
	want := l.after[len(l.after)-1].text
	size := func(name string) int64 {
		info, err := l.disk.Stat("raft/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	step := int64(7) // every byte
	if testing.Short() {
		step = 61
	}
	for _, name := range fileNames {
		for bit := int64(0); bit < 8*size(name); bit += step {
			d := l.disk.Copy()
			d.Flip("raft/"+name, bit)
			j, err := journalOn(d)
			if err != nil || j.text(t) != want {
				t.Fatalf("bit %d of %s: %v", bit, name, err)
			}
		}
	}
	for bit := int64(0); bit < 8*min(size(fileNames[0]), size(fileNames[1])); bit += 97 {
		d := l.disk.Copy()
		d.Flip("raft/"+fileNames[0], bit)
		d.Flip("raft/"+fileNames[1], bit+1)
		if _, err := journalOn(d); !errors.Is(err, failover.ErrCorrupt) || !strings.Contains(err.Error(), "this voter rejoin") {
			t.Fatalf("bits %d and %d of both files: %v", bit, bit+1, err)
		}
	}
	for _, name := range fileNames { // one file is gone
		d := l.disk.Copy()
		if err := d.Remove("raft/" + name); err != nil {
			t.Fatal(err)
		}
		if j, err := journalOn(d); err != nil || j.text(t) != want {
			t.Fatalf("without %s: %v", name, err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	st := newState()
	st.ID = "0123456789abcdef"
	first, at, _ := encodeRecord(chainPos{}, journalChange{State: &st})
	next, _, _ := encodeRecord(at, journalChange{Values: map[string][]byte{"CurrentTerm": {1}}})
	seed.Add(f, first, uint64(0), uint64(0))
	seed.Add(f, next, at.seq, at.hash)
	f.Fuzz(func(t *testing.T, b []byte, seq, hash uint64) {
		n, after, c, err := decodeRecord(b, chainPos{seq, hash})
		if err != nil {
			return
		}
		if n > len(b) || after.seq == 0 {
			t.Fatalf("%d of %d bytes, change %d", n, len(b), after.seq)
		}
		st := newState()
		st.ID = "x"
		_ = st.apply(c, after.seq)
	})
}
