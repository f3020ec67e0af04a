//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
	"gopkg.in/yaml.v3"

	"repld/internal/testutil/cluster"
	"repld/internal/testutil/netns"
)

var podNames = []string{"repld-0", "repld-1", "repld-2"}

// manifest writes each pod's configuration from the manifest to dir/POD.yml, creates the secrets as
// documented, and returns each pod's environment.
func manifest(t *testing.T, dir string) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/kubernetes.yaml")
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
	args := []string{"init", "shop", "--dir", filepath.Join(dir, "shop")}
	for _, pod := range podNames {
		args = append(args, pod+"="+pod+".repld")
	}
	if out, err := exec.Command(cluster.Binary(t, "replctl"), args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	environments := map[string][]string{}
	for _, pod := range podNames {
		// There is no API server to label the pod.
		here := strings.NewReplacer("$(REPLD_NODE)", pod, "/secret", filepath.Join(dir, "shop", pod), "/data", filepath.Join(dir, pod), "/usr/local/bin/replctl", "/bin/true")
		if err := os.WriteFile(filepath.Join(dir, pod+".yml"), []byte(here.Replace(config)), 0o600); err != nil {
			t.Fatal(err)
		}
		environments[pod] = []string{"PATH=" + os.Getenv("PATH"), "REPLD_NODE=" + pod}
		for _, v := range env[1:] {
			environments[pod] = append(environments[pod], v.Name+"="+here.Replace(v.Value))
		}
	}
	return environments
}

// TestKubernetes checks that each pod's configuration in the manifest passes check-config.
func TestKubernetes(t *testing.T) {
	dir := t.TempDir()
	for pod, env := range manifest(t, dir) {
		cmd := exec.Command(cluster.Binary(t, "repld"), "check-config", "--config", filepath.Join(dir, pod+".yml"))
		cmd.Env = env
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", pod, err, out)
		}
	}
}

// pods runs the manifest's nodes as Kubernetes would: each start is on a different machine, and the
// DNS name is updated later.
type pods struct {
	t        *testing.T
	dir      string
	env      map[string][]string
	machines *netns.Net
	starts   int
	on       map[string]*netns.Host
	process  map[string]*exec.Cmd
}

func (p *pods) start(pod string) {
	p.t.Helper()
	p.on[pod] = p.machines.Host(strconv.Itoa(p.starts))
	p.starts++
	// Private name resolution for the pod.
	const own = `mount --bind "$0/hosts" /etc/hosts && mount --bind /dev/null /etc/resolv.conf && exec "$@"`
	cmd := p.on[pod].Command("unshare", "--mount", "sh", "-c", own, p.dir, cluster.Binary(p.t, "repld"), "--config", filepath.Join(p.dir, pod+".yml"))
	cmd.Env, cmd.Stderr = p.env[pod], &strings.Builder{}
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.process[pod] = cmd
	p.t.Cleanup(func() {
		if killProcess(cmd); p.t.Failed() {
			p.t.Logf("%s:\n%s", pod, cmd.Stderr)
		}
	})
	cluster.Until(p.t, waitLong, func() error { return p.probe(pod, "/livez") })
}

// publish points the pods' names at their current addresses and waits until all pods are ready.
func (p *pods) publish() {
	p.t.Helper()
	var names []byte
	for pod, h := range p.on {
		names = fmt.Appendf(names, "%s %s.repld\n", h.IP, pod)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "hosts"), names, 0o600); err != nil {
		p.t.Fatal(err)
	}
	for pod := range p.on {
		cluster.Until(p.t, waitLong, func() error { return p.probe(pod, "/readyz") })
	}
}

func (p *pods) probe(pod, path string) error {
	kubelet := http.Client{Timeout: waitLong, Transport: &http.Transport{DialContext: p.on[pod].Dial, DisableKeepAlives: true}}
	r, err := kubelet.Get("http://" + p.on[pod].IP + ":7680" + path)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s%s: %s", pod, path, r.Status)
	}
	return nil
}

// add adds n to a set on the active pod and checks that all earlier numbers are present.
func (p *pods) add(n int) (active string) {
	p.t.Helper()
	password, _ := os.ReadFile(filepath.Join(p.dir, "shop", podNames[0], "password"))
	cluster.Until(p.t, waitLong, func() (err error) {
		for _, active = range podNames {
			c := redis.NewClient(&redis.Options{Network: "unix", Addr: filepath.Join(p.dir, active, "client.sock"), Password: strings.TrimSpace(string(password)), MaxRetries: -1})
			defer c.Close()
			var has int
			if has, err = c.Eval(p.t.Context(), "redis.call('sadd', KEYS[1], ARGV[1]) return redis.call('scard', KEYS[1])", []string{"all"}, n).Int(); err != nil {
				continue
			}
			if has != n {
				p.t.Fatalf("%s has %d of %d writes", active, has, n)
			}
			return nil
		}
		return err
	})
	return active
}

// TestPods checks that no write is lost when names resolve late, each pod is evicted and returns
// with a new address, and the active loses its machine and volume. It waits only for /readyz.
func TestPods(t *testing.T) {
	p := &pods{t: t, dir: t.TempDir(), machines: netns.New(t, strings.Fields("0 1 2 3 4 5 6")...), on: map[string]*netns.Host{}, process: map[string]*exec.Cmd{}}
	p.env = manifest(t, p.dir)
	p.publish()
	for _, pod := range podNames {
		if p.start(pod); p.probe(pod, "/readyz") == nil {
			t.Errorf("%s is ready, and knows nobody", pod)
		}
	}
	p.publish()
	for i, pod := range podNames {
		p.add(i + 1)
		if err := errors.Join(p.process[pod].Process.Signal(syscall.SIGTERM), p.process[pod].Wait()); err != nil {
			t.Fatal(pod, err)
		}
		p.on[pod].Unplug(0)
		p.start(pod)
		p.publish()
	}
	active := p.add(4)
	p.on[active].Unplug(0)
	killProcess(p.process[active])
	if err := os.RemoveAll(filepath.Join(p.dir, active)); err != nil {
		t.Fatal(err)
	}
	p.start(active)
	p.publish()
	p.add(5)
}
