//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// reloadAsUnit runs the ExecReload lines of the systemd unit for a node. config takes the place of
// the file that the unit names.
func reloadAsUnit(t *testing.T, n *cluster.Node, config string) (string, error) {
	script := fmt.Sprintf("export MAINPID=%d\n", n.Process().PID())
	local := strings.NewReplacer("$$", "$", "/etc/repld/repld.yml", config,
		"/usr/local/bin/replctl", cluster.Binary(t, "replctl"))
	for line := range strings.Lines(read(t, "../../deploy/repld.service")) {
		if command, ok := strings.CutPrefix(line, "ExecReload="); ok {
			script += local.Replace(command)
		}
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
	return string(out), err
}

func TestRefusedFileIsVisibleAndBlocksRestart(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{0, 2} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			c := cluster.Initialized(t, harness.Spec{
				Nodes: append(harness.Hot("a", "b"), harness.Witness("w")),
				Init:  harness.Init{Shards: shards, Settings: cluster.WithSuspect(cluster.LenientSuspect)},
			})
			b, w := c.Node("b"), c.Node("w")
			checkRefusedFile(t, c, b, c.InitPath("b", "users.acl"), "user u on >token +@raed\n")
			checkRefusedFile(t, c, b, b.Config(), read(t, b.Config())+"limts: {\n")
			checkRefusedFile(t, c, w, c.InitPath("w", "w.crt"), "half a certificate")

			if out, err := reloadAsUnit(t, b, c.InitPath("absent.yml")); err != nil {
				t.Errorf("the reload with another file in ExecStart: %v\n%s", err, out)
			}
			cluster.Must(t, os.WriteFile(b.Config(), []byte("limts: {\n"), 0o600))
			replctlFails(t, b, "would not start again", "drain")
			b.Stop() // the remedy without a drain
		})
	}
}

func checkRefusedFile(t *testing.T, c *cluster.Cluster, n *cluster.Node, file, text string) {
	other := c.Node("a")
	original := read(t, file)
	cluster.Must(t, os.WriteFile(file, []byte(text), 0o600))

	replctlFails(t, n, "would not start again", "drain") // nobody has reloaded it
	replctlFails(t, other, "would not start again", "may-stop", n.Name)
	replctlFails(t, other, file, "status")
	replctlFails(t, other, "[invalid-files]", "doctor")
	if out, err := reloadAsUnit(t, n, n.Config()); err == nil || !strings.Contains(out, file) {
		t.Errorf("the reload of an invalid %s: %v\n%s", file, err, out)
	}

	cluster.Must(t, os.WriteFile(file, []byte(original), 0o600))
	out, err := reloadAsUnit(t, n, n.Config())
	if err != nil || !strings.HasSuffix(out, " has reloaded its files\n") {
		t.Errorf("the reload of the corrected %s: %v\n%s", file, err, out)
	}
	expectReplctl(t, other, "may stop", "may-stop", n.Name)
}
