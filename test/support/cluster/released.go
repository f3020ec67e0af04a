package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"repld/test/support/testenv"
)

// Releases lists the released commits, oldest first.
var Releases = []string{
	"c9e2632", "c37610b", "6c6602c3", "730195fe", "e595d583", "a0e0f634", "34d5455d", "17c245d7",
	"0925cbc1",
}

var buildingRelease sync.Mutex

// Released returns the path of repld as built from a released commit. Each commit is built once for
// the test processes that share a directory of binaries. That takes about a minute even without
// optimization, so a test that needs any release but the last is a long test.
func Released(t testing.TB, commit string) string {
	t.Helper()
	return releasedProgram(t, commit, "repld")
}

// ReleasedReplctl is like [Released] for replctl.
func ReleasedReplctl(t testing.TB, commit string) string {
	t.Helper()
	return releasedProgram(t, commit, "replctl")
}

func releasedProgram(t testing.TB, commit, name string) string {
	t.Helper()
	if commit != Releases[len(Releases)-1] {
		testenv.Long(t)
	}
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		testenv.Missing(t, "git-history", "commit %s is missing: run git fetch --unshallow", commit)
	}
	path := Binary(t, name) + "-" + commit
	buildingRelease.Lock()
	defer buildingRelease.Unlock()
	if _, err := os.Stat(path); err == nil {
		return path
	}
	const script = `"$(git rev-parse --show-toplevel)/tools/unpack-release.sh" "$1" "$2"
		go build -C "$2" -gcflags 'repld/...=-N -l -dwarf=false' \
			-ldflags '-w -X main.version=released' -o "$3.$$" "./cmd/$4"
		mv "$3.$$" "$3"`
	build := exec.Command("sh", "-ec", script, "sh", commit, t.TempDir(), path, name)
	if out, err := build.CombinedOutput(); err != nil {
		testenv.SetupFailed(t, "build %s: %v\n%s", filepath.Base(path), err, out)
	}
	return path
}
