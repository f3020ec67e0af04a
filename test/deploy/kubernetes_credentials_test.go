//go:build e2e

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// secrets has the values of the chart's Secrets, by SECRET/KEY.
type secrets map[string]string

func readSecrets(t *testing.T) secrets {
	var list struct {
		Items []struct {
			Metadata struct{ Name string }
			Data     map[string][]byte
		}
	}
	must(t, json.Unmarshal([]byte(run(t, "kubectl", "get", "secrets", "-l", "repld.io/credentials", "-o", "json")), &list))
	all := secrets{}
	for _, item := range list.Items {
		for key, value := range item.Data {
			all[item.Metadata.Name+"/"+key] = string(value)
		}
	}
	return all
}

// checkChanged fails unless n keys differ, all of which match pattern.
func checkChanged(t *testing.T, before, after secrets, pattern string, n int) {
	t.Helper()
	all := maps.Clone(before)
	maps.Copy(all, after)
	maps.DeleteFunc(all, func(key, _ string) bool {
		old, had := before[key]
		now, has := after[key]
		return had == has && old == now
	})
	changed := slices.Sorted(maps.Keys(all))
	expected := regexp.MustCompile("^(" + pattern + ")$")
	if len(changed) != n || slices.ContainsFunc(changed, func(key string) bool { return !expected.MatchString(key) }) {
		t.Errorf("these keys have changed: %v, want %d of %s", changed, n, pattern)
	}
}

// options returns the settings of a client that has only the application's Secret.
func (s secrets) options(t *testing.T) *redis.Options {
	o, err := redis.ParseURL(s["db-client/url"])
	must(t, err)
	if o.TLSConfig != nil {
		o.TLSConfig.ServerName, o.TLSConfig.RootCAs = "", x509.NewCertPool()
		o.TLSConfig.RootCAs.AppendCertsFromPEM([]byte(s["db-client/ca.crt"]))
		o.Dialer = (&tls.Dialer{NetDialer: &net.Dialer{Timeout: time.Second}, Config: o.TLSConfig}).DialContext
	}
	o.ReadTimeout = time.Second
	return o
}

func startSecretWriter(t *testing.T, s secrets) *writer {
	return startWriter(t, redis.NewClient(s.options(t)), 50*time.Millisecond)
}

// remedy returns the nth block of commands in a refusal, counted from 0.
func remedy(t *testing.T, refusal string, n int) string {
	t.Helper()
	blocks := regexp.MustCompile(`(?m)(^  kubectl .*\n?)+`).FindAllString(refusal, -1)
	if len(blocks) <= n {
		t.Fatalf("no remedy %d in: %s", n, refusal)
	}
	return blocks[n]
}

// refused runs a script that must fail with a text.
func refused(t *testing.T, dir, script, want string) {
	t.Helper()
	_, err := try("env", "--chdir", dir, "bash", "-ec", script)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want a refusal with %q", err, want)
	}
}

func jobLog(t *testing.T) string {
	return run(t, "kubectl", "logs", "-l", "app=db-credentials", "--tail=-1")
}

const (
	awaitUpdater = "kubectl rollout status deployment/db-updater --timeout 5m"
	uninstall    = "helm uninstall db --wait; kubectl delete pods --all --now\n"
)

// testGeneratedCredentials keeps one set of credentials through all that must not replace it.
func testGeneratedCredentials(t *testing.T) {
	dir := newDeployment(t, "../../deploy")
	shell(t, dir, `kubectl create secret generic s3 --from-literal=AWS_ACCESS_KEY_ID=test --from-literal=AWS_SECRET_ACCESS_KEY=test
		replctl backup keygen archive-key; kubectl create secret generic key --from-file archive-key; rm archive-key`)
	values := " --set 'envFrom[0].secretRef.name=s3,archive.encrypted=true,archive.keySecret=key,archive.url=" + serveBucket(t) + "'"
	install := strings.TrimSpace(documented(t, "kubernetes.md", "Deploy with Helm")) + values
	template := "helm template db deploy/helm/repld --set credentials.generate=true" + values

	shell(t, dir, template+" | kubectl apply -f -; "+awaitUpdater)
	first := readSecrets(t)
	w := startSecretWriter(t, first)
	unchanged := func(after string) {
		t.Helper()
		w.verify(t, after)
		checkChanged(t, first, readSecrets(t), "", 0)
	}
	unchanged("kubectl apply")
	checkRights(t)
	shell(t, dir, template+" | kubectl apply -f -\nkubectl delete jobs --all\n"+template+` | kubectl apply -f -
		kubectl wait jobs --all --for=condition=Complete --timeout=2m`)
	unchanged("applying again")

	shell(t, dir, template+" | kubectl delete -f -; kubectl delete pods --all --now\n"+install)
	unchanged("an installation on those volumes")
	_, save, _ := strings.Cut(run(t, "helm", "get", "notes", "db"), "(umask")
	save, _, _ = strings.Cut("(umask"+save, "\n\n")
	shell(t, dir, save+"\n"+uninstall+install)
	unchanged("uninstalling and installing")
	refused(t, dir, "helm upgrade db deploy/helm/repld --reset-values", "keep credentials.generate=true")

	saved := read(t, dir+"/db-saved.yaml")
	refused(t, dir, uninstall+"kubectl delete secrets -l repld.io/credentials\n"+install, "have served under them")
	refused(t, dir, save, "not found")
	if len(readSecrets(t)) > 0 || read(t, dir+"/db-saved.yaml") != saved {
		t.Fatal("there are new credentials, or the saved ones are gone")
	}
	shell(t, dir, remedy(t, jobLog(t), 0)+strings.Replace(install, "install", "upgrade --install", 1))
	unchanged("putting back lost Secrets")

	run(t, "kubectl", "exec", "db-0", "--", "replctl", "backup", "create")
	w.verify(t, "a backup")
	w.PauseDuring(func() {
		awaitArchive(t, "kubectl", "exec", "db-0", "--", "replctl")
		shell(t, dir, uninstall+"kubectl delete pvc,secrets --all")
		shell(t, dir, documented(t, "kubernetes.md", "Restore"))
		restoreArchive(t, "kubectl", "exec", "db-0", "--", "replctl")
	})
	unchanged("a restore into an empty cluster")
}

// testGenerateLater turns credentials.generate on while pods wait for their Secret.
func testGenerateLater(t *testing.T) {
	dir := newDeployment(t, "../../deploy")
	upgrade := "helm upgrade --install db $CHART --wait --set credentials.generate=true"
	refused(t, dir, "helm install db $CHART\n"+upgrade, "installed without credentials.generate")
	if len(readSecrets(t)) > 0 {
		t.Fatal("the refusal has made Secrets")
	}
	shell(t, dir, remedy(t, jobLog(t), 0)+upgrade)
	startSecretWriter(t, readSecrets(t)).verify(t, "the remedy")
}

// checkRights asks what the Job and the nodes may do with Secrets.
func checkRights(t *testing.T) {
	for question, want := range map[string]string{
		"db-credentials get secret/db-authority": "yes",
		"db-credentials get secret/s3":           "no",
		"db-credentials create secrets":          "no",
		"db-credentials list secrets":            "no",
		"db-credentials delete secret/db":        "no",
		"db get secret/db-authority":             "no",
	} {
		account, request, _ := strings.Cut(question, " ")
		args := append([]string{"auth", "can-i", "--as=system:serviceaccount:default:" + account}, strings.Fields(request)...)
		if got, _ := try("kubectl", args...); got != want { // no is also an exit code
			t.Errorf("%s: %q, want %s", question, got, want)
		}
	}
	if pods := run(t, "kubectl", "get", "pods", "-o", "jsonpath={..volumes}"); strings.Contains(pods, "db-authority") {
		t.Errorf("a pod mounts the authority: %s", pods)
	}
}

// testInsecureClients serves a client that has only a host, a port and a password.
func testInsecureClients(t *testing.T) {
	dir := installExample(t, ",repld.insecureClients.enabled=true,repld.replicas=2,repld.witness.enabled=true,repld.allowOneCopy=true")
	findCounter(t).verify(t, "the start of an agent without TLS")
	s := readSecrets(t)
	do := func(addr, user, password string, command ...any) error {
		c := redis.NewClient(&redis.Options{Addr: addr, Username: user, Password: password})
		defer c.Close()
		return c.Do(t.Context(), command...).Err()
	}
	service, password := s["db-client/host"]+":"+s["db-client/port"], s["db-client/password"]
	operator := strings.TrimSpace(s["db/password"])
	active := activeOfGroup(t, "default") + ".db:6379"
	for _, addr := range []string{service, active, "db-0.db:6380", "db-1.db:6380"} {
		until(t, func() error { return do(addr, "", password, "SET", "k", "v") })
		for want, err := range map[string]error{
			"NOPERM.*flushall": do(addr, "", password, "FLUSHALL"),
			"NOPERM.*config":   do(addr, "", password, "CONFIG", "SET", "slowlog-max-len", "10"),
			"NOAUTH":           do(addr, "", "", "GET", "k"),
			"WRONGPASS":        do(addr, "", operator, "GET", "k"),
		} {
			if !regexp.MustCompile(want).MatchString(fmt.Sprint(err)) {
				t.Errorf("%s: got %v, want %s", addr, err, want)
			}
		}
	}
	must(t, do(active, "operator", operator, "CONFIG", "SET", "slowlog-max-len", "10"))
	for key, value := range s {
		if strings.HasPrefix(key, "db-client/") && strings.Contains(value, operator) {
			t.Errorf("%s has the operator's password", key)
		}
	}
	if out := run(t, "kubectl", "exec", "db-0", "--", "repld", "print-config"); !regexp.MustCompile(`(?m)^tls:\n +ca: /secret/ca.crt`).MatchString(out) {
		t.Errorf("the peers use no TLS:\n%s", out)
	}
	run(t, "kubectl", "get", "networkpolicy", "db")

	refused(t, dir, "kubectl exec db-0 -- replctl user adopt app", "is a copy of app")
	// As under "Change a password", but with both edits at once.
	shell(t, dir, `kubectl patch secret db -p '{"stringData": {"users.acl": "user app on >edited ~* &* +@all -@admin"}}'
		kubectl patch secret db-client -p '{"stringData": {"password": "edited"}}'
		`+inParent.Replace(documented(t, "kubernetes.md", "Renew")))
	until(t, func() error { return do(service, "", "edited", "GET", "k") })
	if err := do(service, "", password, "GET", "k"); !redis.HasErrorPrefix(err, "WRONGPASS") {
		t.Errorf("the former password: %v", err)
	}
}

// testGeneratedShards follows the remedies that keep the data of shards under new credentials.
func testGeneratedShards(t *testing.T) {
	dir := newDeployment(t, "../../deploy")
	install := documented(t, "kubernetes.md", "Cluster mode")
	again := strings.Replace(install, "install", "upgrade --install", 1)
	refused(t, dir, "kubectl create secret generic db --from-literal=mine=1\n"+install, "did not make the Secret db")
	if data := run(t, "kubectl", "get", "secret", "db", "-o", "jsonpath={.data}"); data != `{"mine":"MQ=="}` || len(readSecrets(t)) > 0 {
		t.Fatalf("the refusal has written: %s", data)
	}
	shell(t, dir, "kubectl delete secret db\n"+again+documented(t, "kubernetes.md", "Save"))
	if info, err := os.Stat(dir + "/db-saved.yaml"); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the saved file: %v, %v", info, err)
	}
	connect := func() *redis.ClusterClient {
		o := readSecrets(t).options(t)
		c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{o.Addr}, Username: o.Username, Password: o.Password, Dialer: o.Dialer})
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	first := connect()
	until(t, func() error { return first.Set(t.Context(), "k", "v", 0).Err() })

	refused(t, dir, "kubectl delete secret db-client\n"+again, "Secrets are missing (db-client)")
	shell(t, dir, remedy(t, jobLog(t), 1)+again+awaitUpdater)
	second := connect()
	until(t, func() error { return second.Get(t.Context(), "k").Err() })
	if first.Options().Password == second.Options().Password {
		t.Error("the password is the same")
	}

	// A claim that is made from a snapshot has data, but no annotation.
	shell(t, dir, "kubectl annotate pvc data-db-2 repld.io/authority-; kubectl delete pod db-2")
	var refusal string
	until(t, func() (err error) {
		if refusal, err = try("kubectl", "logs", "db-2", "-c", "claim"); !strings.Contains(refusal, "does not say under which") {
			return fmt.Errorf("the init container says %q: %w", refusal, err)
		}
		return nil
	})
	if pid, ok := nodeProcesses()["db-2"]; ok {
		t.Errorf("db-2 runs as process %s", pid)
	}
	shell(t, dir, remedy(t, refusal, 0))
	eventually(t, "kubectl", "exec", "db-2", "--", "replctl", "wait", "--nodes")
	third := connect()
	until(t, func() error { return third.Get(t.Context(), "k").Err() })
}
