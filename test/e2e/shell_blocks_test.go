//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// shellBlock is a block of commands in a page, with the output that the page shows after it.
type shellBlock struct{ commands, output string }

func shellBlocks(t *testing.T, page string) (blocks []shellBlock) {
	pattern := regexp.MustCompile("(?s)```sh\n(.*?)```(?:\n\n```text\n(.*?)```)?")
	for _, m := range pattern.FindAllStringSubmatch(read(t, "../../"+page), -1) {
		blocks = append(blocks, shellBlock{m[1], m[2]})
	}
	return blocks
}

// readerShell is the shell in which a reader enters the blocks of a page.
type readerShell struct {
	dir      string // working directory
	setup    string // commands that run first
	isolated bool   // has its own ports and processes

	limit time.Duration // for all blocks; default: 3 minutes
}

// shellPrelude stops at the first failure. replctl status may report a cluster that has no active
// yet, or is degraded. The binaries of make build are already in PATH, and the tiers run
// what make demo and make test do.
const shellPrelude = `set -o pipefail
trap 'code=$?; [[ $code:$BASH_COMMAND == [34]:replctl*status || $code:$BASH_COMMAND == 137:wait* ]] || exit $code' ERR
make() { [[ $* =~ ^(build|demo|test)$ ]]; }
poll() { until "$@" > /dev/null 2>&1; do command sleep 0.1; done; }
`

// run runs the blocks in one shell, and returns the output of each.
func (s readerShell) run(t *testing.T, blocks []shellBlock) []string {
	t.Helper()
	const separator = "--- next block"
	script := shellPrelude + s.setup + "\n"
	for _, b := range blocks {
		script += "echo " + separator + "\n" + b.commands
	}
	args := []string{"bash", "-c", script}
	if s.isolated {
		if err := exec.Command("unshare", "--net", "--pid", "true").Run(); err != nil {
			testenv.Missing(t, "root", "create namespaces: %v", err)
		}
		args = []string{"unshare", "--net", "--pid", "--kill-child", "bash", "-c", "ip link set lo up\n" + script}
	}
	bin := filepath.Dir(cluster.Binary(t, "repld"))
	ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(s.limit, 3*time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TMPDIR="+t.TempDir())
	cmd.Dir, cmd.WaitDelay, cmd.SysProcAttr = s.dir, 30*time.Second, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	if err != nil {
		if cmd.Process != nil {
			_ = cmd.Cancel() // background jobs
		}
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.Split(string(out), separator+"\n")[1:]
}

// requireInOrder checks that the output contains each text, and ignores differences in spacing.
func requireInOrder(t *testing.T, output []string, texts ...string) {
	t.Helper()
	words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	all := strings.Join(output, "")
	rest := words(all)
	for _, text := range texts {
		var found bool
		if _, rest, found = strings.Cut(rest, words(text)); !found {
			t.Fatalf("the output lacks %q:\n%s", text, all)
		}
	}
}
