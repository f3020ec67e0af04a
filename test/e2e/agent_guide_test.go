//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// TestAgentGuide types the manual's commands for an agent, which runs as the user nobody.
func TestAgentGuide(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root", "run the agent as another user")
	}
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{Settings: cluster.WithSuspect(cluster.LenientSuspect)}})
	cluster.Must(t, c.Node("a").Redis().Set(t.Context(), "greeting", "hello", 0).Err())
	blocks := shellBlocks(t, "docs/applications.md")
	if len(blocks) != 3 {
		t.Fatalf("the page has %d blocks of commands, and this test types 3", len(blocks))
	}
	connect, queue, recipe := blocks[0], blocks[1], blocks[2]

	t.Run("for the tests of an application", func(t *testing.T) {
		home := newAgentMachine(t, c)
		run(t, "cp", cluster.Binary(t, "replctl"), home)
		script := shellPrelude + strings.Replace(recipe.commands, "# run your tests here", `
redis-cli -s $dir/redis.sock FLUSHDB
redis-cli -s $dir/redis.sock CONFIG SET maxmemory 0
REDISCLI_AUTH=$(cat $dir/test/a/password) redis-cli -s $dir/client.sock FLUSHALL
echo "keys: $(redis-cli -s $dir/redis.sock DBSIZE)"`, 1)
		cluster.Must(t, os.WriteFile(filepath.Join(home, "typed"), []byte(script), 0o644))
		out := readerShell{dir: home, isolated: true}.run(t, []shellBlock{{commands: `chown nobody: .
TMPDIR=$PWD PATH=$PWD:$PATH setpriv --reuid nobody --regid $(id -g nobody) --clear-groups bash typed 2>log`}})
		requireInOrder(t, out, "a is ready 1", "NOPERM this user", "NOPERM an agent", "OK", "keys: 0")
	})

	t.Run("as a service", func(t *testing.T) {
		root := newAgentMachine(t, c)
		tcp, web := cluster.FreeAddr(t), cluster.FreeAddr(t)
		here := strings.NewReplacer("/etc/", root+"/etc/", "/run/", root+"/run/", "/usr/local/bin", root, "~", root,
			"%i", "nobody", "web", "nobody", "127.0.0.1:6379", tcp, "127.0.0.1:7681", web)
		unit := parseUnit(here.Replace(read(t, "../../deploy/repld-agent@.service")))
		flags := regexp.MustCompile(`(?m)^FLAGS=(.*)`).FindStringSubmatch(read(t, "../../docs/reference/agent.md"))[1]
		// This stands in for systemd, with the unit's user, directory and command.
		shell := readerShell{dir: root, setup: fmt.Sprintf(`user=%s run=run/%s FLAGS=%q
systemctl() {
  [ "$*" = "enable --now repld-agent@$user" ] && install -d -o $user -g $(id -g $user) -m %s $run || exit
  setpriv --reuid $user --regid $(id -g $user) --clear-groups %s 2>log & agent=$!
  poll test -S $run/redis.sock
}`, unit["User"], unit["RuntimeDirectory"], here.Replace(flags), unit["RuntimeDirectoryMode"], unit["ExecStart"])}
		out := shell.run(t, []shellBlock{{commands: here.Replace(connect.commands)}, {commands: fmt.Sprintf(`
as() { setpriv --reuid 1234 --regid $1 --clear-groups redis-cli -s $run/redis.sock GET greeting 2>&1 || true; }
as $(id -g $user); as 1234
REDISCLI_AUTH=$(cat app/password) redis-cli -h %s ECHO "over TCP"
curl -fsS http://%s/metrics | grep '^repld_agent_ready'
kill -HUP $agent && as $(id -g $user)
`, strings.Replace(tcp, ":", " -p ", 1), web)}, {commands: here.Replace(queue.commands) + "kill $agent && wait $agent\n"}})
		if strings.TrimSpace(out[0]) != "1" {
			t.Errorf("the number of keys is %q", out[0])
		}
		requireInOrder(t, out, "hello", "Permission denied", "over TCP", "repld_agent_ready 1", "hello", queue.output)
	})
}

// newAgentMachine returns a directory that any user can enter, with repld and the folder app.
func newAgentMachine(t *testing.T, c *cluster.Cluster) string {
	dir, err := os.MkdirTemp("", "agent") // t.TempDir is private, and too long for a socket's path
	cluster.Must(t, err)
	t.Cleanup(func() { cluster.Must(t, os.RemoveAll(dir)) })
	cluster.Must(t, os.Chmod(dir, 0o755))
	run(t, "cp", "-r", c.UserFolder("app"), cluster.Binary(t, "repld"), dir)
	return dir
}
