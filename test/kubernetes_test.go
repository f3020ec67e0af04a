package test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"repld/test/cluster"
)

// TestKubernetes: the configuration and the environment that the manifest gives each pod pass check-config, with the secrets that the page says how to make.
func TestKubernetes(t *testing.T) {
	text, err := os.ReadFile("../deploy/kubernetes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var config string
	var env []struct{ Name, Value string }
	kinds := map[string]int{}
	for all := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc struct {
			Kind string
			Data map[string]string
			Spec struct {
				Template struct {
					Spec struct {
						Containers []struct {
							Env []struct{ Name, Value string }
						}
					}
				}
			}
		}
		if err := all.Decode(&doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		kinds[doc.Kind]++
		switch doc.Kind {
		case "ConfigMap":
			config = doc.Data["repld.yml"]
		case "StatefulSet":
			env = doc.Spec.Template.Spec.Containers[0].Env
		}
	}
	if config == "" || len(env) == 0 || kinds["Service"] != 2 {
		t.Fatalf("the manifest has %v", kinds)
	}
	dir := t.TempDir()
	args := []string{"init", "shop", "--dir", filepath.Join(dir, "shop")}
	for _, pod := range []string{"repld-0", "repld-1", "repld-2"} {
		args = append(args, pod+"="+pod+".repld")
	}
	if out, err := exec.Command(cluster.Binary(t, "replctl"), args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for from, to := range map[string]string{"/data": filepath.Join(dir, "data"), "/usr/local/bin/replctl": cluster.Binary(t, "replctl")} {
		config = strings.ReplaceAll(config, from, to)
	}
	for _, pod := range []string{"repld-0", "repld-1", "repld-2"} {
		secret := filepath.Join(dir, "shop", pod)
		file := filepath.Join(dir, pod+".yml")
		if err := os.WriteFile(file, []byte(strings.ReplaceAll(config, "/secret", secret)), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(cluster.Binary(t, "repld"), "check-config", "--config", file)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "REPLD_NODE=" + pod}
		for _, v := range env[1:] {
			cmd.Env = append(cmd.Env, v.Name+"="+strings.NewReplacer("$(REPLD_NODE)", pod, "/secret", secret).Replace(v.Value))
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", pod, err, out)
		} else {
			t.Logf("%s: %s", pod, out)
		}
	}
}
