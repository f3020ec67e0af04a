//go:build e2e

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/testenv"
)

// TestKubernetes runs the manual's examples on a Kubernetes cluster with three kubelets.
func TestKubernetes(t *testing.T) {
	testenv.OptIn(t, "TEST_KUBERNETES", "start Kubernetes, as make test-kubernetes does")
	need(t, "kube-apiserver", "kubelet", "kubectl", "helm", "coredns", "containerd", "etcd", "openssl")
	withImage(t, func(t *testing.T, image string) {
		t.Setenv("HOME", t.TempDir())
		t.Setenv("KUBECONFIG", "/run/kubeconfig")
		onFailure(t, `tail -n 8 /var/log/*.log; kubectl get pods,pvc -o wide; kubectl events | tail -n 30
			kubectl logs --prefix --all-containers --tail 30 -l app.kubernetes.io/name=repld`)
		run(t, "testdata/kubernetes.sh", image)
		shell(t, ".", "helm template other "+chart+" --values testdata/values.yaml |"+
			"kubectl apply --dry-run=server --validate=strict --warnings-as-errors -f -")

		t.Run("manifest", func(t *testing.T) {
			dir := deployAsDocumented(t, "Deploy with kubectl")
			o := appOptions(t, dir)
			o.Username, o.Password = "", strings.TrimSpace(read(t, dir+"/shop/repld-0/password"))
			o.Addrs, o.TLSConfig.Certificates = []string{"repld-active:6379"}, nil
			testPods(t, "repld", dir, o)
			run(t, "kubectl", "delete", "-f", "../../deploy/kubernetes.yaml")
		})
		t.Run("chart with a witness", func(t *testing.T) {
			dir := deployAsDocumented(t, "Deploy with Helm")
			o := appOptions(t, dir)
			o.MasterName = "shop"
			o.Addrs = []string{"db-0.db:26379", "db-1.db:26379", "db-witness-0.db-witness:26379"}
			checkOwnKeyOnly(t, dir, "db-witness-0")
			testPods(t, "db", dir, o)
		})
	})
}

func deployAsDocumented(t *testing.T, heading string) (dir string) {
	dir = t.TempDir()
	run(t, "cp", "-r", "../../deploy", dir)
	shell(t, dir, documented(t, "platforms.md", heading))
	return dir
}

func testPods(t *testing.T, release, dir string, o *redis.UniversalOptions) {
	first := release + "-0"
	active := func() string { return activeNode(t, "kubectl", "exec", first, "--") }
	identity := func() string { return read(t, "/proc/"+podPID(t, first)+"/root/var/lib/repld/identity") }
	w := startWriter(t, redis.NewUniversalClient(o), 50*time.Millisecond)
	w.verify(t, "the start")
	checkOwnKeyOnly(t, dir, first)
	run(t, "kubectl", "wait", "pdb/"+release, "--for=jsonpath={.status.disruptionsAllowed}=1")

	run(t, "kill", "-KILL", podPID(t, active()))
	w.verify(t, "killing the active")
	until(t, func() error {
		want := "pod/" + active()
		if got := run(t, "kubectl", "get", "pods", "-o", "name", "-l", "repld.io/role=active,app="+release); got != want {
			return fmt.Errorf("labeled as active: %q, want %s", got, want)
		}
		return nil
	})

	before := identity()
	run(t, "kubectl", "rollout", "restart", "statefulset/"+release)
	run(t, "kubectl", "rollout", "status", "statefulset/"+release, "--timeout=5m")
	w.verify(t, "a rolling restart")
	if identity() != before {
		t.Fatal("the new pod has another data directory")
	}

	lost := active()
	run(t, "kubectl", "delete", "pvc/data-"+lost, "pod/"+lost, "--timeout=3m")
	eventually(t, "kubectl", "exec", lost, "--", "replctl", "switchover", lost)
	w.verify(t, "a switchover to a pod that lost its volume")
}

// podPID returns the process ID of a pod's repld.
func podPID(t *testing.T, pod string) string {
	t.Helper()
	for pid := range strings.FieldsSeq(run(t, "pgrep", "-x", "repld")) {
		env, _ := os.ReadFile("/proc/" + pid + "/environ") // the process may have ended
		if strings.Contains(string(env), "REPLD_NODE="+pod+"\x00") {
			return pid
		}
	}
	t.Fatalf("%s has no process", pod)
	return ""
}

func checkOwnKeyOnly(t *testing.T, dir, pod string) {
	t.Helper()
	keys, err := filepath.Glob("/proc/" + podPID(t, pod) + "/root/secret/*.key")
	must(t, err)
	if len(keys) != 1 || read(t, keys[0]) != read(t, filepath.Join(dir, "shop", pod, pod+".key")) {
		t.Errorf("%s has the keys %v, want only its own", pod, keys)
	}
}
