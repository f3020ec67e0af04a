//go:build e2e

package clients

import (
	"os/exec"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// A worker of RQ 1.13 starts only if it finds itself in CLIENT LIST.
func TestRQThroughAgent(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	if !installed(t, interpreter, "-c", "import rq") {
		return
	}
	c := cluster.Initialized(t, harness.Spec{})
	agent := c.StartAgent(c.UserFolder("app"))
	out, err := exec.CommandContext(t.Context(), interpreter, "py/rq_jobs.py", agent.Socket).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "result: 42") {
		t.Errorf("%v\n%s", err, out)
	}
}
