package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"repld/test/support/testenv"
)

// LastRelease is the commit of the last release, from which a rolling upgrade works.
const LastRelease = "0925cbc1"

var buildingRelease sync.Mutex

// Released returns the path of repld as built from a released commit. Each commit is built once for
// the test processes that share a directory of binaries. That takes about a minute even without
// optimization, so a test that needs any release but the last is a long test.
func Released(t testing.TB, commit string) string {
	t.Helper()
	return releasedProgram(t, commit, "repld")
}

// ReleasedReplctl is like [Released] for replctl, which it puts in the same directory.
func ReleasedReplctl(t testing.TB, commit string) string {
	t.Helper()
	return releasedProgram(t, commit, "replctl")
}

func releasedProgram(t testing.TB, commit, name string) string {
	t.Helper()
	if commit != LastRelease {
		testenv.Long(t)
	}
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		testenv.Missing(t, "git-history", "commit %s is missing: run git fetch --unshallow", commit)
	}
	path := filepath.Join(filepath.Dir(Binary(t, name)), "release-"+commit, name)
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
		testenv.SetupFailed(t, "build %s: %v\n%s", path, err, out)
	}
	return path
}
