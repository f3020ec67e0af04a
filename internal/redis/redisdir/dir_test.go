package redisdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/base/envelope"
)

const manifest = "aofs/log.manifest"

type fixture struct {
	Dir
	t *testing.T
}

func newFixture(t *testing.T, files ...string) fixture {
	f := fixture{Dir{Path: t.TempDir(), DumpName: "dump", AOFName: "log", AOFDirName: "aofs"}, t}
	for _, name := range files {
		f.write(name, "old")
	}
	return f
}

func (f fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// write also gives the file a time that differs from the earlier ones.
func (f fixture) write(name, text string) {
	f.must(os.MkdirAll(filepath.Dir(f.join(name)), 0o700))
	f.must(os.WriteFile(f.join(name), []byte(text), 0o600))
	f.must(os.Chtimes(f.join(name), time.Time{}, time.Now()))
}

// loader calls itself with the source. Each file has one key for each byte.
type loader func(source string)

func (l loader) Load(source, data, _ string) (int64, error) {
	l(source)
	text, err := os.ReadFile(source)
	return int64(len(text)), errors.Join(err, os.Mkdir(data, 0o700))
}

func (loader) IsEmpty(path, _ string) bool {
	text, err := os.ReadFile(path)
	return err == nil && len(text) == 0
}

// start requires an outcome that contains want: "starts", "loads NAME", or an error.
func (f fixture) start(want string) {
	f.t.Helper()
	got := "starts"
	err := f.Prepare(loader(func(source string) {
		got = "loads " + strings.TrimPrefix(source, f.Path+"/")
	}))
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		f.t.Fatalf("got %q, want %q", got, want)
	}
}

func TestImportsWhatRedisWouldLoad(t *testing.T) {
	for _, x := range []struct {
		appendOnly  bool
		files, want string
	}{
		{false, "", "starts"},
		{false, manifest + " dump", "loads dump"},
		{false, "dump " + manifest, "--appendonly yes"},
		{true, "dump log " + manifest, "loads " + manifest},
		{true, "dump log", "loads log"},
		{false, manifest, "--appendonly yes"},
		{true, "dump", "--appendonly no"},
		{true, "dump aofs/part", "an AOF without"},
		{false, "dump repld/identity", "nothing shows that"},
	} {
		f := newFixture(t, strings.Fields(x.files)...)
		f.AppendOnly = x.appendOnly
		f.start(x.want)
		if strings.HasPrefix(x.want, "--appendonly") {
			f.AppendOnly = !f.AppendOnly
			f.start("loads")
			f.AppendOnly = !f.AppendOnly
			if strings.Contains(x.files, " ") {
				f.start("but " + manifest + " was imported")
				f.must(errors.Join(os.Remove(f.join("dump")), os.RemoveAll(f.join("aofs"))))
				_, err := f.open(5)
				f.requireError(err, "was deleted")
				f.must(os.Remove(f.recordPath()))
			}
			f.start("starts")
		}
	}
}

func TestChangeAfterImportIsRefused(t *testing.T) {
	f := newFixture(t, "dump")
	f.start("loads")
	f.write("dump", "old")
	f.start("starts")
	f.write(manifest, "new")
	f.start("has changed since")
	f.must(os.RemoveAll(f.join("aofs")))
	f.write("dump", "new")
	f.start("has changed since")
	f.write("repld/"+datadir.RedisFiles, "damaged")
	f.start("move dump and repld/redis-files out of")
	f.must(os.Remove(f.join("dump")))
	f.start("starts")
}

func TestLostDataIsNotReplacedByOldFiles(t *testing.T) {
	f := newFixture(t, "dump")
	f.start("loads")
	// The process was killed right after the rename.
	f.must(errors.Join(os.Remove(f.marker()), os.MkdirAll(f.work(), 0o700)))
	f.start("starts")
	f.must(errors.Join(os.RemoveAll(f.Data()), os.Mkdir(f.Data(), 0o700)))
	f.start("remove " + f.marker())
	f.must(os.Remove(f.marker()))
	f.start("loads")
}

func TestUnfinishedImportIsRepeated(t *testing.T) {
	f := newFixture(t, "dump")
	err := f.Prepare(loader(func(string) {
		f.start("in use by another process")
		f.write(manifest, "a Redis still runs")
	}))
	if !strings.Contains(fmt.Sprint(err), "stop Redis first") {
		t.Fatal(err)
	}
	f.AppendOnly = true
	f.start("loads")
}

func TestRecordOfFirstVersionIsRead(t *testing.T) {
	const doc = `{"files":[{"name":"dump","size":3,"modified":1,` +
		`"sha256":"cba06b5736faf67e54b07b561eae94395e774c517a7d910a54369e1263ccfbd4"}]}`
	f := newFixture(t, "dump")
	stored := envelope.Encode(envelope.Magic([]byte("RRF1")), 0, []byte(doc))
	f.write("repld/redis-files", string(stored))
	f.start("starts")
}

func TestChangedFilesCanBeImportedAgain(t *testing.T) {
	f := newFixture(t, "dump")
	f.start("loads")
	f.write("dump", "new")
	f.start("has changed")
	f.must(errors.Join(os.Rename(f.Data(), f.join("old")), os.Remove(f.marker())))
	f.start("loads")
}

func TestEmptyAOFDoesNotHideSnapshot(t *testing.T) {
	for _, aof := range []string{"log", manifest} {
		f := newFixture(t, "dump")
		f.write(aof, "")
		f.AppendOnly = true
		f.start("also start with --appendonly no")
		f.must(os.Remove(f.join(aof)))
		f.AppendOnly = false
		f.start("loads dump")
	}
}

func TestLostDataIsNoticedWithoutFiles(t *testing.T) {
	f := newFixture(t, "dump")
	f.start("loads")
	f.must(errors.Join(os.RemoveAll(f.Data()), os.Remove(f.join("dump"))))
	f.start("remove " + f.marker())
	f.must(os.Remove(f.marker()))
	f.start("starts")
}

func TestStandbyStartsOnlyBesideEmptySnapshot(t *testing.T) {
	end := "\xff" + strings.Repeat("\x00", 8)
	f := newFixture(t)
	f.Replicated = true
	f.write("dump", "REDIS0009\x00\x01k\x01v"+end)
	f.start("is in the way: move dump out of")
	f.write("dump", "REDIS0009"+end)
	f.start("starts")
	f.serve(0)
	f.must(f.serve(5).Save(both, export("saved", 5)))
	f.write("dump", "REDIS0009"+end)
	f.start("has changed")
}

type fullDisk struct{ loader }

func (fullDisk) Load(_, _, _ string) (int64, error) { return 0, syscall.ENOSPC }

func TestLoadWithoutRoomForSecondCopy(t *testing.T) {
	f := newFixture(t, "dump")
	f.serve(5)
	f.write("dump.load", "")
	f.requireError(f.Prepare(fullDisk{}), "move "+f.Data()+" to another volume")
	f.must(os.Rename(f.Data(), f.join("elsewhere")))
	f.start("loads dump")
}
