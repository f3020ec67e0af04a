package redisdir

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"repld/internal/base/datadir"
)

// unpack writes the matching files of a backup over those of f, and removes none.
func (f fixture) unpack(backup fixture, patterns ...string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(backup.Path), pattern)
		for _, name := range names {
			f.write(name, backup.read(name))
		}
	}
}

// R36: whichever files of a backup are put back, the node does not serve beside its snapshot.
func TestEveryMixOfOlderAndNewerFiles(t *testing.T) {
	parts := []string{"dump", "repld/redis-files", "repld/redis-inodes", "repld/redis-serial.*"}
	origin := newFixture(t)
	origin.must(origin.serve(5).Save(both, export("older", 5)))
	backup := origin.copy()
	origin.must(origin.serve(9).Save(both, export("newer", 9)))
	for mix := 1; mix < 1<<len(parts); mix++ {
		if mix == 0b0100 { // older inodes alone are like those of a copy
			continue
		}
		f := origin.copy()
		running := f.serve(9)
		for i, part := range parts {
			if mix&(1<<i) != 0 {
				f.unpack(backup, part)
			}
		}
		if running.Save(both, export("later", 9)) == nil {
			t.Errorf("mix %04b: a save has replaced the snapshot", mix)
		}
		_, err := f.open(9)
		if err == nil {
			t.Errorf("mix %04b starts", mix)
		}
		if strings.Contains(fmt.Sprint(err), "run: touch") {
			f.followAdvice(9, "To load dump", "dump")
		}
	}
	origin.unpack(backup, parts...)
	origin.copy().followAdvice(9, "restored over it. To load", "dump")
	backup.serve(5)
}

func TestVolumeWithoutCurrentSaveIsRestoredAgain(t *testing.T) {
	for name, later := range map[string]func(fixture, *Files){
		"stop":    func(f fixture, files *Files) { f.must(files.Stamp()) },
		"restart": func(f fixture, _ *Files) { f.serve(9) },
		"save":    func(f fixture, files *Files) { f.must(files.Save(both, export("newer", 9))) },
	} {
		f := newFixture(t)
		files := f.serve(5)
		backup := f.copy()
		later(f, files)
		f.unpack(backup, "repld/*")
		if _, err := f.open(9); !strings.HasSuffix(fmt.Sprint(err), restoreAgain) {
			t.Errorf("after a %s: %v", name, err)
		}
		backup.serve(5)
	}
}

// The copies are from four starts of a node, the first two with release 0.6.0.
func TestEveryCopyOverEveryOther(t *testing.T) {
	serials := []uint64{0, 0, 1, 2}
	for i, below := range serials {
		for j, top := range serials {
			l := layers{serials: int(min(top, 1)), markers: 1, top: top, newest: max(below, top)}
			if i != j {
				l.serials += int(min(below, 1))
				l.markers++
				l.olderMarker = j < i && below == 0 // a serial must do without times
			}
			for problem, found := range map[string]bool{
				"a restore is ignored":         j < i && !l.isMixed(),
				"a plain copy is refused":      j == i && l.isMixed(),
				"a mirror has no remedy":       j > i && !l.mayBeMirror(),
				"a restore passes as a mirror": j < i && top > 0 && l.mayBeMirror(),
				"a restore cannot be loaded":   j < i && l.isNewestOnTop(),
			} {
				if found {
					t.Errorf("%s: %+v", problem, l)
				}
			}
		}
	}
}

func TestCrashBeforeSerialIsRenamed(t *testing.T) {
	f := newFixture(t, "dump")
	files := f.serve(5)
	before := f.serials()[0]
	f.must(files.Save(both, export("saved", 5)))
	f.must(os.Rename(f.join("repld/"+f.serials()[0]), f.join("repld/"+before)))
	f.serve(6)
}

func TestRestoreOnStoppedNodeEndsTheMix(t *testing.T) {
	f := newFixture(t)
	f.must(f.serve(5).Save(both, export("older", 5)))
	backup := f.copy()
	f.must(f.serve(9).Save(both, export("newer", 9)))
	f.unpack(backup, "dump", "repld/*")
	f.start("mixes older and newer files")
	for _, name := range f.globData("redis-*") {
		if e, _ := datadir.Lookup(name, datadir.OfNode); e.Restore != datadir.Kept {
			f.must(os.Remove(f.join("repld/" + name)))
		}
	}
	f.must(os.WriteFile(f.restorePath(), nil, 0o600))
	f.must(f.serve(9).Save(both, export("restored", 9)))
	f.serve(9)
}
