//go:build e2e

package deploy

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"repld/internal/operate/config"
	"repld/internal/operate/doctor"
)

const chart = "../../deploy/helm/repld"

func TestManifestIsGenerated(t *testing.T) {
	need(t, "helm")
	_, manifest, _ := strings.Cut(read(t, "../../deploy/kubernetes.yaml"), "\n")
	if strings.TrimSpace(manifest) != run(t, "helm", "template", "repld", chart) {
		t.Error("deploy/kubernetes.yaml differs from the chart's output: run make manifest")
	}
}

// A copy of the chart's folder works as a dependency, and names no object after the release.
func TestChartAsDependency(t *testing.T) {
	need(t, "helm")
	dir := t.TempDir()
	must(t, os.CopyFS(dir+"/charts/repld", os.DirFS(chart)))
	if read(t, dir+"/charts/repld/alert-rules.yml") != read(t, "../../deploy/alert-rules.yml") {
		t.Error("the chart has other alert rules: run make manifest")
	}
	must(t, os.WriteFile(dir+"/Chart.yaml", []byte(`{apiVersion: v2, name: app, version: 1.0.0,
  dependencies: [{name: repld, version: "*", condition: repld.enabled}]}`), 0o600))
	must(t, os.WriteFile(dir+"/values.yaml", []byte(`repld: {enabled: true, fullnameOverride: db,
  witness: {enabled: true}, forwardService: true, monitoring: {rules: true, podMonitor: true},
  config: {client: {socket_mode: 0600}}}`), 0o600))
	out := run(t, "helm", "template", "parent", dir)
	if strings.Contains(out, "parent") {
		t.Errorf("the name of the release is in use:\n%s", out)
	}
	if mode := loadPodConfig(t, out, "db-0").Client.SocketMode; mode != 0o600 {
		t.Errorf("client.socket_mode is %o", mode)
	}
}

func TestChartValues(t *testing.T) {
	need(t, "helm")
	out := run(t, "helm", "template", "db", chart, "--values", "testdata/values.yaml",
		"--set", "monitoring.podMonitor=true,monitoring.rules=true")
	for text, want := range map[string]int{
		"addr: db-3.db.shop.svc:7600":     2,
		"lease: 400ms":                    2,
		"mode: automatic":                 2,
		"cache: 1GiB":                     1, // not on the witness
		"mountPath: /secret/password":     1,
		"storageClassName: fast":          1,
		"alert: RepldNobodyActive\n":      1,
		"kind: PodMonitor":                1,
		"kind: Role\nmetadata":            1, // the updater's
		"secretName: old-login":           1,
		`identity/use: "true"`:            3,
		"role-arn":                        1,
		"key_file: /secret/archive-k":     1,
		"name: db-forward":                1,
		"app.kubernetes.io/name: repld\n": 2, // the updater is no node
		"kind: PodDisruptionBudget":       0,
	} {
		if got := strings.Count(out, text); got != want {
			t.Errorf("%q occurs %d times, want %d", text, got, want)
		}
	}
	for set, want := range map[string]string{
		"replicas=2":                "three voters",
		"userId=0":                  "userId",
		"userId=auto,groupId=7":     "remove groupId",
		"extraVolumes[0].name=data": "another name",
		"replica=5":                 "not allowed",
		"sharding.shards=2":         "set sharding.firstNodes",
		"sharding.shards=2,sharding.firstNodes=4":                                        "cannot be less than",
		"sharding.shards=2,config.groups[0].name=orders":                                 "remove it or config.groups",
		"forwardService=true,sharding.shards=2,sharding.firstNodes=3":                    "forwardService needs",
		"credentials.generate=true,secret=own":                                           "to keep your Secret",
		"credentials.generate=true,archive.encrypted=true":                               "never generates the archive's key",
		"credentials.generate=true,config.groups[0].name=orders":                         "the group default",
		"credentials.generate=true,credentials.renewal=12:00":                            "does not match pattern",
		"credentials.generate=true,insecureClients.enabled=true,clientCertificates=true": "cannot show a certificate",
		"insecureClients.enabled=true":                                                   "needs credentials.generate",
		"credentials.renewal=today":                                                      "needs credentials.generate",
		"serviceAccount.name=own,serviceAccount.annotations.role=s3":                     "existing account",
	} {
		if _, err := try("helm", "template", chart, "--set", set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", set, err, want)
		}
	}
}

// R41: only a value that a person has written gives the nodes the policy shrink.
func TestChartAsksBeforeOneCopy(t *testing.T) {
	need(t, "helm")
	const (
		pair   = "replicas=2,witness.enabled=true"
		shards = "sharding.shards=2,sharding.firstNodes=3"
		group  = "config.groups[0].name=carts,config.groups[0].nodes={db-0,db-1}"
	)
	for set, third := range map[string]string{
		pair:                                "Turn the witness into a data node",
		pair + ",allowOneCopy=null":         "replicas=3", // as with --reuse-values from 0.9.0
		pair + ",credentials.generate=true": "replicas=3",
		pair + ",config.groups[0].name=a,config.groups[0].sync.policy=shrink,config.groups[1].name=b": "replicas=3",
		shards + ",sharding.copies=2":                                  "sharding.copies=3",
		"sharding.shards=2,sharding.firstNodes=2,witness.enabled=true": "sharding.firstNodes",
		group: "three in its nodes",
	} {
		_, err := try("helm", "template", "db", chart, "--set", set)
		want := "(?s)Add a third data node.*" + third + ".*allowOneCopy=true"
		if !regexp.MustCompile(want).MatchString(fmt.Sprint(err)) {
			t.Errorf("%s: got %v, want %s", set, err, want)
		}
	}
	for set, want := range map[string]string{
		"replicas=3":                         "block",
		"witness.enabled=true":               "block",
		shards:                               "block",
		pair + ",allowOneCopy=true":          "shrink",
		pair + ",config.sync.policy=shrink":  "shrink",
		pair + ",config.sync.policy=block":   "block",
		pair + `,config.sync\.policy=shrink`: "shrink",
		pair + `,config.sync\.policy=shrink,allowOneCopy=true`: "shrink",
		pair + ",config.sync.k=1,allowOneCopy=true":            "shrink",
		shards + ",sharding.copies=2,allowOneCopy=true":        "shrink",
		group + ",allowOneCopy=true":                           "shrink",
		group + ",config.groups[0].sync.policy=shrink":         "shrink",
	} {
		for _, g := range loadPodConfig(t, run(t, "helm", "template", "db", chart, "--set", set), "db-0").GroupConfigs() {
			if g.Role != config.RoleWitness && g.Sync.Policy != want { // a witness has no policy
				t.Errorf("%s: group %s has the policy %s, want %s", set, g.Group, g.Sync.Policy, want)
			}
		}
	}
}

// Argo CD renders the chart again at each comparison, and runs the hooks before all else.
func TestGeneratedCredentialsRenderTheSame(t *testing.T) {
	need(t, "helm")
	args := []string{"template", "db", chart, "--set", "credentials.generate=true,insecureClients.enabled=true"}
	out := run(t, "helm", args...)
	if out != run(t, "helm", args...) || strings.Contains(out, "kind: Secret") {
		t.Errorf("the output differs from run to run, or has a Secret:\n%s", out)
	}
	weights := map[string]string{}
	for _, document := range strings.Split(out, "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct{ Annotations map[string]string }
		}
		must(t, yaml.Unmarshal([]byte(document), &object))
		if weight, ok := object.Metadata.Annotations["helm.sh/hook-weight"]; ok {
			weights[object.Kind] = weight
		}
	}
	if want := map[string]string{"ServiceAccount": "-2", "Role": "-2", "RoleBinding": "-2", "Job": "-1"}; !maps.Equal(weights, want) {
		t.Errorf("the hooks are %v, want %v", weights, want)
	}
	if want := `- from: [{"podSelector":{}}]`; !strings.Contains(out, want) {
		t.Errorf("the NetworkPolicy lacks %s", want)
	}
}

func TestGeneratedCredentialsFollowTheValues(t *testing.T) {
	need(t, "helm")
	long := strings.Repeat("a", 52)
	for set, want := range map[string]string{
		"config.sentinel.name=main":                                         `"--sentinel-name=main"`,
		"config.groups[0].name=default,config.groups[0].sentinel.name=main": `"--sentinel-name=main"`,
		"sharding.shards=1":                                                 "client: db-0.db.shop.svc:6379",
		"sharding.shards=1,domain=example":                                  "--domain=example",
		"fullnameOverride=" + long:                                          "labels: {app: " + long + "-credential}",
	} {
		out := run(t, "helm", "template", "db", chart, "--namespace", "shop", "--set", "credentials.generate=true,"+set)
		if !strings.Contains(out, want) {
			t.Errorf("%s: the output lacks %s", set, want)
		}
	}
}

func TestMistakesOfADependentChart(t *testing.T) {
	dir := copyExample(t)
	_, sidecar, _ := strings.Cut(run(t, "helm", "template", dir), "- name: repld-agent")
	if sidecar, _, _ = strings.Cut(sidecar, "containers:"); !strings.Contains(sidecar, "runAsUser: 10001") {
		t.Errorf("the sidecar takes the user of its pod:%s", sidecar)
	}
	check := func(want string, args ...string) {
		t.Helper()
		if _, err := try("helm", append([]string{"template", dir}, args...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	check("needs fullnameOverride", "--set", "repld.fullnameOverride=")
	check("not allowed", "--set", "credentials.renewal=a")
	for _, name := range []string{"agent", "agentVolume", "clientSecret", "saveCommand", "podLabels"} {
		must(t, os.WriteFile(dir+"/templates/wrong.yaml", []byte(`{{ include "repld.`+name+`" . }}`), 0o600))
		check("pass .Subcharts.repld")
	}
}

// The program accepts the chart's configuration of every pod, and the nodes of each group agree on
// the settings that must match.
func TestChartConfigurations(t *testing.T) {
	need(t, "helm")
	for _, values := range []string{
		`{"replicas": 2, "allowOneCopy": true, "forwardService": true, "archive": {"url": "file:///backup", "encrypted": true},
			"config": {"token": {"election": "900ms"}, "failover.lease": "400ms", "sentinel": {"name": "main"}, "sync": {"k": 1}}}`,
		`{"replicas": 2, "allowOneCopy": true,
			"config": {"groups": [{"name": "default"}, {"name": "orders", "client": {"tcp": ":6381"}}]}}`,
		`{"allowOneCopy": true,
			"config": {"groups": [{"name": "carts", "nodes": ["db-0", "db-1"]}, {"name": "orders", "client": {"tcp": ":6381"}}]}}`,
		`{"sharding": {"shards": 1}}`,
		`{"credentials": {"generate": true}}`,
		`{"replicas": 2, "allowOneCopy": true, "sharding": {"shards": 3, "firstNodes": 2}}`,
		`{"replicas": 7, "sharding": {"shards": 3, "firstNodes": 6}}`,
	} {
		out := run(t, "helm", "template", "db", chart, "--set", "witness.enabled=true", "--set-json", values)
		agreed := map[string]string{}
		groups := map[string][]string{}
		for _, node := range []string{"db-0", "db-1", "db-witness-0"} {
			c := loadPodConfig(t, out, node)
			groups[node] = c.GroupNames()
			for _, g := range c.GroupConfigs() {
				if g.HasToJoin() {
					continue // the node is not a member of this shard
				}
				for key, value := range g.ClusterWideSettings() {
					key = g.Group + " " + key
					if other, ok := agreed[key]; ok && other != value && !strings.Contains(key, doctor.PeerSetting) {
						t.Errorf("%s: %s is %q on %s, and %q on another node", values, key, value, node, other)
					}
					agreed[key] = value
				}
			}
		}
		if !slices.Equal(groups["db-0"], groups["db-witness-0"]) {
			t.Errorf("%s: the nodes have the groups %v", values, groups)
		}
	}
}

// loadPodConfig loads a pod's configuration from the chart's output.
func loadPodConfig(t *testing.T, manifest, pod string) *config.Config {
	t.Helper()
	for documents := yaml.NewDecoder(strings.NewReader(manifest)); ; {
		var object struct {
			Metadata struct{ Name string }
			Data     map[string]string
		}
		must(t, documents.Decode(&object))
		if object.Data == nil || object.Metadata.Name != pod[:len(pod)-2] {
			continue
		}
		file := filepath.Join(t.TempDir(), "repld.yml")
		must(t, os.WriteFile(file, []byte(object.Data["repld.yml"]), 0o600))
		env := map[string]string{"NODE": pod, "ANNOUNCE": pod + ":7600", "SENTINEL_ANNOUNCE": pod + ":26379", "TLS_CA": "/ca", "TLS_CERT": "/crt", "TLS_KEY": "/key"}
		if env["CLIENT_TLS_CERT"], env["CLIENT_TLS_KEY"] = "", ""; !strings.Contains(pod, "witness") {
			env["CLIENT_TLS_CERT"], env["CLIENT_TLS_KEY"] = "/crt", "/key"
		}
		for name, value := range env {
			t.Setenv("REPLD_"+name, value)
		}
		c, err := config.Load(config.LoadOptions{File: file, WithoutSecrets: true})
		if err != nil {
			t.Fatalf("%s: %v\n%s", pod, err, object.Data["repld.yml"])
		}
		return c
	}
}
