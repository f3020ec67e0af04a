//go:build e2e

package deploy

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// HAProxy sends no client to a standby before its first check, and keeps the sessions of an active
// whose health replies take longer than the interval of the checks.
func TestHAProxyWaitsForSlowChecks(t *testing.T) {
	need(t, "haproxy")
	addr := cluster.FreeAddr(t)
	config := strings.Replace(read(t, "../../deploy/haproxy.cfg"), "bind :6379", "bind "+addr, 1)
	var checksOfActive atomic.Int32
	for host, role := range map[string]string{"11": "standby", "12": "active", "13": "standby"} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/serving" {
				_, _ = io.WriteString(w, role+" "+r.RemoteAddr)
				return
			}
			<-time.After(700 * time.Millisecond) // the fault
			if role == "active" {
				checksOfActive.Add(1)
			} else {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		t.Cleanup(node.Close)
		at := node.Listener.Addr().String()
		_, port, _ := net.SplitHostPort(at)
		config = strings.Replace(config, "192.0.2."+host+":6379", at+" port "+port, 1)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	must(t, os.WriteFile(file, []byte(config), 0o600))
	proctest.Start(t, exec.Command("haproxy", "-db", "-f", file))

	client := http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	session := func() (string, error) {
		resp, err := client.Get("http://" + addr)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return string(text), err
	}
	var first string
	until(t, func() (err error) {
		first, err = session()
		return err
	})
	if !strings.HasPrefix(first, "active") {
		t.Fatalf("the first session is with a %s", first)
	}
	until(t, func() error {
		if now, err := session(); now != first {
			t.Fatalf("the session was with the %s, and is with %q: %v", first, now, err)
		}
		if checksOfActive.Load() < 3 {
			return errors.New("the active has had fewer than three checks")
		}
		return nil
	})
}
