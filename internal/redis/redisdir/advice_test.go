//go:build integration

package redisdir

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// runAdvice runs the command that follows intro in a refusal.
func (f fixture) runAdvice(err error, intro string) {
	f.t.Helper()
	f.requireError(err, intro)
	_, rest, _ := strings.Cut(fmt.Sprint(err), intro)
	command, _, _ := strings.Cut(rest, "\n")
	f.must(exec.Command("sh", "-c", command).Run())
}

func TestRenamedInstanceKeepsItsWrites(t *testing.T) {
	const save = "REDIS0009\xfa\x09redis-ver\x057.0.0\xff\x00\x00\x00\x00\x00\x00\x00\x00"
	for variant := range 8 {
		f := newFixture(t)
		if isFurther := variant&1 != 0; isFurther {
			f.sibling("first").claim().serve(0)
		}
		f.AppendOnly = variant&2 != 0
		f = f.claim()
		files := f.serve(5)
		f.must(files.Save(both, export(save, 5)))
		f.must(os.WriteFile(f.Data()+"/newer", nil, 0o600))
		f.must(os.Rename(f.join("dump"), f.join("renamed")))
		if stopSaves := variant&4 != 0; stopSaves {
			f.must(files.Save(both, export("newer", 6)))
		}
		d, err := f.sibling("renamed").Claim()
		if err == nil {
			_, err = d.Pending()
		}
		f.runAdvice(err, "stop it, and run: ")
		f = f.sibling("renamed").claim()
		f.must(f.serve(6).Save(both, export("last", 6)))
		f.must(os.Remove(f.Data() + "/newer"))
	}
}

func TestVolumeOfReleaseWithoutSerialIsNoticed(t *testing.T) {
	const marker = "repld/groups/default/state/marker.manifest.00000"
	for _, starts := range []int{0, 2} {
		f := newFixture(t, marker+"1", marker+"2") // as after a crash
		for range starts {
			f.serve(5)
		}
		for !f.readLayers(new(survey), inodes{}).olderMarker { // a coarse clock
			f.must(os.Remove(f.join(marker + "1")))
			f.write(marker+"1", "")
		}
		_, err := f.open(5)
		f.runAdvice(err, "that flag, or run: ")
		f.serve(5)
		f.serve(5)
	}
}

func TestMirrorKeepsWritesSinceItsSave(t *testing.T) {
	f := newFixture(t)
	files := f.serve(5)
	f.must(files.Save(both, export("saved", 5)))
	mirror := f.copy()
	f.must(files.Stamp())
	mirror.unpack(f, "dump", "repld/*")
	_, err := mirror.open(9)
	if strings.Contains(fmt.Sprint(err), "touch") {
		t.Errorf("the advice loses writes: %v", err)
	}
	mirror.runAdvice(err, "that flag, or run: ")
	mirror.serve(9)
}

func TestAdviceLoadsRestoredBaseAlone(t *testing.T) {
	for _, name := range []string{baseName, "aofs/*.base.aof"} {
		for _, requested := range []bool{false, true} {
			f, files := withBase(t)
			f.must(files.Append(commands("a mistake"), 6))
			f.must(os.Link(f.join(incrName), f.join("linked")))
			f.write(name, "a backup")
			if requested {
				f.write("log.load", "")
			}
			_, err := f.open(6)
			lines := strings.Split(fmt.Sprint(err), "\n")
			f.runAdvice(errors.New(lines[len(lines)-1]), ", run: ")
			f.start("loads " + manifest)
			if aof := f.readAOF(); aof != "a backup" {
				t.Errorf("the load of %s has %q", name, aof)
			}
			f.requireText("linked", committedGuard+"a mistake")
		}
	}
}

// strayRestore is a restore beside the node's AOF, whose parts have the number 2.
type strayRestore struct {
	files map[string]string
	intro string // of the line that describes it
	want  string
}

const (
	wholeIntro = "If you have restored a whole directory"
	strayIntro = "Only if you have restored"
)

var strayRestores = map[string]strayRestore{
	"a base by the other name": {
		map[string]string{"*.base.aof": "backup", "log.2.incr.aof": ""}, strayIntro, "backup"},
	"a base by a lower number": {map[string]string{"log.1.base.rdb": "backup"}, strayIntro, "backup"},
	"both parts without their manifest": {
		map[string]string{"log.1.base.rdb": "backup", "log.1.incr.aof": "+writes"},
		strayIntro, "backup+writes"},
	"a backup with an obsolete base": {
		map[string]string{"log.1.base.rdb": "obsolete", "log.2.incr.aof": "+writes"},
		wholeIntro, "own+writes"},
	"a backup whose numbers have restarted": {map[string]string{
		"log.7.base.rdb": "obsolete", "log.7.incr.aof": "+obsolete",
		"log.1.base.rdb": "backup", "log.1.incr.aof": "+writes", "log.manifest": baseLine + incrLine,
	}, wholeIntro, "backup+writes"},
}

// R33: no start beside a restore ends with older data, and each line of the refusal does as it
// says.
func TestEveryRemedyForStrayBase(t *testing.T) {
	for name, restore := range strayRestores {
		for variant := range 4 {
			t.Run(fmt.Sprint(name, variant), func(t *testing.T) {
				f, files := withBase(t)
				f.must(files.Save(continued, export("own", 5)))
				f.must(files.Append(commands("a mistake"), 6))
				for name, text := range restore.files {
					f.write("aofs/"+name, text)
				}
				if requested := variant&1 != 0; requested {
					f.write("log.load", "")
				}
				if hasData := variant&2 != 0; hasData {
					f.copy().keepDataAsAdvised()
				} else {
					f.must(os.RemoveAll(f.Data()))
				}
				f.loadAsAdvised(restore.intro)
				if aof := f.readAOF(); aof != restore.want {
					t.Errorf("the load has %q, want %q", aof, restore.want)
				}
			})
		}
	}
}

func (f fixture) adviceLine(intro string) string {
	f.t.Helper()
	_, err := f.Pending()
	f.requireError(err, intro)
	_, rest, _ := strings.Cut(err.Error(), intro)
	line, _, _ := strings.Cut(rest, "\n")
	return line
}

func (f fixture) keepDataAsAdvised() {
	f.t.Helper()
	steps := f.adviceLine("and restore nothing, ")
	for _, word := range strings.Fields(strings.ReplaceAll(steps, ",", "")) {
		if word == "out" {
			break
		}
		f.must(os.RemoveAll(f.join(strings.TrimPrefix(word, f.Path)))) // other words name no file
	}
	f.start("starts")
}

func (f fixture) loadAsAdvised(intro string) {
	f.t.Helper()
	line := errors.New(f.adviceLine(intro))
	f.requireError(line, "gives up any newer data")
	f.runAdvice(line, ", run: ")
	f.start("loads " + manifest)
}

func TestSecondRemedyKeepsWhatTheFirstHasMoved(t *testing.T) {
	f, _ := withBase(t)
	for _, backup := range []string{"first", "second"} {
		f.write("aofs/backup.base.rdb", backup)
		f.loadAsAdvised(strayIntro)
	}
	f.requireText("repld.replaced-aof-1/*.rdb", baseText)
	f.requireText("repld.replaced-aof-2/*.rdb", "first")
}

// R33: the advice loads the AOF, which is newer than the snapshot, whatever else is missing.
func TestAdviceLoadsNewerAOF(t *testing.T) {
	for variant := range 8 {
		f, files := withBase(t)
		f.must(files.Append(commands(setCommand), 6))
		f.write(incrName, setCommand) // a backup or a Redis
		f.AppendOnly = variant&1 != 0 // otherwise CONFIG SET had turned it on
		if variant&2 != 0 {
			f.must(os.RemoveAll(f.Data()))
		}
		if variant&4 != 0 {
			f.must(os.Rename(f.join(manifest), f.join("elsewhere")))
			_, err := f.Pending()
			if f.requireError(err, "put "+f.join(manifest)+" back"); strings.Contains(err.Error(), "run: ") {
				t.Errorf("the advice loads the snapshot: %v", err)
			}
			f.must(os.Rename(f.join("elsewhere"), f.join(manifest)))
		}
		f.followAdvice(6, "gives up any newer data in the node and in dump,", manifest)
	}
}

func TestAdviceLoadsSnapshotOnceUnwantedPartsAreGone(t *testing.T) {
	f, _ := withBase(t)
	f.must(errors.Join(os.RemoveAll(f.Data()), os.Remove(f.join(manifest))))
	f.start("Only if its writes are not wanted, move it away")
	f.must(os.RemoveAll(f.join("aofs")))
	f.followAdvice(5, "is missing or empty", "dump")
}

func TestStartWithoutDeletedFileAsksWhetherToKeepOrErase(t *testing.T) {
	for _, deleted := range []string{"dump", "aofs"} {
		f := newFixture(t)
		f.AppendOnly = deleted == "aofs"
		f.must(f.serve(5).Save(both, export("saved", 5)))
		f.must(os.RemoveAll(f.join(deleted)))
		erased := f.copy()
		_, err := erased.open(5)
		erased.runAdvice(err, "To erase them, run: ")
		if kept, err := erased.HasData(); kept || err != nil {
			t.Errorf("without %s, the data remains: %v", deleted, err)
		}
		erased.serve(0)

		if _, err = f.open(5); f.AppendOnly {
			f.requireError(err, "or move dump and repld/redis-files out of")
			f.must(errors.Join(os.Remove(f.join("dump")), os.Remove(f.recordPath())))
		} else {
			f.runAdvice(err, "put the file back, or run: ")
		}
		f.must(f.serve(5).Save(both, export("saved", 5)))
	}
}

func TestDeletionIsNoticedHoweverTheNodeStops(t *testing.T) {
	for _, killedInSave := range []bool{false, true} {
		f := newFixture(t)
		f.AppendOnly = false
		files := f.serve(5)
		f.must(files.Save(both, export("saved", 5)))
		f.must(os.Remove(f.join("dump")))
		if killedInSave {
			f.write(tempName("dump"), "unfinished")
		} else {
			f.must(errors.Join(files.Check(nil), files.Stamp()))
		}
		_, err := f.open(5)
		f.requireError(err, "was deleted")
		if strings.Contains(err.Error(), "put the file back") != killedInSave {
			t.Errorf("the advice is %v", err)
		}
		f.must(files.Save(both, export("saved", 5)))
		f.serve(5)
	}
}

func TestEmptyNodeStartsWithoutDeletedFile(t *testing.T) {
	for _, deleted := range []string{"dump", "aofs"} {
		f := newFixture(t)
		f.AppendOnly = deleted == "aofs"
		f.must(f.serve(5).Save(both, export("saved", 5)))
		f.must(os.RemoveAll(f.join(deleted)))
		f.start("starts")
		n := Node{End: 6, NoKeys: true, Logger: slog.New(slog.DiscardHandler)}
		_, err := f.Open(n)
		f.requireError(err, "was deleted") // its functions would return
		n.NoFunctions = true
		_, err = f.Open(n)
		f.must(err)
		f.serve(7) // it was killed after a write
	}
}
