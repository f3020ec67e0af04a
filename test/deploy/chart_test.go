//go:build e2e

package deploy

import (
	"strings"
	"testing"
)

const chart = "../../deploy/helm/repld"

func TestManifestIsGenerated(t *testing.T) {
	need(t, "helm")
	_, manifest, _ := strings.Cut(read(t, "../../deploy/kubernetes.yaml"), "\n")
	if strings.TrimSpace(manifest) != run(t, "helm", "template", "repld", chart) {
		t.Error("deploy/kubernetes.yaml differs from the chart's output: run make manifest")
	}
}

func TestChartValues(t *testing.T) {
	need(t, "helm")
	out := run(t, "helm", "template", "db", chart, "--values", "testdata/values.yaml",
		"--set", "monitoring.podMonitor=true,monitoring.rules=true")
	for text, want := range map[string]int{
		"addr: db-3.db.shop.svc:7600": 2,
		"lease: 400ms":                2,
		"mode: automatic":             2,
		"cache: 1GiB":                 1, // not on the witness
		"mountPath: /secret/password": 1,
		"storageClassName: fast":      1,
		"alert: RepldNobodyActive\n":  1,
		"kind: PodMonitor":            1,
		"kind: Role":                  0,
		"kind: PodDisruptionBudget":   0,
	} {
		if got := strings.Count(out, text); got != want {
			t.Errorf("%q occurs %d times, want %d", text, got, want)
		}
	}
	for set, want := range map[string]string{"replicas=2": "three voters", "replica=5": "not allowed"} {
		if _, err := try("helm", "template", chart, "--set", set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", set, err, want)
		}
	}
}
