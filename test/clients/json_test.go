//go:build e2e

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// TestJSONSuiteOfGoRedis runs the JSON tests of go-redis from the module cache. It leaves out the
// one that needs search, and two that expect a deletion to move the last member into the gap.
func TestJSONSuiteOfGoRedis(t *testing.T) {
	testenv.Long(t)
	a := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a"), Sentinel: true}).Node("a")
	enableJSON(t, a)
	endpoints := filepath.Join(t.TempDir(), "endpoints.json")
	cluster.Must(t, os.WriteFile(endpoints, fmt.Appendf(nil, `{"repld": {"endpoints": ["redis://%s"]}}`, a.TCP), 0o600))
	suite := exec.CommandContext(t.Context(), "go", "test", "github.com/redis/go-redis/v9", "-vet=off", "-count=1", "-v",
		"-run=^TestGinkgoSuite$", "-ginkgo.label-filter=json", "-ginkgo.focus=JSON Commands",
		`-ginkgo.skip=JSON(Del|Forget) with \$`, "-ginkgo.no-color")
	suite.Env = append(os.Environ(), "RE_CLUSTER=true", "REDIS_VERSION=8.8", "REDIS_ENDPOINTS_CONFIG_PATH="+endpoints)
	out, err := suite.CombinedOutput()
	passed := regexp.MustCompile(`[1-9]\d* Passed`).Find(out)
	if err != nil || passed == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("%s", passed)
}

// A JSON repository of rueidis keeps every acknowledged change over failovers (R1).
func TestRepositoryOfRueidis(t *testing.T) {
	testenv.Long(t)
	argv := []string{filepath.Join(programs.dir, "om")}
	cluster.Must(t, runQuietly(exec.Command("go", "build", "-C", "../../tools/bench/om", "-o", argv[0])))
	c := startSentinelCluster(t, cluster.Spec{Automatic: true, Failover: "  backoff: 0s\n"})
	active, _ := c.WaitActive(0, limit)
	enableJSON(t, active)
	all := counters{"om": new(counter)}
	stop := program(argv)(t, c, "om", all["om"])
	overFailovers(t, c, nil, func(after string) { all.progress(t, after) })
	stop()
	active, _ = c.WaitActive(0, limit)
	got, err := active.Redis().Do(t.Context(), "JSON.ARRLEN", "ledger:om", ".entries").Int64()
	if acked := all.report(t)["om"]; err != nil || got < acked {
		t.Errorf("%d entries were saved, and the document has %d (%v)", acked, got, err)
	}
	active.Verify()
}

func enableJSON(t *testing.T, n *cluster.Node) {
	cluster.Until(t, limit, func() error { return n.Redis().ConfigSet(t.Context(), "json-enabled", "yes").Err() })
}
