//go:build e2e

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These tests run the shell blocks of the getting-started pages. The pages wait for conditions, and
// never sleep.

// TestQuickStart runs the README. It then starts repld dev again, and checks that the data is kept,
// that the printed addresses work, that a killed node returns, and that no node is left behind.
func TestQuickStart(t *testing.T) {
	t.Parallel()
	shell := readerShell{dir: t.TempDir(), isolated: true, setup: `
export REPLD_SYNC_K=9 # must not reach the nodes`}
	out := shell.run(t, append(shellBlocks(t, "README.md"), shellBlock{commands: `wait $!
repld dev > second.txt & poll redis-cli -p 7379 PING
repld dev || echo "exit $?"
repld dev --port 8000 || echo "exit $?"
repld dev --sync-k 2 || echo "exit $?"
redis-cli -p 7379 GET cart:1
redis-cli -e -p 7379 ACL SETUSER app on '>password' +get
curl -sf --noproxy '*' $(grep -o 'http://.*' second.txt)view.json | grep -oE '"disk":"[0-9]+% of'
poll redis-cli -e -p 7386 SENTINEL MASTER dev
kill -9 $(cat repld-dev/active.pid)
poll grep 'is restarting' second.txt
for port in 7383 7384 7385; do poll redis-cli -p $port PING; done
kill -INT $!; wait $!
for port in 7383 7384 7385; do redis-cli -p $port PING && exit 1; done
cat second.txt
`}))
	requireInOrder(t, out, "redis-cli -p 7379", "OK", "would take over automatically", "apples", "Stopped",
		"--port exit 1", "other repld dev", "exit 1", "--sync-k does not apply", "exit 2",
		"apples", "is the active in epoch", "Stopped")
	if all := strings.Join(out, ""); strings.Contains(all, "cannot reach") {
		t.Errorf("the quick start prints an error:\n%s", all)
	}
}

// TestTour also compares the output: all replies of redis-cli, and the lines of replctl that depend
// on neither the election, the time nor log positions.
func TestTour(t *testing.T) {
	t.Parallel()
	blocks := shellBlocks(t, "docs/tour.md")
	out := readerShell{dir: t.TempDir(), isolated: true}.run(t, blocks)
	varies := regexp.MustCompile(`[0-9…]|\b[abc]\b|read lease|data loss on failover`)
	for i, b := range blocks {
		want := strings.Split(b.output, "\n")
		if !strings.Contains(b.commands, "redis-cli") {
			want = slices.DeleteFunc(want, varies.MatchString)
		}
		requireInOrder(t, out[i:i+1], want...)
	}
	requireInOrder(t, out, "would take over automatically", `set "visits" "2"`, "is active at epoch", "all copies are equal")
	if strings.Contains(strings.Join(out, ""), `set "visits" "3"`) {
		t.Error("the repeated write was executed twice")
	}
}

// TestManualSetup starts a cluster from the manual's handwritten configuration.
func TestManualSetup(t *testing.T) {
	t.Parallel()
	const page = "docs/operating/configuration.md"
	_, config, _ := strings.Cut(read(t, "../../"+page), "```yaml\n")
	config, _, _ = strings.Cut(config, "```")
	config = strings.NewReplacer("node: a", "node: $n", "/var/lib/repld", "$n", "/run/repld", "$n",
		"192.0.2.", "127.0.0.", ":7680", ":$((7680 + 0x$n))").Replace(config)
	blocks := shellBlocks(t, page)
	for i, b := range blocks {
		blocks[i].commands = strings.ReplaceAll(b.commands, "/etc/repld/repld.yml", "a.yml")
	}
	out := readerShell{dir: t.TempDir(), isolated: true, setup: `
for n in a b c; do cat > $n.yml <<YML
` + config + `YML
  repld --config $n.yml 2> $n.log &
done; export REPLD_CONFIG=a.yml`}.run(t, blocks)
	requireInOrder(t, out, "ok: node a of cluster shop", "a is active")
}

func TestGettingStartedDoesNotSleep(t *testing.T) {
	for _, page := range []string{"README.md", "docs/tour.md", "docs/operating/install-and-configure.md"} {
		for _, b := range shellBlocks(t, page) {
			if strings.Contains(b.commands, "sleep ") {
				t.Errorf("%s sleeps instead of waiting for a condition:\n%s", page, b.commands)
			}
		}
	}
}

// TestGettingStartedIsCovered fails if another getting-started page gets a shell block.
func TestGettingStartedIsCovered(t *testing.T) {
	covered := []string{"tour.md", "operating/install-and-configure.md", "applications.md"}
	for _, page := range runbookPages {
		covered = append(covered, "operating/"+page)
	}
	_, section, _ := strings.Cut(read(t, "../../docs/README.md"), "## Getting started")
	section, _, _ = strings.Cut(section, "\n## ")
	links := regexp.MustCompile(`\]\(([^)]+\.md)\)`).FindAllStringSubmatch(section, -1)
	if len(links) == 0 {
		t.Fatal("the manual lists no getting-started page")
	}
	for _, link := range links {
		if !slices.Contains(covered, link[1]) && len(shellBlocks(t, "docs/"+link[1])) > 0 {
			t.Errorf("no test runs the shell blocks of %s", link[1])
		}
	}
}
