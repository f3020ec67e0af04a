//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/doctor"
)

// TestAlertRules checks that deploy/alert-rules.yml, the dashboard and the guides refer
// only to metrics that nodes export.
func TestAlertRules(t *testing.T) {
	t.Parallel()
	reference, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"../../deploy/alert-rules.yml", "../../deploy/grafana.json",
		"../../docs/operating/monitoring.md", "../../docs/operating/latency.md"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\brepld_([a-z0-9_]+)`).FindAllStringSubmatch(string(text), -1)
		if len(names) < 2 {
			t.Errorf("%s names %d metrics", file, len(names))
		}
		for _, name := range names {
			base := regexp.MustCompile(`_(sum|count|bucket)$`).ReplaceAllString(name[1], "")
			if !strings.Contains(string(reference), "`repld_"+base+"`") {
				t.Errorf("%s: nodes have no metric %s", file, name[0])
			}
		}
	}
}

// troubles lists the series of a node, with their values while it is healthy and while the alert
// must fire.
var troubles = []struct{ alert, metric, labels, well, ill string }{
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
	{"RepldWritesUnknown", "repld_unknown_outcomes_total", "", "7", "7+1"},
	{"RepldWritesRefused", "repld_refused_writes_total", "", "7", "7+1"},
	{"RepldLag", "repld_lag_seconds", "", "0.1", "30"},
	{"RepldDoesNotCount", "repld_voter", "", "1", "0"},
	{"RepldSetAside", "repld_diverged", "", "0", "1"},
	{"RepldAgentNotReady", "repld_agent_ready", "", "1", "0"},
	{"RepldAgentCertificate", "repld_agent_certificate_expiry_timestamp_seconds", "", "31536000", "86400"},
	{"RepldBackup", "repld_archive_failed", "", "0", "1"},
	{"RepldBackup", "repld_archive_lag_seconds", "", "10", "900"},
	{"RepldBackupOld", "repld_backup_timestamp_seconds", "", "-86400", "-172800"},
	{"RepldCertificate", "repld_certificate_expiry_timestamp_seconds", "", "31536000", "86400"},
}

// ruleCases collects unit tests for promtool. Their series have one value a minute.
type ruleCases struct {
	all    []any
	alerts map[string]bool // those that some case expects
}

// add expects exactly the given alerts after 15 minutes of series. An alert is a name, followed by
// the labels other than the namespace prod.
func (c *ruleCases) add(name string, series map[string]string, firing ...string) {
	type object = map[string]any
	var input, samples []object
	for labels, values := range series {
		input = append(input, object{"series": labels, "values": values})
	}
	for _, alert := range firing {
		alert, labels, _ := strings.Cut(alert, " ")
		c.alerts[alert] = true
		if len(series) > 0 {
			labels = `namespace="prod",` + labels
		}
		samples = append(samples, object{"labels": fmt.Sprintf("{alertname=%q,%s}", alert, labels), "value": 1})
	}
	const question = `count by (alertname, namespace, alarm) (ALERTS{alertstate="firing"})`
	c.all = append(c.all, object{
		"name": name, "interval": "1m", "input_series": input,
		"promql_expr_test": []object{{"expr": question, "eval_time": "15m", "exp_samples": samples}},
	})
}

func seriesOf(metric, namespace, node, labels string) string {
	return fmt.Sprintf(`%s{job="repld",namespace=%q,cluster="shop",node=%q,%s}`, metric, namespace, node, labels)
}

// healthyNamespaces returns two healthy clusters that differ only in their namespace.
func healthyNamespaces() map[string]string {
	series := map[string]string{}
	for _, namespace := range []string{"prod", "staging"} {
		series[seriesOf("repld_epoch", namespace, "a", "")] = "1x15"
		for _, x := range troubles {
			series[seriesOf(x.metric, namespace, "a", x.labels)] = x.well + "x15"
		}
	}
	return series
}

func (c *ruleCases) addTroubles() {
	c.add("healthy", healthyNamespaces())
	for _, x := range troubles {
		series := healthyNamespaces()
		series[seriesOf(x.metric, "prod", "a", x.labels)] = x.ill + "x15"
		c.add(x.metric, series, x.alert)
	}
	series := healthyNamespaces()
	series[`up{job="repld-agent",namespace="prod"}`] = "0x15"
	c.add("an agent is down", series, "RepldAgentDown")
}

// addAlarms raises each alarm on two nodes, which must result in one alert.
func (c *ruleCases) addAlarms() {
	pagedByOtherRule := []string{"no-active", "no-take-over", "shard-down", "slots"}
	for _, kind := range doctor.Kinds() {
		series, alert := map[string]string{seriesOf("up", "prod", "a", ""): "1x15"}, "RepldAlarm"
		for _, node := range []string{"a", "b"} {
			series[seriesOf("repld_alarm_raised", "prod", node, fmt.Sprintf("alarm=%q,level=%q", kind.Name(), kind.Severity))] = "1x15"
		}
		if kind.Severity == doctor.Critical && !slices.Contains(pagedByOtherRule, kind.Name()) {
			alert = "RepldCriticalAlarm"
		}
		c.add(kind.Name(), series, fmt.Sprintf("%s alarm=%q", alert, kind.Name()))
	}
}

func (c *ruleCases) addVanishedTargets() {
	const vanishes = "1 1 stale"
	role := func(node, labels string) string { return seriesOf("repld_role", "prod", node, labels) }
	series := healthyNamespaces()
	for name := range series {
		if strings.Contains(name, `"prod"`) {
			series[name] = strings.TrimSuffix(series[name], "x15") + " stale"
		}
	}
	c.add("all pods of one namespace", series, "RepldClusterGone")
	c.add("all but the witness", map[string]string{role("a", `role="active"`): vanishes, role("w", `role="witness"`): "1x15"},
		"RepldClusterGone")
	c.add("the data nodes of one group", map[string]string{
		role("a", `role="active",group="jobs"`): vanishes, role("b", `role="active",group="cache"`): "1x15",
	}, "RepldClusterGone")
	c.add("the active", map[string]string{role("a", `role="active"`): vanishes, role("b", `role="active"`): "0x15"},
		"RepldNobodyActive")
	series = healthyNamespaces()
	series[seriesOf("repld_epoch", "prod", "b", "")], series[seriesOf("repld_epoch", "staging", "b", "")] = vanishes, "1x15"
	c.add("a standby", series, "RepldNodeGone")
	c.add("a pod returns with a new address", map[string]string{
		role("a", `role="active",instance="old"`): vanishes, role("a", `role="active",instance="new"`): "_ _ 1x13",
	})
	c.add("a second group is added", map[string]string{
		role("a", `role="active"`): vanishes, role("a", `role="active",group="default"`): "_ _ 1x13",
	})
	c.add("nothing was ever scraped", nil, "RepldNoTargets")
}

// TestAlertsFire runs promtool's unit tests on the alerts. Each fires only for its own condition,
// and only in the namespace that has it.
func TestAlertsFire(t *testing.T) {
	t.Parallel()
	need(t, "promtool", "prometheus")
	cases := ruleCases{alerts: map[string]bool{}}
	cases.addTroubles()
	cases.addAlarms()
	cases.addVanishedTargets()
	rules, file := copyDeployFile(t, "alert-rules.yml"), filepath.Join(t.TempDir(), "cases.yml")
	text, err := json.Marshal(map[string]any{"rule_files": []string{rules}, "tests": cases.all})
	if err != nil || os.WriteFile(file, text, 0o600) != nil {
		t.Fatal("the cases are not written: ", err)
	}
	run(t, "promtool", "test", "rules", file)
	for _, name := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(read(t, rules), -1) {
		if !cases.alerts[name[1]] {
			t.Errorf("no case expects %s", name[1])
		}
	}
}
