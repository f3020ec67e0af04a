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
	need(t, "kube-apiserver", "kubelet", "kubectl", "helm", "coredns", "containerd", "etcd", "openssl", "redis-cli")
	withImage(t, func(t *testing.T, image string) {
		t.Setenv("HOME", t.TempDir())
		t.Setenv("KUBECONFIG", "/run/kubeconfig")
		t.Setenv("CHART", "deploy/helm/repld") // for the manual's commands
		onFailure(t, "tail -n 8 /var/log/*.log")
		released := os.Getenv("RELEASED") // the built tree of the last release
		releasedImage := "localhost/repld:" + releasedTag
		run(t, "../../deploy/image/build.sh", released+"/bin", releasedImage)
		run(t, "testdata/kubernetes.sh", image, releasedImage, importRedisCLI(t))
		shell(t, ".", "helm template other "+chart+" --values testdata/values.yaml |"+
			"kubectl apply --dry-run=server --validate=strict --warnings-as-errors -f -")

		t.Run("example chart", testExampleChart)
		t.Run("shared cluster", testSharedCluster)
		t.Run("shared cluster with a sidecar", testSharedSidecar)
		t.Run("generated credentials", testGeneratedCredentials)
		t.Run("generate after an installation", testGenerateLater)
		t.Run("insecure clients", testInsecureClients)
		t.Run("generated shards", testGeneratedShards)
		t.Run("manifest", func(t *testing.T) {
			dir := deployAsDocumented(t, "Deploy with kubectl")
			o := appOptions(t, dir)
			o.Username, o.Password = "", strings.TrimSpace(read(t, dir+"/shop/repld-0/password"))
			o.Addrs, o.TLSConfig.Certificates = []string{"repld-active:6379"}, nil
			w := startWriter(t, redis.NewUniversalClient(o), 50*time.Millisecond)
			testPods(t, "repld", dir, w)
			updateWithPodDown(t, w, "repld", "repld-0", func() { shell(t, dir, documented(t, ownSecretPage, "Restart the pods")) })
		})
		t.Run("chart with a witness", func(t *testing.T) {
			dir := newDeployment(t, "../../deploy")
			shell(t, dir, pairInstallation(t)+",allowOneCopy=true")
			checkOwnKeyOnly(t, dir, "db-witness-0")
			w := startWriter(t, sentinelClient(t, dir, "shop"), 50*time.Millisecond)
			testPods(t, "db", dir, w)
			testNewGroup(t, dir, w)
		})
		t.Run("upgrade", func(t *testing.T) {
			dir, w := testUpgrade(t, released)
			testResize(t, dir, w)
		})
		// Only in 0.9.0 does a pair have sync.policy shrink unasked.
		t.Run("pair allows one copy", func(t *testing.T) { testPairAllowsOneCopy(t, released) })
		t.Run("pair gets a third data node", func(t *testing.T) { testPairGetsThirdNode(t, released) })
		t.Run("shards", testShards)
		t.Run("restore", testRestore)
	})
}

const ownSecretPage = "kubernetes-own-secret.md"

// deployAsDocumented runs an example of [ownSecretPage] in a new directory. The cluster is deleted
// when the test ends.
func deployAsDocumented(t *testing.T, heading string) (dir string) {
	dir = newDeployment(t, "../../deploy")
	shell(t, dir, documented(t, ownSecretPage, heading))
	return dir
}

// newDeployment returns a directory with a copy of deploy.
func newDeployment(t *testing.T, deploy string) (dir string) {
	dir = t.TempDir()
	run(t, "cp", "-r", deploy, dir)
	t.Cleanup(func() {
		shell(t, dir, `kubectl uncordon machine{1..3}; helm uninstall db counter --ignore-not-found
			kubectl delete --ignore-not-found -f deploy/kubernetes.yaml
			kubectl delete jobs,statefulsets,deployments --all
			kubectl delete pods --all --now; kubectl delete pvc,secrets --all`)
	})
	onFailure(t, `kubectl get pods,pvc -o wide; kubectl events | tail -n 30
		kubectl logs --prefix --all-containers --tail 30 -l app`)
	return dir
}

// sentinelClient returns a client for a master of the release db, with or without a witness.
func sentinelClient(t *testing.T, dir, master string) redis.UniversalClient {
	o := appOptions(t, dir)
	o.MasterName = master
	o.Addrs = []string{"db-0.db:26379", "db-1.db:26379", "db-2.db:26379", "db-witness-0.db-witness:26379"}
	return redis.NewUniversalClient(o)
}

func testPods(t *testing.T, release, dir string, w *writer) {
	first := release + "-0"
	active := func() string { return activeNode(t, "kubectl", "exec", first, "--", "replctl") }
	identity := func() string { return read(t, "/proc/"+podPID(t, first)+"/root/var/lib/repld/identity") }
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
	run(t, "kubectl", "delete", "pod", first)
	eventually(t, "kubectl", "exec", first, "--", "replctl", "wait")
	if identity() != before {
		t.Fatal("the new pod has another data directory")
	}

	lost := active()
	run(t, "kubectl", "delete", "pvc/data-"+lost, "pod/"+lost, "--timeout=3m")
	eventually(t, "kubectl", "exec", lost, "--", "replctl", "switchover", lost)
	w.verify(t, "a switchover to a pod that lost its volume")
}

// nodeProcesses returns the process ID of each pod's repld, by pod.
func nodeProcesses() map[string]string {
	all := map[string]string{}
	files, _ := filepath.Glob("/proc/[0-9]*/comm") // the pattern is valid
	for _, file := range files {
		if name, _ := os.ReadFile(file); string(name) != "repld\n" {
			continue
		}
		env, _ := os.ReadFile(filepath.Dir(file) + "/environ") // the process may have ended
		if _, rest, ok := strings.Cut(string(env), "REPLD_NODE="); ok {
			pod, _, _ := strings.Cut(rest, "\x00")
			all[pod] = filepath.Base(filepath.Dir(file))
		}
	}
	return all
}

// podPID returns the process ID of a pod's repld.
func podPID(t *testing.T, pod string) string {
	t.Helper()
	pid, ok := nodeProcesses()[pod]
	if !ok {
		t.Fatalf("%s has no process", pod)
	}
	return pid
}

func checkOwnKeyOnly(t *testing.T, dir, pod string) {
	t.Helper()
	keys, err := filepath.Glob("/proc/" + podPID(t, pod) + "/root/secret/*.key")
	must(t, err)
	if len(keys) != 1 || read(t, keys[0]) != read(t, filepath.Join(dir, "shop", pod, pod+".key")) {
		t.Errorf("%s has the keys %v, want only its own", pod, keys)
	}
}
