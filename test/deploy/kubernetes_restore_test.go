//go:build e2e

package deploy

import (
	"crypto/tls"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// testRestore loses the release, its Secret and all volumes, and restores it by the manual.
func testRestore(t *testing.T) {
	dir := newDeployment(t, "../../deploy")
	run(t, "kubectl", "create", "secret", "generic", "s3",
		"--from-literal=AWS_ACCESS_KEY_ID=test", "--from-literal=AWS_SECRET_ACCESS_KEY=test")
	values := " --set 'envFrom[0].secretRef.name=s3,archive.url=" + serveBucket(t) + "'"
	install := strings.TrimSpace(documented(t, ownSecretPage, "Deploy with Helm")) + values
	shell(t, dir, install)
	w := startWriter(t, sentinelClient(t, dir, "shop"), 50*time.Millisecond)
	w.verify(t, "the start")
	run(t, "kubectl", "exec", "db-0", "--", "replctl", "backup", "create")
	w.verify(t, "a backup")

	w.PauseDuring(func() {
		awaitArchive(t, "kubectl", "exec", "db-0", "--", "replctl")
		shell(t, dir, `helm get values db -o yaml >db-values.yaml; helm uninstall db
			kubectl delete pods --all --now; kubectl delete pvc --all; kubectl delete secret db`)
		secret := documented(t, ownSecretPage, "Restore")
		_, start, _ := strings.Cut(documented(t, "kubernetes.md", "Restore"), "\n")
		shell(t, dir, secret+start)
		restoreArchive(t, "kubectl", "exec", "db-0", "--", "replctl")
	})
	w.verify(t, "a restore of all volumes")
	run(t, "kill", "-KILL", podPID(t, activeNode(t, "kubectl", "exec", "db-0", "--", "replctl")))
	w.verify(t, "killing the restored active")
}

// serveBucket serves an empty bucket on the control plane, and returns its URL. It uses TLS if it
// has a certificate.
func serveBucket(t *testing.T, certs ...tls.Certificate) string {
	objects := s3mem.New()
	must(t, objects.CreateBucket("backups"))
	server := httptest.NewUnstartedServer(gofakes3.New(objects).Server())
	must(t, server.Listener.Close())
	var err error
	server.Listener, err = net.Listen("tcp", "10.80.0.254:0")
	must(t, err)
	t.Cleanup(server.Close)
	url := "s3://backups?region=us-east-1&endpoint=" + server.Listener.Addr().String()
	if len(certs) == 0 {
		server.Start()
		return url + "&insecure=true"
	}
	server.TLS = &tls.Config{Certificates: certs}
	server.StartTLS()
	return url
}
