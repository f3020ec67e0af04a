//go:build e2e

package deploy

import (
	"crypto/tls"
	"os"
	"strings"
	"testing"
)

// assignedUser is the user that testdata/tenant.yaml gives to a pod that names none.
const assignedUser = "1000650000"

// asTenant calls [newDeployment] in the namespace of testdata/tenant.yaml. Until the test ends, all
// commands have only the rights of that namespace's admin.
func asTenant(t *testing.T) (dir string) {
	shell(t, ".", `kubectl apply -f testdata/tenant.yaml
		kubectl config set-context --current --namespace tenant`)
	t.Cleanup(func() { shell(t, ".", "kubectl config set-context --current --namespace default") })
	dir = newDeployment(t, "../../deploy")
	shell(t, dir, `token=$(kubectl create token team); cp $KUBECONFIG kubeconfig
		kubectl --kubeconfig kubeconfig config set-credentials admin --token "$token"`)
	t.Setenv("KUBECONFIG", dir+"/kubeconfig")
	refused(t, dir, "kubectl get nodes", "Forbidden")
	values := documentedBlock(t, "kubernetes.md", "In a shared cluster", "yaml")
	must(t, os.WriteFile(dir+"/shared.yaml", []byte(values), 0o600))
	return dir
}

// checkUser fails unless all three nodes run as a user.
func checkUser(t *testing.T, user string) {
	t.Helper()
	for _, pod := range []string{"db-0", "db-1", "db-2"} {
		status := read(t, "/proc/"+podPID(t, pod)+"/status")
		if !strings.Contains(status, "\nUid:\t"+user+"\t") {
			t.Errorf("%s does not run as %s:\n%s", pod, user, status)
		}
	}
}

// testSharedCluster installs, updates and restores a release as a tenant, with an assigned user and
// a bucket that has a private CA.
func testSharedCluster(t *testing.T) {
	dir := asTenant(t)
	// That of the API server is self-signed, and has the address of the control plane.
	cert, err := tls.LoadX509KeyPair("/run/kubernetes/api.crt", "/run/kubernetes/api.key")
	must(t, err)
	ca := documentedBlock(t, "kubernetes.md", "A bucket with a private CA", "yaml")
	must(t, os.WriteFile(dir+"/ca.yaml", []byte(ca), 0o600))
	shell(t, dir, `kubectl create configmap bucket-ca --from-file /run/kubernetes/api.crt
		kubectl create secret generic s3 \
			--from-literal=AWS_ACCESS_KEY_ID=test --from-literal=AWS_SECRET_ACCESS_KEY=test`)
	shell(t, dir, strings.TrimSpace(documented(t, "kubernetes.md", "Deploy with Helm"))+
		" --values shared.yaml --values ca.yaml"+
		" --set 'envFrom[0].secretRef.name=s3,archive.url="+serveBucket(t, cert)+"'")
	checkUser(t, assignedUser)
	first := readSecrets(t)
	w := startSecretWriter(t, first)
	w.verify(t, "the start")

	renew := documented(t, "kubernetes.md", "Renew")
	setPassword := func(password string) string {
		return `kubectl patch secret db-client -p '{"stringData": {"password": "` + password + "\"}}'\n"
	}
	refused(t, dir, setPassword("edited")+renew, "would not accept it")
	checkChanged(t, first, readSecrets(t), "db-client/password", 1)
	keepsQuorum(t, 3, func() { shell(t, dir, setPassword(first["db-client/password"])+renew) })
	w.verify(t, "an update")

	run(t, "kubectl", "exec", "db-0", "--", "replctl", "backup", "create")
	w.PauseDuring(func() {
		awaitArchive(t, "kubectl", "exec", "db-0", "--", "replctl")
		const save = `eval "$(helm get notes db | sed -n '/(umask/,/values.yaml)/p')"` + "\n"
		shell(t, dir, save+uninstall+`kubectl delete pvc --all; kubectl delete secrets -l repld.io/credentials
			kubectl delete secret/s3 configmap/bucket-ca`)
		shell(t, dir, documented(t, "kubernetes.md", "Restore"))
		restoreArchive(t, "kubectl", "exec", "db-0", "--", "replctl")
	})
	w.verify(t, "a restore")
}

// testSharedSidecar installs the example as a tenant, with a user of its choice.
func testSharedSidecar(t *testing.T) {
	dir := asTenant(t)
	shell(t, dir, `{ echo repld:; sed 's/^/  /' shared.yaml; } >parent.yaml
		rm -rf deploy/helm/counter/{charts,Chart.lock}
		`+strings.TrimSpace(documented(t, "kubernetes.md", "As a dependency"))+
		" --values parent.yaml --set repld.userId=4321,image="+redisCLIImage)
	checkUser(t, "4321")
	findCounter(t).verify(t, "the start")
}
