//go:build e2e

package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/freeport"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// Exit codes of an OCF agent.
const (
	ocfSuccess         = 0
	ocfFailed          = 1
	ocfBadArguments    = 2
	ocfNotRunning      = 7
	ocfRunningPromoted = 8
	ocfFailedPromoted  = 9
)

// agent is Pacemaker's view of a node.
type agent struct {
	t          *testing.T
	dir        string
	name       string
	promotable bool
	timeout    time.Duration
}

func newAgent(t *testing.T, name, config string, promotable bool) *agent {
	t.Helper()
	if _, err := os.Stat("/usr/lib/ocf/lib/heartbeat/ocf-shellfuncs"); err != nil {
		testenv.Missing(t, "resource-agents", "%v", err)
	}
	a := &agent{t: t, dir: t.TempDir(), name: name, promotable: promotable, timeout: time.Minute}
	if err := os.WriteFile(a.file("repld.yml"), []byte(strings.ReplaceAll(config, "DIR", a.dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		a.expect("stop", ocfSuccess)
		if log, _ := os.ReadFile(a.file("log")); t.Failed() {
			t.Logf("node %s:\n%s", name, log)
		}
	})
	return a
}

func (a *agent) file(name string) string { return filepath.Join(a.dir, name) }

// environment returns the variables through which Pacemaker describes the resource to the agent.
func (a *agent) environment() []string {
	a.t.Helper()
	me, err := user.Current()
	if err != nil {
		a.t.Fatal(err)
	}
	return append(os.Environ(), "OCF_ROOT=/usr/lib/ocf", "OCF_RESOURCE_INSTANCE="+a.name, "OCF_RESOURCE_TYPE=repld", "HA_RSCTMP="+a.dir, "HA_LOGFILE="+a.file("agent"),
		"OCF_RESKEY_CRM_meta_promotable="+fmt.Sprint(a.promotable), "OCF_RESKEY_CRM_meta_timeout="+fmt.Sprint(a.timeout.Milliseconds()),
		"OCF_RESKEY_config="+a.file("repld.yml"), "OCF_RESKEY_user="+me.Username, "OCF_RESKEY_log="+a.file("log"), "OCF_RESKEY_path="+binaries(a.t))
}

func (a *agent) expect(action string, want int) {
	a.t.Helper()
	cmd := exec.Command("../../deploy/ocf/repld", action)
	cmd.Env = a.environment()
	out, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	if err != nil && !errors.As(err, &ended) {
		a.t.Fatal(err)
	}
	if got := cmd.ProcessState.ExitCode(); got != want {
		a.t.Errorf("%s of %s ends with %d, want %d:\n%s", action, a.name, got, want, out)
	}
}

// TestAgentMovesANode tests a single node whose data directory moves between hosts.
func TestAgentMovesANode(t *testing.T) {
	a := newAgent(t, "shop", "cluster: shop\nnode: a\ndata: DIR/data\nclient: {socket: DIR/client}\nadmin: {socket: DIR/admin}\n", false)
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: a.file("client")})
	defer func() { _ = client.Close() }()
	a.expect("monitor", ocfNotRunning)
	a.expect("stop", ocfSuccess) // already stopped
	a.expect("start", ocfSuccess)
	a.expect("start", ocfSuccess)
	a.expect("monitor", ocfSuccess)
	if err := client.Set(t.Context(), "key", "kept", 0).Err(); err != nil {
		t.Fatal(err)
	}
	a.expect("stop", ocfSuccess)
	a.expect("monitor", ocfNotRunning)
	a.expect("start", ocfSuccess)
	if got, err := client.Get(t.Context(), "key").Result(); got != "kept" {
		t.Errorf("after a move: %q, %v", got, err)
	}
}

func freeAddr(t *testing.T) string {
	l, err := freeport.Listen()
	must(t, err)
	must(t, l.Close())
	return l.Addr().String()
}

// newPair returns the two agents of a promotable resource.
func newPair(t *testing.T) (a, b *agent) {
	addrs := fmt.Sprintf("peers:\n  - {name: a, addr: %q}\n  - {name: b, addr: %q}\n", freeAddr(t), freeAddr(t))
	config := func(name string) string {
		return "cluster: shop\nnode: " + name + "\ndata: DIR/data\nclient: {socket: DIR/client}\nadmin: {socket: DIR/admin}\nfailover: {mode: manual}\ninsecure: true\n" + addrs
	}
	return newAgent(t, "a", config("a"), true), newAgent(t, "b", config("b"), true)
}

// TestAgentChoosesTheActive runs one node per host and lets Pacemaker choose the active.
func TestAgentChoosesTheActive(t *testing.T) {
	a, b := newPair(t)
	a.expect("start", ocfSuccess)
	b.expect("start", ocfSuccess)
	a.expect("monitor", ocfSuccess)
	a.expect("promote", ocfSuccess)
	a.expect("promote", ocfSuccess)
	a.expect("monitor", ocfRunningPromoted)
	b.expect("monitor", ocfSuccess)
	write := func(at *agent, key string) {
		t.Helper()
		client := redis.NewClient(&redis.Options{Network: "unix", Addr: at.file("client")})
		defer func() { _ = client.Close() }()
		if err := client.Set(t.Context(), key, key, 0).Err(); err != nil {
			t.Error(err)
		}
	}
	write(a, "before")
	a.expect("demote", ocfSuccess)
	a.expect("demote", ocfSuccess)
	a.expect("monitor", ocfSuccess)
	b.expect("promote", ocfSuccess)
	b.expect("monitor", ocfRunningPromoted)
	write(b, "after")
}

// TestAgentConformance checks that the agent passes the OCF conformance test as a promotable
// resource.
func TestAgentConformance(t *testing.T) {
	t.Parallel()
	need(t, "ocf-tester", "xmllint")
	a, b := newPair(t)
	b.expect("start", ocfSuccess)
	public, err := os.MkdirTemp("", "ocf") // the tester also runs the agent as user "nobody"
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.RemoveAll(public) }()
	run(t, "chmod", "755", public)
	run(t, "install", "../../deploy/ocf/repld", public)
	cmd := exec.Command("ocf-tester", "-n", a.name, filepath.Join(public, "repld"))
	cmd.Env = a.environment()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The agent runs a witness and a lagged standby, promotes neither, and covers all groups.
func TestAgentCoversWholeNode(t *testing.T) {
	t.Parallel()
	common := fmt.Sprintf(`cluster: shop
data: DIR/data
admin: {socket: DIR/admin}
insecure: true
token: {store: raft}
groups: [{name: x}, {name: y}]
peers: [{name: a, addr: %q}, {name: b, addr: %q, mode: lagged}, {name: w, addr: %q, role: witness}]
`, freeAddr(t), freeAddr(t), freeAddr(t))
	a := newAgent(t, "a", common+"node: a", true)
	b := newAgent(t, "b", common+"node: b\nmode: lagged\napply_delay: 1h", true)
	w := newAgent(t, "w", common+"node: w\nrole: witness", true)
	a.expect("start", ocfSuccess)
	for _, other := range []*agent{w, b} {
		other.expect("start", ocfSuccess)
		other.expect("promote", ocfFailed)
		other.expect("monitor", ocfSuccess)
	}
	a.expect("promote", ocfSuccess)
	a.expect("monitor", ocfRunningPromoted)
	run(t, binaries(t)+"/replctl", "--config", a.file("repld.yml"), "demote", "--group", "y")
	a.expect("monitor", ocfFailedPromoted)
	a.expect("demote", ocfSuccess)
	a.expect("monitor", ocfSuccess)

	automatic := newAgent(t, "a", common+"node: a\nfailover: {mode: automatic}", true)
	automatic.expect("validate-all", ocfBadArguments)
}

// The agent finds a node that it has not started, and ends each action although that is frozen.
func TestAgentStopsForeignNode(t *testing.T) {
	t.Parallel()
	a := newAgent(t, "shop", "cluster: shop\nnode: a\ndata: DIR/data\n", false)
	config := "--config=" + a.file("repld.yml")
	node := proctest.Start(t, exec.Command(binaries(t)+"/repld", config))
	eventually(t, binaries(t)+"/replctl", config, "wait")
	a.expect("monitor", ocfSuccess)
	must(t, syscall.Kill(node.PID(), syscall.SIGSTOP))
	a.timeout = 2 * time.Second
	a.expect("monitor", ocfFailed)
	a.expect("start", ocfFailed)
	a.expect("stop", ocfSuccess)
	a.expect("monitor", ocfNotRunning)
}

// With a witness, the survivor of a pair is promoted if the sync policy lets it serve alone.
func TestAgentPromotesSurvivor(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]int{"shrink": ocfSuccess, "block": ocfFailed} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			common := fmt.Sprintf(`cluster: shop
data: DIR/data
insecure: true
token: {store: raft}
peers: [{name: a, addr: %q}, {name: b, addr: %q}, {name: w, addr: %q, role: witness}]
`, freeAddr(t), freeAddr(t), freeAddr(t))
			data := common + "client: {socket: DIR/client}\nsync: {policy: " + policy + "}\n"
			a, b := newAgent(t, "a", data+"node: a", true), newAgent(t, "b", data+"node: b", true)
			for _, n := range []*agent{a, b, newAgent(t, "w", common+"node: w\nrole: witness", true)} {
				n.expect("start", ocfSuccess)
			}
			a.expect("promote", ocfSuccess)
			eventually(t, binaries(t)+"/replctl", "--config", b.file("repld.yml"), "wait")
			run(t, "kill", "-KILL", strings.TrimSpace(read(t, a.file("repld-a.pid"))))
			if want == ocfFailed {
				b.timeout = 4 * time.Second
			}
			b.expect("promote", want)
			client := redis.NewClient(&redis.Options{Network: "unix", Addr: b.file("client")})
			defer client.Close()
			if err := client.Set(t.Context(), "k", "v", 0).Err(); (err == nil) != (want == ocfSuccess) {
				t.Errorf("a write to the survivor: %v", err)
			}
		})
	}
}

func TestAgentFindsNodeAfterEdit(t *testing.T) {
	t.Parallel()
	a := newAgent(t, "a", "cluster: shop\nnode: a\nadmin: {socket: DIR/admin}\ndata: DIR/d", false)
	a.expect("start", ocfSuccess)
	must(t, os.Remove(a.file("repld-a.pid")))
	original := read(t, a.file("repld.yml"))
	for _, suffix := range []string{"-elsewhere", "\nlmits: 1", ""} {
		must(t, os.WriteFile(a.file("repld.yml"), []byte(original+suffix), 0o600))
		a.expect("monitor", ocfSuccess)
	}
}
