//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// TestDashboard checks that a real Prometheus scraping a cluster loads the alert rules and returns
// data for each dashboard query.
func TestDashboard(t *testing.T) {
	t.Parallel()
	need(t, "prometheus", "prometheus")
	text, err := os.ReadFile("../../deploy/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil || len(board.Panels) < 10 {
		t.Fatalf("%d panels, %v", len(board.Panels), err)
	}
	rules, err := filepath.Abs("../../deploy/alert-rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Token: "{store: raft}", Web: true})
	active, _ := c.WaitActive(0, time.Minute)
	dir, addr := t.TempDir(), cluster.FreeAddr(t)
	settings := "REDIS_INSECURE=true\nREDIS_NODES=" + cluster.FreeAddr(t) + "\n"
	cluster.Must(t, os.WriteFile(filepath.Join(dir, "connection.env"), []byte(settings), 0o600))
	agentWeb := cluster.FreeAddr(t)
	c.StartAgent(dir, "--http", agentWeb)
	config := fmt.Sprintf("global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [%s]\n"+
		"scrape_configs:\n  - job_name: repld\n    static_configs: [{targets: [%s, %s, %s]}]\n"+
		"  - job_name: repld-agent\n    static_configs: [{targets: [%s]}]\n",
		rules, c.Node("a").Web, c.Node("b").Web, c.Node("c").Web, agentWeb)
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	proctest.Start(t, exec.Command("prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr))
	cluster.Until(t, time.Minute, func() error {
		write(t, active, "key")
		for _, panel := range board.Panels {
			for _, target := range panel.Targets {
				if !strings.Contains(target.Expr, `namespace="$namespace"`) {
					t.Fatalf("%s mixes clusters of the same name: %s", panel.Title, target.Expr)
				}
				if strings.Contains(target.Expr, "archive") {
					continue // this cluster has no such series
				}
				n, err := queryPrometheus(addr, strings.NewReplacer("$namespace", "", "$cluster", "test", "$group", "").Replace(target.Expr))
				if err == nil && n == 0 {
					err = fmt.Errorf("no answer to %s", target.Expr)
				}
				if err != nil {
					return fmt.Errorf("%s: %w", panel.Title, err)
				}
			}
		}
		return nil
	})
}

// queryPrometheus runs a query and returns the number of resulting series.
func queryPrometheus(addr, question string) (int, error) {
	r, err := http.Get("http://" + addr + "/api/v1/query?query=" + url.QueryEscape(question))
	if err != nil {
		return 0, err
	}
	defer r.Body.Close()
	var a struct {
		Error string
		Data  struct{ Result []json.RawMessage }
	}
	if err := json.NewDecoder(r.Body).Decode(&a); err != nil || a.Error != "" {
		return 0, fmt.Errorf("%s: %v %s", question, err, a.Error)
	}
	return len(a.Data.Result), nil
}
