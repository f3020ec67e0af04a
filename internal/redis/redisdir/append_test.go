package redisdir

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

const (
	baseName = "aofs/log.1.base.aof"
	baseLine = "file log.1.base.aof seq 1 type b\n"
	incrName = "aofs/log.1.incr.aof"
)

var (
	baseText  = "REDIS0010" + strings.Repeat("b", 100)
	continued = Plan{Snapshot: true, AOF: true, Continued: true}
)

func commands(text string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}
}

// withBase returns a node that has saved at LSN 5.
func withBase(t *testing.T) (fixture, *Files) {
	f := newFixture(t)
	f.AppendOnly = true
	files := f.serve(5)
	f.must(files.Save(continued, export(baseText, 5)))
	return f, files
}

// appendUntil stops an append after so many steps, and reports whether it has more.
func (f fixture) appendUntil(files *Files, steps int, text string) (crashed bool) {
	files.afterStep = func() {
		if steps--; steps == 0 {
			panic("crash")
		}
	}
	defer func() { crashed = steps == 0 && recover() != nil }()
	f.must(files.Append(commands(text), 6))
	return false
}

func TestAppendMayStopAfterEveryStep(t *testing.T) {
	const committedAt = 4
	for steps, more := 1, true; more; steps++ {
		f, files := withBase(t)
		more = f.appendUntil(files, steps, "new")
		want := baseText + baseEnd
		if steps >= committedAt {
			want += committedGuard + "new"
		}
		if loaded, _, _ := strings.Cut(f.readAOF(), guardHead+"5"); loaded != want {
			t.Fatalf("after %d steps, Redis would load %q", steps, loaded)
		}
		for _, f := range []fixture{f.copy(), f, f} {
			if room := f.serve(7).Room(); room.Bytes != 0 && steps > 1 && more {
				t.Errorf("after %d steps, appends continue a file of an unknown state", steps)
			}
			f.requireText(baseName, want)
		}
	}
}

func TestOnlyOwnTailIsCutOff(t *testing.T) {
	const text = "SET a 1"
	tails := map[string]bool{
		"\x00\x00\x00": true, openGuard + "SE\x00\x00\x00 1": true, guardHead + "\x00": true,
		baseEnd:                                  false,
		committedGuard + "SET a 2":               false,
		openGuard + text + "and more":            false,
		strings.Repeat("\x00", len(openGuard)+1): false,
	}
	for _, length := range []int{1, len(guardHead), len(guardHead) + 1, len(openGuard) + 1} {
		tails[(openGuard + text)[:length]] = true
	}
	for tail, own := range tails {
		f, files := withBase(t)
		f.appendUntil(files, 1, text)
		f.write(baseName, baseText+baseEnd+tail)
		if own {
			f.serve(7)
			f.requireText(baseName, baseText+baseEnd)
			continue
		}
		f.requireError(files.Check(nil), "not the file")
		f.followAdvice(7, "has changed", manifest)
		f.requireText(baseName, baseText+baseEnd+tail)
	}
}

func TestOpenGuardExcusesNoOtherChange(t *testing.T) {
	f, _ := withBase(t)
	f.write(baseName, baseText+baseEnd+openGuard) // no append has begun
	f.start("has changed")

	f, files := withBase(t)
	f.appendUntil(files, 1, "new")
	f.write(baseName, strings.ToUpper(baseText)+baseEnd+openGuard)
	f.start("has changed")
}

func TestAppendsContinueAfterStopUntilFileHasDoubled(t *testing.T) {
	f, files := withBase(t)
	f.must(files.Stamp())
	files = f.serve(5)
	if files.Saved().Outdated || files.Room().Version != 10 {
		t.Fatalf("%+v, %+v", files.Saved(), files.Room())
	}
	f.must(files.Append(commands(""), 6))
	f.must(files.Append(commands("one"), 7))
	f.must(files.Save(Plan{Snapshot: true}, export("later", 7)))
	rest := strings.Repeat("t", int(files.Room().Bytes))
	f.must(files.Append(commands(rest), 8))
	want := baseText + baseEnd + committedGuard + "one" + committedGuard + rest
	if err := files.Append(commands("x"), 9); !errors.Is(err, ErrRewrite) ||
		len(want) != 2*len(baseText+baseEnd) {
		t.Errorf("at %d bytes: %v", len(want), err)
	}
	f.requireText(baseName, want)
	if files = f.serve(8); !files.Saved().Outdated || files.Room().Bytes != 0 {
		t.Errorf("the snapshot counts as current: %+v", files.Saved())
	}
}

func TestAppendsLeaveSpaceForNextSave(t *testing.T) {
	for size := int64(450); size < 1000; size += 50 {
		f, files := withBase(t)
		files.minFree = 1000
		files.freeBytes = func(string) (int64, error) {
			return 1000 + size - int64(len(f.read("*dump*")+f.read("aofs/*.aof*"))), nil
		}
		added := strings.Repeat("n", int(files.Room().Bytes))
		if added == "" && size < 700 {
			continue
		}
		f.must(files.Append(commands(added), 6))
		f.must(files.Save(continued, export(baseText+added, 6)))
	}
}

func TestAppendLeavesOtherFilesAlone(t *testing.T) {
	for name, prepare := range map[string]func(fixture, *Files){
		"a linked backup": func(f fixture, _ *Files) {
			f.must(os.Link(f.join(baseName), f.join("backup")))
		},
		"a file that was put back": func(f fixture, _ *Files) { f.write(baseName, baseText+"older") },
		"a base of another node": func(f fixture, files *Files) {
			f.must(files.Save(both, export(baseText, 5)))
		},
		"a part that is not the last": func(f fixture, _ *Files) {
			f.write(manifest, baseLine+incrLine+"\n")
		},
		"a missing manifest": func(f fixture, _ *Files) { f.must(os.Remove(f.join(manifest))) },
	} {
		f, files := withBase(t)
		prepare(f, files)
		before := f.read(baseName)
		if files.Append(commands("new"), 6) == nil || f.read(baseName) != before {
			t.Errorf("%s has changed", name)
		}
	}
}

func TestFailedAppendLeavesOldContent(t *testing.T) {
	passes := 0
	for want, prepare := range map[string]func(*Files) func(io.Writer) error{
		"free up space": func(files *Files) func(io.Writer) error {
			files.afterStep = func() { // another program fills the disk
				files.freeBytes = func(string) (int64, error) { return 2, nil }
			}
			return commands("new")
		},
		"differ from those": func(*Files) func(io.Writer) error {
			return func(w io.Writer) error {
				passes++
				return commands(string(rune('0' + passes)))(w)
			}
		},
	} {
		f, files := withBase(t)
		f.requireError(files.Append(prepare(files), 6), want)
		f.requireText(baseName, baseText+baseEnd)
		f.must(files.Check(nil))
		f.serve(7)
	}
}

const incrLine = "file log.1.incr.aof seq 1 type i"

func TestAppendsWaitForRewriteAfterIdleRedis(t *testing.T) {
	for _, end := range []string{"\n", " startoffset 0 endoffset 0\n"} {
		f, _ := withBase(t)
		f.write(manifest, baseLine+incrLine+end)
		files := f.serve(6)
		if files.Room().Bytes != 0 {
			t.Error("appends continue a part that is not the last")
		}
		f.serve(6)
		f.must(files.Save(continued, export(baseText, 6)))
		f.must(files.Append(commands("new"), 7))
		if aof := f.readAOF(); aof != baseText+baseEnd+committedGuard+"new" {
			t.Errorf("Redis would load %q", aof)
		}
	}
}

func TestAddedPartExcusesNoOtherChange(t *testing.T) {
	for _, change := range []func(fixture){
		func(f fixture) { f.write(incrName, "a write") },
		func(f fixture) { f.must(os.Remove(f.join(incrName))) },
		func(f fixture) { f.write(baseName, "another base") },
		func(f fixture) { f.write(manifest, incrLine+"\n") },
		func(f fixture) { f.write(manifest, "file log.2.base.aof seq 2 type b\n"+incrLine+"\n") },
	} {
		f, files := withBase(t)
		f.write(manifest, baseLine+incrLine+"\n")
		change(f)
		f.requireError(files.Check(nil), "not the file")
		f.start("has changed")
	}
}

func TestRedis8MayStopAfterItsPartWasAccepted(t *testing.T) {
	f, _ := withBase(t)
	for _, end := range []string{" startoffset 0\n", " startoffset 0 endoffset 0\n"} {
		f.write(manifest, baseLine+incrLine+end)
		if saved := f.serve(5).Saved(); saved.LSN != 5 {
			t.Errorf("with %q: %+v", end, saved)
		}
	}
}
