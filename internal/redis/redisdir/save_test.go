package redisdir

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/rdb"
	"repld/wal"
)

// open starts a node whose log ends at end.
func (f fixture) open(end wal.LSN) (*Files, error) {
	if err := f.Prepare(loader(func(string) {})); err != nil {
		return nil, err
	}
	f.write(filepath.Join(filepath.Base(f.Data()), "identity"), "")
	return f.Open(Node{End: end, Logger: slog.New(slog.DiscardHandler)})
}

func (f fixture) serve(end wal.LSN) *Files {
	f.t.Helper()
	files, err := f.open(end)
	f.must(err)
	return files
}

func (f fixture) requireError(err error, want string) {
	f.t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		f.t.Fatalf("got %v, want %q", err, want)
	}
}

// followAdvice requires that a start is refused, and that the step in its message loads a file.
func (f fixture) followAdvice(end wal.LSN, refusal, loaded string) {
	f.t.Helper()
	_, err := f.open(end)
	f.requireError(err, refusal)
	_, request, _ := strings.Cut(err.Error(), "run: touch ")
	f.must(os.WriteFile(request, nil, 0o600))
	f.start("loads " + loaded)
	f.start("starts")
	f.serve(1)
}

// read returns the contents of the files that match a pattern.
func (f fixture) read(pattern string) (all string) {
	paths, _ := filepath.Glob(f.join(pattern))
	for _, path := range paths {
		text, err := os.ReadFile(path)
		f.must(err)
		all += string(text)
	}
	return all
}

func (f fixture) requireText(pattern, want string) {
	f.t.Helper()
	if got := f.read(pattern); got != want {
		f.t.Fatalf("%s has %q, want %q", pattern, got, want)
	}
}

// readAOF returns what Redis would replay.
func (f fixture) readAOF() (all string) {
	for line := range strings.Lines(f.read(manifest)) {
		text, err := os.ReadFile(f.join("aofs/" + strings.Fields(line)[1]))
		f.must(err)
		all += string(text)
	}
	return all
}

func (f fixture) copy() fixture {
	from := os.DirFS(f.Path)
	f.Path = f.t.TempDir()
	f.must(os.CopyFS(f.Path, from))
	return f
}

var both = Plan{Snapshot: true, AOF: true}

func export(text string, lsn wal.LSN) func(io.Writer) (wal.LSN, error) {
	return func(w io.Writer) (wal.LSN, error) {
		_, err := io.WriteString(w, text)
		return lsn, err
	}
}

// saveUntil stops a save after so many steps, and reports whether it has more.
func (f fixture) saveUntil(steps int, text string) (crashed bool) {
	files := f.serve(9)
	files.afterStep = func() {
		if steps--; steps == 0 {
			panic("crash")
		}
	}
	defer func() { crashed = steps == 0 && recover() != nil }()
	f.must(files.Save(both, export(text, 9)))
	return false
}

func TestSaveMayStopAfterEveryStep(t *testing.T) {
	for steps, more := 1, true; more; steps++ {
		f := newFixture(t, "dump", "aofs/log.1.base.rdb", "aofs/log.1.incr.aof")
		f.AppendOnly = true
		f.write(manifest, "file log.1.base.rdb seq 1 type b\nfile log.1.incr.aof seq 1 type i\n")
		more = f.saveUntil(steps, "new")
		if aof := f.readAOF(); aof != "oldold" && aof != "new" {
			t.Fatalf("after %d steps, Redis would load %q", steps, aof)
		}
		f.copy().serve(10)
		f.must(f.serve(10).Save(both, export("last", 10)))
		f.requireText("dump", "last")
		f.requireText("aofs/*.[0-9].*", "last")
		f.requireText("repld.original/*/dump", "old")
		f.requireText("repld.original/*/aofs/*.[0-9].*", "oldold")
		if aof := f.readAOF(); aof != "last" {
			t.Fatalf("after %d steps and a save, Redis would load %q", steps, aof)
		}
	}
}

func TestAOFOfRedis6KeepsItsForm(t *testing.T) {
	f := newFixture(t, "log")
	f.AppendOnly = true
	f.must(f.serve(5).Save(both, export("new", 5)))
	f.requireText("log", "new")
	f.requireText(manifest, "")
}

func TestSnapshotThatWasPutBackIsLoadedOnRequest(t *testing.T) {
	for name, putBack := range map[string]func(fixture){
		"older": func(f fixture) { f.write("dump", "older") },
		"equal": func(f fixture) { f.write("dump", "saved") },
		"equal with its time": func(f fixture) {
			was, err := f.stat("dump")
			for now := was; err == nil && now == was; now, err = f.stat("dump") { // a coarse clock
				f.write("dump", "saved")
				f.must(os.Chtimes(f.join("dump"), time.Time{}, time.Unix(0, was.Modified)))
			}
		},
		"equal with its time and another mode, after a stop": func(f fixture) {
			was, err := f.stat("dump")
			f.must(errors.Join(err, f.serve(5).Stamp()))
			f.must(os.Chtimes(f.join("dump"), time.Time{}, time.Unix(0, was.Modified)))
			f.must(os.Chmod(f.join("dump"), 0o600))
		},
		"after an absence": func(f fixture) {
			f.must(os.Rename(f.join("dump"), f.join("backup")))
			f.serve(5)
			f.must(os.Rename(f.join("backup"), f.join("dump")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.AppendOnly = true
			f.must(f.serve(5).Save(both, export("saved", 5)))
			f.write("repld/newer", "writes")
			putBack(f)
			f.followAdvice(6, "put back", "dump")
			f.requireText("repld.replaced-*/newer", "writes")
			if !f.serve(1).Saved().Outdated {
				t.Error("the AOF keeps the replaced data")
			}
		})
	}
}

func TestHarmlessChangesCauseNoRefusal(t *testing.T) {
	f := newFixture(t)
	f.must(f.serve(5).Save(both, export("saved", 5)))
	f.write("dump", "saved")
	f.serve(5) // the data equals the file
	f.must(os.Chmod(f.join("dump"), 0o640))
	f.serve(6)
	f.must(os.Link(f.join("dump"), f.join("backup")))
	f.must(f.serve(7).Stamp())
	f.must(os.Chmod(f.join("dump"), 0o640))
	f.serve(8)
	f.copy().serve(8)
}

func TestReturnedRedisIsLoadedFromItsAOF(t *testing.T) {
	f := newFixture(t)
	f.AppendOnly = true
	f.must(f.serve(5).Save(both, export("saved", 5)))
	f.write("dump", "by Redis")
	f.write(incrName, setCommand)
	f.followAdvice(5, "has changed", manifest)
}

func TestDataThatLacksItsSaveIsRefused(t *testing.T) {
	f := newFixture(t)
	f.must(f.serve(5).Save(both, export("saved", 5)))
	f.copy().followAdvice(4, "copy of a running node", "dump")
	f.requireError(f.Explain(errors.New("damaged")), "touch "+f.join("dump.load"))
	f.must(os.RemoveAll(f.Data()))
	f.followAdvice(0, "missing or empty", "dump")
}

func TestRestoreEndsPositionOfLastSave(t *testing.T) {
	for _, end := range []wal.LSN{4, 5} {
		f := newFixture(t)
		f.must(f.serve(5).Save(both, export("saved", 5)))
		n := Node{End: end, RestoreEpoch: 3, Logger: slog.New(slog.DiscardHandler)}
		for range 2 {
			files, err := f.Open(n)
			if f.must(err); files.Saved().LSN == end {
				t.Error("the restored data counts as saved")
			}
			f.must(files.check(nil))
		}
		f.must(f.serve(end).Save(both, export("restored", end)))
		n.End--
		_, err := f.Open(n)
		f.requireError(err, "copy of a running node")
	}
}

func TestRestoreOnStoppedNodeOutdatesTheSaveWithoutAnEpoch(t *testing.T) {
	f := newFixture(t)
	f.must(f.serve(5).Save(both, export("saved", 5)))
	f.must(os.WriteFile(f.restorePath(), nil, 0o600))
	files := f.serve(5)
	if files.Saved().LSN == 5 {
		t.Error("the restored data counts as saved")
	}
	f.must(files.Save(both, export("restored", 5)))
	if f.serve(5).Saved().LSN != 5 {
		t.Error("the next save is outdated too")
	}
}

func TestDoubtfulRequestIsRefused(t *testing.T) {
	f := newFixture(t, "dump")
	files := f.serve(5)
	f.write("dump.load", "")
	f.requireError(files.Check(nil), "asks for a load")
	f.Replicated = true
	f.start("Restore a backup")
	f.Replicated = false
	f.must(os.Chtimes(f.join("dump.load"), time.Time{}, time.Now().Add(-2*time.Hour)))
	f.start("older than an hour")
	f.write("dump.load", "")
	f.write("log.load", "")
	f.start("remove one")
	f.must(os.Remove(f.join("log.load")))
	f.must(os.Rename(f.join("dump"), f.join("elsewhere")))
	f.start("dump is missing")
	f.must(os.Rename(f.join("elsewhere"), f.join("dump")))
	f.start("loads dump")
}

func TestSaveKeepsForeignFile(t *testing.T) {
	f := newFixture(t, "dump")
	files := f.serve(5)
	err := files.Save(both, func(io.Writer) (wal.LSN, error) {
		f.write("dump", "foreign")
		return 5, nil
	})
	f.requireError(err, "move dump and repld/redis-files out of")
	f.requireError(files.Check(nil), "move dump and repld/redis-files out of")
	f.requireText("dump", "foreign")
	f.must(errors.Join(os.Remove(f.join("dump")), os.Remove(f.recordPath())))
	f.must(files.Save(both, export("saved", 5)))
	f.serve(5)
}

func TestExportIntoDirectoryIsAdopted(t *testing.T) {
	const text = "an exported file"
	var sent rdb.Fingerprint
	fmt.Fprint(&sent, text[:13])
	fmt.Fprint(&sent, text[13:])
	f := newFixture(t)
	files := f.serve(5)
	f.write("dump", text+strings.Repeat("0", eofMarkBytes))
	f.requireError(files.Check([]Export{{sent, time.Now().Add(-time.Minute)}}), "not the file")
	f.must(files.Check([]Export{{sent, time.Now()}}))
	f.serve(6)
}

func TestSaveLeavesSpaceForWrites(t *testing.T) {
	f := newFixture(t, "dump")
	files := f.serve(5)
	files.minFree = 100
	files.freeBytes = func(string) (int64, error) { return 104, nil }
	f.requireError(files.Save(both, export("large", 5)), "free up space")
	f.requireText("*dump*", "old")
	f.must(files.Save(both, export("fits", 5)))
}

func TestMissingOrOlderAOFIsOutdated(t *testing.T) {
	f := newFixture(t)
	f.AppendOnly = true
	for _, appendOnly := range []bool{true, false, true} {
		files := f.serve(5)
		if files.Saved().Outdated != appendOnly {
			t.Fatalf("%+v", files.Saved())
		}
		f.must(files.SetAppendOnly(appendOnly))
		f.must(files.Save(both, export(fmt.Sprint(appendOnly), 5)))
	}
}

func TestOtherFilesBesideAOF(t *testing.T) {
	f := newFixture(t)
	f.AppendOnly = true
	f.must(f.serve(5).Save(both, export("saved", 5)))
	f.write("aofs/log.1.base.rdb.gz", "of a backup job")
	f.must(f.serve(6).Save(both, export("saved", 6)))
	f.write("log", "put back")
	f.start("aofs/log.* away. To load log at")
	f.write("log.load", "")
	f.start("keep only one")
	f.must(os.RemoveAll(f.join("aofs")))
	f.start("loads log")
}

func TestFailuresKeepTheData(t *testing.T) {
	f := newFixture(t, "dump")
	f.serve(5)
	f.requireError(f.Explain(errors.New("flush: no space left on device")), "Free up disk space")
	f.write("dump.load", "")
	err := f.Prepare(loader(func(source string) { f.must(os.Remove(source)) }))
	f.requireError(err, "remove "+f.join("dump.load"))
	f.must(errors.Join(os.Remove(f.join("dump.load")), os.Remove(f.recordPath())))
	f.serve(5)
}
