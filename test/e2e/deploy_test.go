//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// TestUnit checks that the systemd unit's sandboxing allows for hooks, which can be any program,
// and that check-config findings do not block a node that could start.
func TestUnit(t *testing.T) {
	t.Parallel()
	has := parseUnit(read(t, "../../deploy/repld.service"))
	if has["MemoryDenyWriteExecute"] != "" {
		t.Error("a hook that compiles while it runs (Node.js, Java) fails, and with it each promotion")
	}
	if !strings.HasPrefix(has["ExecStartPre"], "-") {
		t.Errorf("ExecStartPre=%s: after an upgrade a node would not start with what it started with before", has["ExecStartPre"])
	}
	for key, want := range map[string]string{
		"RuntimeDirectoryPreserve": "yes",
		"EnvironmentFile":          "-/etc/repld/",
		"After":                    "remote-fs.target time-sync.target",
		"ExecReload":               "/bin/sh ", // a minimal system has no /bin/kill
	} {
		if !strings.Contains(has[key], want) {
			t.Errorf("%s=%s lacks %q", key, has[key], want)
		}
	}
	if has["ExecStart"] == "" || has["User"] == "" {
		t.Errorf("that is no unit: %v", has)
	}
}

// TestUnitRestartsAfterCrash checks that a crash in the Go runtime does not end the node with the
// exit status that the unit excludes from restarts.
func TestUnitRestartsAfterCrash(t *testing.T) {
	t.Parallel()
	unit, dir := parseUnit(read(t, "../../deploy/repld.service")), t.TempDir()
	cmd := exec.Command("sh", "-c", `ulimit -c 0; exec "$@"`, "sh", cluster.Binary(t, "repld"), "--cluster", "shop", "--node", "a", "--data", dir, "--disk-reserve", "0")
	cmd.Env = strings.Fields(unit["Environment"])
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	cluster.Until(t, time.Minute, func() error {
		_, err := os.Stat(filepath.Join(dir, "admin.sock"))
		return err
	})
	_ = cmd.Process.Signal(syscall.SIGABRT) // the runtime treats it like a fatal error
	err := cmd.Wait()
	if status := strconv.Itoa(cmd.ProcessState.ExitCode()); err == nil || slices.Contains(strings.Fields(unit["RestartPreventExitStatus"]), status) {
		t.Errorf("systemd would not restart a node that ends with %v", err)
	}
}

// parseUnit returns the last value of each setting in a systemd unit.
func parseUnit(unit string) map[string]string {
	has := map[string]string{}
	for line := range strings.Lines(unit) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			has[key] = value
		}
	}
	return has
}

// copyDeployFile copies a file from deploy/ and applies the old, new replacement pairs.
func copyDeployFile(t *testing.T, name string, oldNew ...string) string {
	t.Helper()
	text := read(t, filepath.Join("../../deploy", name))
	for i := 0; i < len(oldNew); i += 2 {
		if !strings.Contains(text, oldNew[i]) {
			t.Fatalf("%s has no %q", name, oldNew[i])
		}
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(strings.NewReplacer(oldNew...).Replace(text)), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestUnitsVerified checks that systemd-analyze prints nothing about the units. It reports unknown
// settings only as warnings.
func TestUnitsVerified(t *testing.T) {
	t.Parallel()
	need(t, "systemd-analyze", "systemd")
	for name, program := range map[string]string{"repld": "repld", "repld-address": "repld-address", "repld-restart": "replctl", "repld-agent@": "repld"} {
		// The binary must exist.
		unit := copyDeployFile(t, name+".service", "/usr/local/bin/"+program, "/bin/true")
		for line := range strings.Lines(run(t, "systemd-analyze", "verify", unit)) {
			if strings.Contains(line, "repld") { // ignore the test machine's own units
				t.Error(line)
			}
		}
	}
}

// TestHAProxy checks that deploy/haproxy.cfg routes writes to the active and closes connections to
// a former active.
func TestHAProxy(t *testing.T) {
	t.Parallel()
	need(t, "haproxy", "haproxy")
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Sentinel: true, Web: true})
	a, next, addr := c.Node("a"), c.Node("c"), cluster.FreeAddr(t)
	a.MustPromote()
	server := func(n *cluster.Node) string {
		_, port, _ := net.SplitHostPort(n.Web)
		return n.TCP + " port " + port
	}
	config := copyDeployFile(t, "haproxy.cfg",
		"bind :6379", "bind "+addr, "192.0.2.11:6379", server(a), "192.0.2.12:6379", server(c.Node("b")), "192.0.2.13:6379", server(next))
	proctest.Start(t, exec.Command("haproxy", "-db", "-f", config))
	client := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1})
	defer client.Close()
	cluster.Until(t, time.Minute, func() error { return client.Set(t.Context(), "before", 1, 0).Err() })
	var idle net.Conn
	// All backends count as up until the first health check.
	cluster.Until(t, time.Minute, func() (err error) {
		if idle, err = net.Dial("tcp", addr); err != nil {
			return err
		}
		reply := make([]byte, 3)
		_, _ = io.WriteString(idle, "SET idle 1\r\n")
		if _, err := io.ReadFull(idle, reply); err != nil || string(reply) != "+OK" {
			_ = idle.Close()
			return fmt.Errorf("%q, %v", reply, err)
		}
		return nil
	})
	defer idle.Close()

	switchTo(t, a, next)
	_ = idle.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(idle); os.IsTimeout(err) {
		t.Error("a connection to the former active stays open")
	}
	cluster.Until(t, time.Minute, func() error { return client.Set(t.Context(), "after", 1, 0).Err() })
	if n, err := next.Redis().Exists(t.Context(), "before", "after").Result(); n != 2 {
		t.Errorf("c has %d of the keys: %v", n, err)
	}
}

// TestHAProxyFollowsMajority checks that deploy/haproxy.cfg keeps its connections to an active that
// has lost one standby, and closes them once it has lost the other, and with it its majority.
//
// Faults: W1 (power-off of one standby and then the other behind HAProxy)
func TestHAProxyFollowsMajority(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	need(t, "haproxy", "haproxy")
	c := cluster.Initialized(t, harness.Spec{
		Network: harness.Namespaces,
		Init: harness.Init{Flags: []string{"--also", "127.0.0.1"}, Settings: func(n *harness.Node) harness.Settings {
			return harness.Settings{ // only the proxy can close a connection within this test
				"admin.http": n.Host + ":7680", "failover.step_down": "10m", "heartbeat.suspect": "2s", "failover.lease": "2s",
			}
		}},
	})
	active, _ := c.WaitActive(0, waitLong)
	standbys := c.Others(active.Name)
	config := copyDeployFile(t, "haproxy.cfg",
		"192.0.2.11:6379", active.TCP, "192.0.2.12:6379", standbys[0].TCP, "192.0.2.13:6379", standbys[1].TCP)
	proctest.Start(t, c.ClientMachine().Command("haproxy", "-db", "-f", config))
	proxy := active.OverTLS(c.User("app"))
	proxy.Addr = "127.0.0.1:6379"
	client := c.Connect(proxy)
	var conn *redis.Conn
	// All backends count as up until the first health check.
	cluster.Until(t, waitLong, func() error {
		conn = client.Conn()
		err := conn.Incr(t.Context(), "count").Err()
		if err != nil {
			_ = conn.Close()
		}
		return err
	})
	defer conn.Close()

	standbys[0].PowerOff()
	cluster.Must(t, conn.Incr(t.Context(), "count").Err())
	cluster.Must(t, conn.Ping(t.Context()).Err())
	standbys[1].PowerOff()
	cluster.Until(t, waitLong, func() error {
		if err := conn.Ping(t.Context()).Err(); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			return errors.Join(errors.New("the connection is open"), err)
		}
		return nil
	})
	active.Kill() // it could not hand over
}

func switchTo(t *testing.T, from, to *cluster.Node) {
	t.Helper()
	to.WaitCaughtUp(from, time.Minute)
	expectReplctl(t, from, "", "switchover", to.Name)
}

// TestPointHere checks that the example hook points a provider's record at the active, even if the
// provider fails at first. A hook that runs late must not change the record.
func TestPointHere(t *testing.T) {
	t.Parallel()
	need(t, "curl", "curl")
	var record atomic.Value
	var calls atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 || r.Method != http.MethodPut || r.Header.Get("Authorization") != "Bearer test" {
			http.Error(w, "not now", http.StatusServiceUnavailable)
			return
		}
		body, _ := io.ReadAll(r.Body)
		record.Store(string(body))
	}))
	defer provider.Close()
	header := filepath.Join(t.TempDir(), "header")
	script, err := filepath.Abs("../../deploy/hooks/point-here")
	if err != nil || os.WriteFile(header, []byte("Authorization: Bearer test\n"), 0o600) != nil {
		t.Fatal("no files for the hook: ", err)
	}
	path := "PATH=" + filepath.Dir(cluster.Binary(t, "replctl")) + ":" + os.Getenv("PATH")
	// Env imitates an installation, where replctl finds its node without flags.
	hook := func(n *cluster.Node) []string {
		return []string{"/usr/bin/env", path, "REPLD_ADMIN_SOCKET=" + n.AdminSocket(), script, provider.URL, "of-" + n.Name, header}
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, ExtraConfig: func(n *cluster.Node) string {
		return fmt.Sprintf("hooks: {timeout: 1m, on_role_change: ['%s']}\n", strings.Join(hook(n), "', '"))
	}})
	points := func(n *cluster.Node) error {
		if got := record.Load(); got != `{"address": "of-`+n.Name+`"}` {
			return fmt.Errorf("the record is %v, and %s is the active", got, n.Name)
		}
		return nil
	}
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	cluster.Until(t, time.Minute, func() error { return points(a) })
	switchTo(t, a, b)
	cluster.Until(t, time.Minute, func() error { return points(b) })

	late := exec.CommandContext(t.Context(), hook(a)[0], hook(a)[1:]...)
	late.Stdin = strings.NewReader(`{"event":{"attrs":{"new":"active"}}}`)
	if out, err := late.CombinedOutput(); err != nil || points(b) != nil {
		t.Errorf("after a late hook of a: %v, %v\n%s", points(b), err, out)
	}
}
