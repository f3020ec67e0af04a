package redisdir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/rdb"
	"repld/wal"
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
	f.requireText("aofs/*.rdb", "saved")
	f.requireText("log", "")
	f.requireText("dump", "")
}

// A name that stood for two bases would let a copy load the commands of one onto the other.
func TestEachRewriteHasNewNames(t *testing.T) {
	f := newFixture(t)
	f.AppendOnly = true
	files := f.serve(5)
	for i, kind := range []string{"rdb", "rdb", "aof", "rdb"} {
		files.SetPreamble(kind == "rdb")
		f.must(files.Save(continued, export("saved", 5)))
		base, incr := fmt.Sprintf("log.%d.base.%s", i+1, kind), fmt.Sprintf("log.%d.incr.aof", i+1)
		f.requireText(manifest, fmt.Sprintf("file %s seq %d type b\nfile %s seq %[2]d type i\n", base, i+1, incr))
		f.requireNames(base, incr, "log.manifest")
		f.requireText("aofs/"+base, f.read("dump"))
		f.NoPreamble = kind == "rdb"
		if !f.copy().serve(5).Saved().Outdated {
			t.Error("a base of the other name would stay")
		}
	}
}

// requireNames checks the contents of the directory of the AOF.
func (f fixture) requireNames(want ...string) {
	f.t.Helper()
	if got, _ := fs.Glob(os.DirFS(f.join("aofs")), "*"); !slices.Equal(got, want) {
		f.t.Fatalf("got %q, want %q", got, want)
	}
}

func TestStartLeavesOneBaseAfterCrashInRewrite(t *testing.T) {
	for steps, more := 1, true; more; steps++ {
		f, _ := withBase(t)
		more = f.saveUntil(steps, "new")
		loaded := f.readAOF()
		f.serve(9)
		f.requireText("aofs/*.base.*", loaded)
	}
}

func TestAOFWithoutListedPartIsOutdated(t *testing.T) {
	for _, name := range []string{baseName, incrName} {
		f, _ := withBase(t)
		f.must(os.Remove(f.join(name)))
		files := f.serve(5)
		if !files.Saved().Outdated {
			t.Errorf("the AOF stays without %s", name)
		}
		f.must(files.Save(continued, export("new", 5)))
		f.requireNames("log.2.base.rdb", "log.2.incr.aof", "log.manifest")
	}
}

// R33
func TestRunningNodeNoticesLossOfAOF(t *testing.T) {
	for _, name := range []string{baseName, incrName, manifest, "aofs", "dump"} {
		for _, replaced := range []bool{false, true} {
			f, files := withBase(t)
			f.must(os.RemoveAll(f.join(name)))
			if replaced {
				f.write(name, "other")
			}
			_ = files.Check(nil) // a replaced file is a conflict
			if files.HasAOF() != (name == "dump") {
				t.Errorf("HasAOF is %v without %s (replaced: %v)", files.HasAOF(), name, replaced)
			}
		}
	}
}

func TestDeletedFileDoesNotResetSilently(t *testing.T) {
	// With appendonly yes, Redis does not load the snapshot.
	for name, want := range map[string]string{"dump": "<nil>", "aofs": "was deleted", manifest: "was deleted"} {
		f, _ := withBase(t)
		f.must(os.RemoveAll(f.join(name)))
		_, err := f.open(5)
		f.requireError(err, want)
	}
}

// Redis starts empty after each of these deletions, whatever it has saved since.
func TestAOFThatIsDeletedWhileRunningStaysDeleted(t *testing.T) {
	for _, names := range []string{"aofs", manifest, "aofs dump"} {
		f, files := withBase(t)
		f.must(files.Save(both, export("saved", 5)))
		for name := range strings.FieldsSeq(names) {
			f.must(os.RemoveAll(f.join(name)))
		}
		for lsn := range wal.LSN(2) {
			f.requireError(files.Save(continued, export("new", 6+lsn)), "send BGREWRITEAOF")
			f.must(files.Save(Plan{Snapshot: true}, export("new", 6+lsn)))
		}
		_, err := f.copy().open(7)
		f.requireError(err, manifest+" was deleted")
		if !files.Saved().AOFDeleted {
			t.Errorf("without %s, the deletion is not reported", names)
		}
		f.must(files.Save(Plan{AOF: true, Recreate: true}, export("new", 7)))
		f.must(files.Save(continued, export("new", 7)))
		f.serve(7)
	}
}

// R33
func TestDamagedAOFIsReplacedButRestoreIsNot(t *testing.T) {
	var file bytes.Buffer
	_, _ = rdb.Redis7.NewWriter(&file).End() // a buffer never fails
	base, incr := file.String(), committedGuard+setCommand
	flip := func(text string, at int) string { return text[:at] + string(text[at]^1) + text[at+1:] }
	for _, x := range []struct {
		name, text string
		damaged    bool
	}{
		{baseName, flip(base, len(base)-10), true},
		{baseName, strings.Repeat("\x00", len(base)), true},
		{baseName, base[:20], true},
		{baseName, base + "garbage", true},
		{incrName, flip(incr, len(committedGuard)), true},
		{incrName, incr + "\x00\x00\x00", true},
		{manifest, "\x00\x00", true},

		{baseName, "REDIS0011 half a backup", false},
		{baseName, "", false},
		{incrName, incr[:len(incr)-3], false},
		{incrName, openGuard + setCommand, false},
		{incrName, flip(incr, len(incr)-3), false},
		{incrName, incr + "\x00" + setCommand, false},
		{"dump", flip(base, len(base)-10), false},
	} {
		f := newFixture(t)
		f.AppendOnly = true
		files := f.serve(5)
		f.must(files.Save(continued, export(base, 5)))
		f.must(files.Append(commands(setCommand), 6))
		f.must(files.RecordAOF(wal.Position{LSN: 6}))
		f.write(x.name, x.text)
		if !x.damaged {
			f.start("it is damaged or was put back")
			continue
		}
		_, err := f.open(5)
		f.requireError(err, "lacks writes")
		files = f.serve(6)
		if !files.Saved().Outdated || files.Room().Bytes > 0 {
			t.Errorf("%s stays as %q", x.name, x.text)
		}
		f.must(files.Save(continued, export("new", 6)))
		f.requireText("aofs/*.[0-9].*", "new")
		f.requireText("repld.original/*/"+x.name, x.text)
	}
}

// R33
func TestStrayBaseIsRefused(t *testing.T) {
	for name, refused := range map[string]bool{
		"*.base.aof": true, "log.1.base.aof": true, "log.1.base.rdb": true, "log.9.base.rdb": true,
		"backup.base.rdb": true, "log.2.base.rdb.gz": false, "other.1.base.rdb": false,
	} {
		f, files := withBase(t)
		f.must(files.Save(continued, export(baseText, 5)))
		f.write("aofs/other.manifest", "of another instance")
		f.write("aofs/"+name, "a backup")
		if !refused {
			f.start("starts")
			continue
		}
		f.start("is not a part of the AOF")
		f.write("log.load", "")
		f.start("is not a part of the AOF")
		f.must(os.Remove(f.join("aofs/" + name)))
		f.start("loads " + manifest)
	}
}

// R33
func TestRestoreIntoEmptyBaseIsNoDamage(t *testing.T) {
	f, _ := withBase(t)
	f.write(baseName, "")
	f.write("log.load", "")
	f.serve(5)
	f.write(baseName, "a small backup")
	f.start("it is damaged or was put back")
}

// R33
func TestAppendOfStopMayUseReserve(t *testing.T) {
	f, files := withBase(t)
	files.minFree = 1 << 30
	files.freeBytes = func(string) (int64, error) { return 1 << 20, nil }
	restore := files.UseReserve()
	f.must(files.Append(commands("last"), 6))
	restore()
	if err := files.Save(continued, export("new", 6)); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a save takes the reserve too: %v", err)
	}
	f.requireText(incrName, committedGuard+"last")
}
