package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/base/platform"
	"repld/internal/operate/certs"
	"repld/test/support/bubble"
)

// A data node and a witness both export the metrics of a member and of its process.
func TestMemberMetrics(t *testing.T) { bubble.Test(t, testMemberMetrics) }
func testMemberMetrics(t *testing.T) {
	dir := t.TempDir()
	_, err := certs.InitCA(certs.Request{Dir: dir, Cluster: "shop"})
	requireNoError(t, err)
	c := newWitnessCluster(t, 1, func(name string, o *Options) {
		_, err := certs.Issue(certs.Request{Dir: dir, Node: name})
		requireNoError(t, err)
		at := filepath.Join(dir, name)
		files := certs.Files{CA: filepath.Join(dir, certs.CACert), Cert: at + ".crt", Key: at + ".key"}
		o.TLS, err = certs.Load(certs.Options{Files: files, Cluster: "shop", Node: name})
		requireNoError(t, err)
		o.LogLost = func() uint64 { return 7 }
	}, "a", "b")
	w, _ := c.witness(c.disks["w"])
	c.start("a")
	for name, m := range map[string]HostedGroup{"w": w, "a": c.nodes["a"].Node} {
		reply := httptest.NewRecorder()
		m.MonitoringHandler().ServeHTTP(reply, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		expiry := m.Status(t.Context(), true).Nodes[0].CertificateExpiry
		for metric, value := range map[string]string{
			"repld_certificate_expiry_timestamp_seconds": fmt.Sprint(float64(expiry.Unix())),
			"repld_log_lines_lost_total":                 "7",
			"repld_events_lost_total":                    "0",
			"repld_alarms":                               "",
			"process_resident_memory_bytes":              "",
			"go_goroutines":                              "",
		} {
			if metric == "process_resident_memory_bytes" && !platform.Linux {
				continue // on macOS, the Prometheus client needs cgo for it
			}
			if want := fmt.Sprintf(`%s{cluster="shop",node=%q} %s`, metric, name, value); !strings.Contains(reply.Body.String(), want) {
				t.Errorf("the metrics have no %s", want)
			}
		}
	}
}
