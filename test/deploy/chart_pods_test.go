//go:build e2e

package deploy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

type securityContext struct {
	RunAsUser  int `yaml:"runAsUser"`
	RunAsGroup int `yaml:"runAsGroup"`
	FSGroup    int `yaml:"fsGroup"`
}

type named struct{ Name string }

type container struct {
	Name, Image     string
	SecurityContext securityContext `yaml:"securityContext"`
	Resources       struct{ Limits map[string]string }
	VolumeMounts    []named `yaml:"volumeMounts"`
}

type podTemplate struct {
	Metadata struct{ Labels, Annotations map[string]any }
	Spec     struct {
		SecurityContext securityContext `yaml:"securityContext"`
		InitContainers  []container     `yaml:"initContainers"`
		Containers      []container
		Volumes         []named
	}
}

// copyExample returns a copy of the chart counter that has this chart as its dependency.
func copyExample(t *testing.T) (dir string) {
	need(t, "helm")
	dir = t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(chart+"/../counter")))
	must(t, os.RemoveAll(dir+"/charts"))
	must(t, os.CopyFS(dir+"/charts/repld", os.DirFS(chart)))
	return dir
}

// renderPods returns the five pods of the example with a witness, by their label app.
func renderPods(t *testing.T, dir, values string) map[string]podTemplate {
	t.Helper()
	out := run(t, "helm", "template", "counter", dir,
		"--set", "repld.witness.enabled=true", "--set-json", "repld="+values)
	pods := map[string]podTemplate{}
	for documents := yaml.NewDecoder(strings.NewReader(out)); ; {
		var object struct {
			Spec struct{ Template *podTemplate }
		}
		err := documents.Decode(&object)
		if errors.Is(err, io.EOF) {
			break
		}
		must(t, err)
		if pod := object.Spec.Template; pod != nil {
			pods[fmt.Sprint(pod.Metadata.Labels["app"])] = *pod
		}
	}
	if len(pods) != 5 {
		t.Fatalf("the pods are %v", pods)
	}
	return pods
}

func (p podTemplate) containers() []container {
	return slices.Concat(p.Spec.InitContainers, p.Spec.Containers)
}

func TestValuesReachEveryPod(t *testing.T) {
	limits := `{"limits": {"cpu": 1, "memory": "1Gi"}}`
	pods := renderPods(t, copyExample(t), `{
		"podLabels": {"team": 12345678, "app": "mine", "app.kubernetes.io/name": "repld"},
		"podAnnotations": {"scrape": true, "gone": null},
		"extraVolumes": [{"name": "ca", "configMap": {"name": "ca"}}],
		"extraVolumeMounts": [{"name": "ca", "mountPath": "/ca"}],
		"resources": `+limits+`, "witness": {"resources": `+limits+`},
		"helperResources": `+limits+`, "agentResources": `+limits+`}`)
	for app, pod := range pods {
		if m := pod.Metadata; m.Labels["team"] != "12345678" || m.Annotations["scrape"] != "true" ||
			m.Annotations["gone"] != nil || !slices.Contains(pod.Spec.Volumes, named{"ca"}) {
			t.Errorf("%s has %v and the volumes %v", app, m, pod.Spec.Volumes)
		}
		isNode := app == "db" || app == "db-witness"
		if (pod.Metadata.Labels["app.kubernetes.io/name"] == "repld") != isNode {
			t.Errorf("the disruption budget is wrong about %s", app)
		}
		for _, c := range pod.containers() {
			if c.Name == "counter" {
				continue // the application's own
			}
			if l := c.Resources.Limits; l["cpu"] != "1" || l["memory"] != "1Gi" ||
				!slices.Contains(c.VolumeMounts, named{"ca"}) {
				t.Errorf("%s has the container %+v", app, c)
			}
		}
	}
}

func TestUserReachesEveryContainer(t *testing.T) {
	dir := copyExample(t)
	for values, want := range map[string]securityContext{
		`{}`:                                {10001, 10001, 10001},
		`{"userId": null, "groupId": null}`: {10001, 10001, 10001}, // as with --reuse-values
		`{"userId": 1000650000}`:            {1000650000, 1000650000, 1000650000},
		`{"userId": 7, "groupId": 8}`:       {7, 8, 8},
		`{"userId": "auto"}`:                {},
	} {
		for app, pod := range renderPods(t, dir, values) {
			inPod, inContainer := want, securityContext{}
			if app == "counter" { // the pod is the application's
				inPod, inContainer = inContainer, securityContext{want.RunAsUser, want.RunAsGroup, 0}
			}
			if got := pod.Spec.SecurityContext; got != inPod {
				t.Errorf("%s: %s has %+v", values, app, got)
			}
			for _, c := range pod.containers() {
				if c.SecurityContext != inContainer {
					t.Errorf("%s: %s of %s has %+v", values, c.Name, app, c.SecurityContext)
				}
			}
		}
	}
}

// helm upgrade --reuse-values adds no default of a later values.yaml.
func TestResourcesWithoutTheirDefaults(t *testing.T) {
	dir := copyExample(t)
	values := dir + "/charts/repld/values.yaml"
	run(t, "sed", "-i", "/^helperResources:/,/^$/d", values)
	pods := renderPods(t, dir, `{"helperResources": {"limits": {"cpu": 1}}}`)
	helper := pods["db-updater"].containers()[0].Resources.Limits
	agent := pods["counter"].containers()[0].Resources.Limits
	if helper["cpu"] != "1" || helper["memory"] != "128Mi" || agent["memory"] != "512Mi" {
		t.Errorf("the updater has the limits %v, and the agent %v", helper, agent)
	}
}

func TestUpdaterIsNeverOlderThanTheChart(t *testing.T) {
	dir := copyExample(t)
	for values, want := range map[string]string{
		`{"image": {"tag": "0.8.0"}}`:                                  release(t),
		`{"updater": {"imageTag": "v0.8.0-own"}}`:                      release(t),
		`{"image": {"tag": "99.0.0"}}`:                                 "99.0.0",
		`{"image": {"tag": "2026.01.02"}}`:                             "2026.01.02",
		`{"image": {"tag": "0.8.0"}, "updater": {"imageTag": "main"}}`: "main",
	} {
		got := renderPods(t, dir, values)["db-updater"].containers()[0].Image
		if got != "localhost/repld:"+want {
			t.Errorf("%s: got %s, want the tag %s", values, got, want)
		}
	}
}
