//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestAlertRules checks that deploy/alert-rules.yml, the dashboard and the monitoring guide refer
// only to metrics that nodes export.
func TestAlertRules(t *testing.T) {
	reference, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"../../deploy/alert-rules.yml", "../../deploy/grafana.json", "../../docs/operating/monitoring.md"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\brepld_([a-z0-9_]+)`).FindAllStringSubmatch(string(text), -1)
		if len(names) < 10 {
			t.Errorf("%s names %d metrics", file, len(names))
		}
		for _, name := range names {
			base := strings.TrimSuffix(strings.TrimSuffix(name[1], "_sum"), "_count")
			if !strings.Contains(string(reference), "`repld_"+base+"`") {
				t.Errorf("%s: nodes have no metric %s", file, name[0])
			}
		}
	}
}

// TestAlertsFire uses Prometheus's rule evaluation to check that no alert fires for a healthy
// cluster and that each alert fires only for its own condition.
func TestAlertsFire(t *testing.T) {
	t.Parallel()
	need(t, "promtool", "prometheus")
	const lastsFor = "x15" // minutes
	troubles := []struct{ alert, metric, labels, well, ill string }{
		{"RepldNobodyActive", "repld_role", `role="active"`, "1", "0"},
		{"RepldNobodyWouldTakeOver", "repld_would_take_over", "", "1", "0"},
		{"RepldNodeDown", "up", "", "1", "0"},
		{"RepldGroupDown", "repld_group_up", "", "1", "0"},
		{"RepldFewerCopies", "repld_degraded", "", "0", "1"},
		{"RepldShardDown", "repld_shard_down", "", "0", "1"},
		{"RepldSlotsNotServed", "repld_slots_served", "", "4096", "0"},
		{"RepldSlotsNotServed", "repld_slots_configured", "", "4096", "8192"},
		{"RepldSizeLimit", "repld_size_used_bytes", "", "950", "980"},
		{"RepldSizeLimit", "repld_size_limit_bytes", "", "1000", "900"},
		{"RepldWritesDelayed", "repld_background_write_delay_seconds", "", "0", "0.01"},
		{"RepldAlarm", "repld_alarms", "", "0", "2"},
		{"RepldWritesUnknown", "repld_unknown_outcomes_total", "", "7", "7+1"},
		{"RepldLag", "repld_lag_seconds", "", "0.1", "30"},
		{"RepldDoesNotCount", "repld_voter", "", "1", "0"},
		{"RepldSetAside", "repld_diverged", "", "0", "1"},
		{"RepldBackup", "repld_archive_failed", "", "0", "1"},
		{"RepldBackup", "repld_archive_lag_seconds", "", "10", "900"},
		{"RepldBackupOld", "repld_backup_timestamp_seconds", "", "-86400", "-172800"},
		{"RepldCertificate", "repld_certificate_expiry_timestamp_seconds", "", "31536000", "86400"},
	}
	type object = map[string]any
	var cases []object
	for ill := -1; ill < len(troubles); ill++ {
		var series, firing []object
		for i, x := range troubles {
			values := x.well
			if i == ill {
				values, firing = x.ill, []object{{"labels": fmt.Sprintf("{alertname=%q}", x.alert), "value": 1}}
			}
			series = append(series, object{"series": x.metric + `{job="repld",cluster="shop",node="a",` + x.labels + "}", "values": values + lastsFor})
		}
		question := object{"expr": `count by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": "12m", "exp_samples": firing}
		cases = append(cases, object{"interval": "1m", "input_series": series, "promql_expr_test": []object{question}})
	}
	rules, file := copyDeployFile(t, "alert-rules.yml"), filepath.Join(t.TempDir(), "cases.yml")
	text, err := json.Marshal(object{"rule_files": []string{rules}, "tests": cases})
	if err != nil || os.WriteFile(file, text, 0o600) != nil {
		t.Fatal("the cases are not written: ", err)
	}
	run(t, "promtool", "test", "rules", file)
	for _, name := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(read(t, rules), -1) {
		if !strings.Contains(string(text), name[1]) {
			t.Errorf("no trouble is tried for %s", name[1])
		}
	}
}
