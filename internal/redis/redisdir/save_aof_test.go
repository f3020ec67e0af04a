package redisdir

import (
	"os"
	"testing"
	"time"
)

func TestSaveOfAOFLeavesSnapshotOutdated(t *testing.T) {
	f := newFixture(t, "dump", "log")
	f.AppendOnly = true
	f.must(f.serve(4).Save(Plan{AOF: true}, export("first", 4)))
	f.must(os.Chtimes(f.join("dump"), time.Time{}, time.Now().Add(-time.Minute))) // a coarse clock
	f.must(f.serve(4).Save(Plan{AOF: true}, export("second", 5)))
	f.requireText("dump", "first")
	f.requireText("log", "second")
	f = f.copy()
	f.write("dump", "first") // the copy has other times
	for _, f.AppendOnly = range []bool{true, false} {
		if !f.serve(5).Saved().Outdated {
			t.Errorf("with appendonly %v, the old snapshot would stay", f.AppendOnly)
		}
	}
}

// Release 0.6.0 refuses to start beside a file of Redis that is not in the record.
func TestSaveOfAOFWritesOnlyOneForm(t *testing.T) {
	f := newFixture(t)
	f.AppendOnly = true
	f.must(f.serve(5).Save(Plan{AOF: true}, export("saved", 5)))
	f.requireText("aofs/*.aof", "saved")
	f.requireText("log", "")
	f.requireText("dump", "")
}

// Redis would add the part to the manifest, and replay it at its second start.
func TestRewriteLeavesEmptyFirstIncr(t *testing.T) {
	for _, imported := range []string{"", "stale"} {
		f := newFixture(t)
		f.AppendOnly = true
		f.write(incrName, imported)
		f.write(manifest, "file log.1.incr.aof seq 1 type i\n")
		for range 2 {
			f.must(f.serve(5).Save(both, export("saved", 5)))
			if incr, err := f.stat(incrName); err != nil || incr.Size > 0 || incr.inode.Links > 1 {
				t.Fatalf("%+v, %v", incr, err)
			}
			f.requireText(manifest, baseLine)
			f.copy().serve(5)
			f.must(os.Remove(f.join(incrName)))
		}
	}
}
