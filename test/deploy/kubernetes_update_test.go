//go:build e2e

package deploy

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// keepsQuorum runs update, and fails if more than one of the cluster's nodes is ever without a
// process meanwhile, or if one of them still has its old process afterwards.
func keepsQuorum(t *testing.T, nodes int, update func()) {
	t.Helper()
	before := nodeProcesses()
	ctx, stop := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			if running := nodeProcesses(); len(running) < nodes-1 {
				t.Errorf("of %d nodes, only these run: %v", nodes, running)
				return
			}
		}
	})
	defer watching.Wait()
	defer stop()
	update()
	for pod, pid := range nodeProcesses() {
		if before[pod] == pid {
			t.Errorf("%s was not updated", pod)
		}
	}
}

func podField(pod, path string) (string, error) {
	return try("kubectl", "get", "pod", pod, "-o", "jsonpath={"+path+"}")
}

// updateWithPodDown keeps one of three pods from running and calls update, which must return only
// once all pods are updated. The other two must keep running until that pod is back.
func updateWithPodDown(t *testing.T, w *writer, release, down string, update func()) {
	eventually(t, "kubectl", "exec", down, "--", "replctl", "may-stop")
	machine, err := podField(down, ".spec.nodeName")
	must(t, err)
	run(t, "kubectl", "cordon", machine) // the pod's volume is there
	run(t, "kubectl", "delete", "pod", down)
	w.verify(t, "stopping "+down)
	const revision = ".metadata.labels.controller-revision-hash"
	outdated, err := podField(down, revision)
	must(t, err)
	healthy := nodeProcesses()
	for pod := range healthy {
		if out, err := try("kubectl", "exec", pod, "--", "replctl", "may-stop"); err == nil || !strings.Contains(out, down+" does not answer") {
			t.Errorf("may-stop on %s: %s, %v", pod, out, err)
		}
	}
	keepsQuorum(t, 3, func() {
		var updating sync.WaitGroup
		defer updating.Wait()
		updating.Go(update)
		defer run(t, "kubectl", "uncordon", machine)
		until(t, func() error { // the updater replaces the pod that is down, and then waits for it
			if now, err := podField(down, revision); err != nil || now == outdated {
				return fmt.Errorf("%s has the revision %q: %w", down, now, err)
			}
			log, _ := try("kubectl", "logs", "deployment/"+release+"-updater", "--tail=1")
			if !strings.Contains(log, down+" is not ready") {
				return fmt.Errorf("the updater says %s", log)
			}
			return nil
		})
		w.verify(t, "starting an update while "+down+" is down")
		if now := nodeProcesses(); !maps.Equal(now, healthy) {
			t.Errorf("while %s is down, the processes have changed from %v to %v", down, healthy, now)
		}
	})
	w.verify(t, "the update")
}

// testNewGroup adds a group and the forwarding Service to the release db while its witness is down.
func testNewGroup(t *testing.T, dir string, w *writer) {
	upgrade := strings.TrimSpace(documented(t, "kubernetes.md", "Groups")) + " --set forwardService=true"
	updateWithPodDown(t, w, "db", "db-witness-0", func() { shell(t, dir, upgrade) })
	orders := startWriter(t, sentinelClient(t, dir, "orders"), 50*time.Millisecond)
	o := appOptions(t, dir)
	o.Addrs = []string{"db-forward:6380"}
	forwarded := startWriter(t, redis.NewUniversalClient(o), 50*time.Millisecond)
	orders.verify(t, "adding the group orders")
	forwarded.verify(t, "connecting to db-forward")

	run(t, "kill", "-KILL", podPID(t, activeOfGroup(t, "orders")))
	orders.verify(t, "killing the active of orders")
	forwarded.verify(t, "that, on db-forward")
}

func activeOfGroup(t *testing.T, group string) string {
	return activeNode(t, "kubectl", "exec", "db-0", "--", "replctl", "--group", group)
}

// releasedTag is the tag of the last release's image. Its version would not do, because this
// checkout has the same one until the next release.
const releasedTag = "released"

// testUpgrade upgrades a cluster from the chart and image of a release.
func testUpgrade(t *testing.T, released string) (string, *writer) {
	install := strings.TrimSpace(documented(t, ownSecretPage, "Deploy with Helm"))
	dir, w := installReleased(t, released, install+",antiAffinity.required=false")
	upgrade := func() {
		keepsQuorum(t, 3, func() { shell(t, dir, documented(t, "kubernetes.md", "Upgrade")) })
		checkUpgraded(t, w)
	}
	upgrade()
	keepsQuorum(t, 3, func() { shell(t, dir, "helm rollback db --wait --timeout 10m") })
	w.verify(t, "the rollback")
	images := run(t, "kubectl", "get", "pods", "-l", "app=db", "-o", "jsonpath={..containers[0].image}")
	if strings.Count(images, ":"+releasedTag) != 3 {
		t.Errorf("after the rollback, the pods run %s", images)
	}
	upgrade()
	return dir, w
}

// installReleased runs install with the chart of a release, and then puts this chart in its place.
func installReleased(t *testing.T, released, install string) (string, *writer) {
	dir := newDeployment(t, released+"/deploy")
	// The value image.tag would outlast the upgrade. The updater knows a chart by its version.
	run(t, "sed", "-i", "-e", "s/^appVersion: .*/appVersion: "+releasedTag+"/",
		"-e", "s/^version: .*/&-"+releasedTag+"/", dir+"/deploy/helm/repld/Chart.yaml")
	shell(t, dir, install)
	w := startWriter(t, sentinelClient(t, dir, "shop"), 50*time.Millisecond)
	w.verify(t, "the start of the last release")
	run(t, "rm", "-r", dir+"/deploy")
	run(t, "cp", "-r", "../../deploy", dir)
	return dir, w
}

func checkUpgraded(t *testing.T, w *writer) {
	w.verify(t, "the upgrade")
	images := run(t, "kubectl", "get", "pods", "-o", "jsonpath={..containers[*].image}")
	if strings.Contains(images, ":"+releasedTag) {
		t.Errorf("the pods run %s", images)
	}
}

// testResize adds and removes a node, and grows the volumes.
func testResize(t *testing.T, dir string, w *writer) {
	keepsQuorum(t, 3, func() { shell(t, dir, documented(t, ownSecretPage, "Add a node")) })
	eventually(t, "kubectl", "exec", "db-3", "--", "replctl", "switchover", "db-3")
	w.verify(t, "a switchover to the new node")

	_, err := try("helm", "upgrade", "db", chart, "--reuse-values", "--set", "replicas=3")
	if err == nil || !strings.Contains(err.Error(), "replctl node remove db-3") {
		t.Errorf("fewer replicas than voters: %v", err)
	}
	keepsQuorum(t, 3, func() { shell(t, dir, documented(t, "kubernetes.md", "Remove a node")) })
	w.verify(t, "removing a node")
	activeOfGroup(t, "default") // waits until there is no alarm

	_, err = try("helm", "upgrade", "db", chart, "--reuse-values", "--set", "storage.size=40Gi")
	if err == nil || !strings.Contains(err.Error(), "Grow the volumes") {
		t.Errorf("another size: %v", err)
	}
	before := nodeProcesses()
	shell(t, dir, documented(t, "kubernetes.md", "Grow the volumes"))
	w.verify(t, "growing the volumes")
	sizes := run(t, "kubectl", "get", "pvc", "-l", "app=db", "-o", "jsonpath={..spec.resources.requests.storage}")
	if now := nodeProcesses(); sizes != "40Gi 40Gi 40Gi" || !maps.Equal(now, before) {
		t.Errorf("the claims have %s; the processes were %v, and are %v", sizes, before, now)
	}
	run(t, "helm", "upgrade", "db", chart, "--reuse-values", "--set", "updater.enabled=false")
}

// testShards restarts the pods of a sharded cluster.
func testShards(t *testing.T) {
	dir := deployAsDocumented(t, "Cluster mode")
	o := appOptions(t, dir)
	o.Addrs = []string{"db-0.db:6379", "db-1.db:6379", "db-2.db:6379"}
	o.Username, o.Password = "", strings.TrimSpace(read(t, dir+"/shop/db-0/password"))
	options := o.Cluster()
	options.ClusterStateReloadInterval = time.Second
	w := startWriter(t, redis.NewClusterClient(options), 50*time.Millisecond)
	w.verify(t, "the start")
	keepsQuorum(t, 3, func() {
		shell(t, dir, strings.ReplaceAll(documented(t, ownSecretPage, "Restart the pods"), "repld", "db"))
	})
	w.verify(t, "a rolling restart")
}
