//go:build e2e

package deploy

import (
	"maps"
	"strings"
	"testing"
)

// pairInstallation returns the commands that install two data nodes and a witness. They end with
// the list of values.
func pairInstallation(t *testing.T) string {
	install := strings.TrimSpace(documented(t, ownSecretPage, "Deploy with Helm"))
	return strings.Replace(install, "db-2=db-2.db", "db-witness-0=db-witness-0.db-witness:witness --allow-one-copy", 1) +
		",replicas=2,witness.enabled=true"
}

// testPairAllowsOneCopy upgrades a pair, which the chart refuses until it has the value.
func testPairAllowsOneCopy(t *testing.T, released string) {
	dir, w := installReleased(t, released, pairInstallation(t))
	objects := func() string {
		return run(t, "kubectl", "get", "statefulsets,configmaps", "-o", "jsonpath={.items[*].spec}{.items[*].data}")
	}
	processes, before := nodeProcesses(), objects()
	upgrade := documented(t, "kubernetes.md", "Upgrade")
	refused(t, dir, upgrade, "Turn the witness into a data node")
	refused(t, dir, strings.Replace(upgrade, "--reset-then-reuse-values", "--reuse-values", 1), "allowOneCopy=true")
	if now := nodeProcesses(); !maps.Equal(now, processes) || objects() != before {
		t.Fatalf("a refused upgrade has changed an object; the processes were %v, and are %v", processes, now)
	}

	keepsQuorum(t, 3, func() { shell(t, dir, documented(t, "kubernetes.md", "Allow one copy")) })
	checkUpgraded(t, w)
	failOver(t, w)
}

// testPairGetsThirdNode replaces the witness on its own machine, in the upgrade.
func testPairGetsThirdNode(t *testing.T, released string) {
	dir, w := installReleased(t, released, pairInstallation(t))
	certificate, _, _ := strings.Cut(documented(t, ownSecretPage, "Add a node"), "helm upgrade")
	shell(t, dir, strings.ReplaceAll(certificate, "db-3", "db-2"))
	shell(t, dir, documented(t, "kubernetes.md", "Turn the witness into a data node"))
	checkUpgraded(t, w)
	eventually(t, "kubectl", "exec", "db-2", "--", "replctl", "switchover", "db-2")
	failOver(t, w)
}

// failOver kills the active of the release db, once there is no alarm.
func failOver(t *testing.T, w *writer) {
	run(t, "kill", "-KILL", podPID(t, activeOfGroup(t, "default")))
	w.verify(t, "killing the active")
}
