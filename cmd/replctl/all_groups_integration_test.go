//go:build integration

package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/operate/admin"
)

// twoGroupNode is the admin socket of a node with the groups g1 and g2, and none named default.
type twoGroupNode struct {
	dir, config string

	mu        sync.Mutex
	groupless []string // requests that a node would refuse for lack of a group
}

// startTwoGroupNode answers each request to a group with the response for its path, or else with an
// error that names the group.
func startTwoGroupNode(t *testing.T, responses map[string]string) *twoGroupNode {
	dir, err := os.MkdirTemp("", "repld") // short enough for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	n := &twoGroupNode{dir: dir, config: filepath.Join(dir, "repld.yml")}
	config := fmt.Sprintf("cluster: shop\nnode: a\ndata: %s\narchive: {url: \"file://%[1]s/archive\"}\ngroups: [{name: g1}, {name: g2}]\n", dir)
	for _, group := range []string{"g1", "g2"} {
		_, err := archive.Open(t.Context(), archive.Options{URL: "file://" + dir + "/archive", Cluster: "shop", Group: group, Create: true})
		if err != nil || os.MkdirAll(filepath.Join(dir, "group-"+group, "groups", group, "wal"), 0o700) != nil {
			t.Fatal("cannot create the files of ", group, err)
		}
	}
	if err := os.WriteFile(n.config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		group, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, admin.GroupPrefix), "/")
		fault := admin.Error{Code: admin.CodeFailed, Message: "answer of " + group}
		switch response, ok := responses[r.URL.Path]; {
		case r.URL.Path == admin.PathGroups:
			response = `["g1","g2"]`
			fallthrough
		case ok:
			fmt.Fprintln(w, response)
			return
		case r.URL.Path == admin.PathPlacement:
			fault.Code = admin.CodeUsage
		case group == "":
			n.mu.Lock()
			defer n.mu.Unlock()
			n.groupless = append(n.groupless, r.URL.Path)
		}
		w.WriteHeader(http.StatusInternalServerError)
		_ = json.NewEncoder(w).Encode(fault)
	})}
	t.Cleanup(func() { _ = server.Close() })
	// The answers on the client sockets end watch.
	for _, name := range []string{"admin", "g1", "g2"} {
		l, err := net.Listen("unix", filepath.Join(dir, name+".sock"))
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = server.Serve(l) }()
	}
	return n
}

func (n *twoGroupNode) replctl(t *testing.T, line string) (out, errs string, code int) {
	return replctl(t, append(strings.Fields(strings.ReplaceAll(line, "DIR", n.dir)), "--config", n.config)...)
}

func TestVerifyEndsWithTheVerdictOnAllGroups(t *testing.T) {
	out, _, code := startTwoGroupNode(t, nil).replctl(t, "verify")
	if code != exitError || !strings.HasSuffix(out, "verify: INCOMPLETE, for g1, g2\n") {
		t.Errorf("exit %d\n%s", code, out)
	}
}

func TestVerifyStartsTheNextGroupWhileALaggedStandbyWaits(t *testing.T) {
	const events = `{"message": "waiting", "awaits_lagged": true}
{"done": true, "verify": {"ok": true, "nodes": [{"node": "a"}, {"node": "b"}]}}`
	n := startTwoGroupNode(t, map[string]string{
		admin.GroupPrefix + "g1" + admin.Verify.Path: events,
		admin.GroupPrefix + "g2" + admin.Verify.Path: events,
	})
	out, errs, code := n.replctl(t, "verify")
	order := regexp.MustCompile(`(?s)^group g1:\ngroup g2:\ngroup g1:\nNODE.*\ngroup g2:\nNODE`)
	if code != exitOK || !order.MatchString(out) || strings.Count(errs, "waiting") != 2 {
		t.Errorf("exit %d\n%s%s", code, errs, out)
	}
	out, _, code = n.replctl(t, "verify -o json")
	var reports map[string]verifyReport
	if err := json.Unmarshal([]byte(out), &reports); err != nil || !reports["g1"].OK || !reports["g2"].OK {
		t.Errorf("exit %d, %v\n%s", code, err, out)
	}
}

func TestVerdictOnAllGroupsNamesSkippedStandbys(t *testing.T) {
	const result = `{"done": true, "verify": {"ok": %t, "nodes": [{"node": "a"}, {"node": "b"}, %s]}}`
	const skipped = `{"node": "c", "skipped": true, "error": "held"}`
	n := startTwoGroupNode(t, map[string]string{
		admin.GroupPrefix + "g1" + admin.Verify.Path: fmt.Sprintf(result, false, skipped),
		admin.GroupPrefix + "g1" + admin.Status.Path: `{}`,
		admin.GroupPrefix + "g2" + admin.Verify.Path: fmt.Sprintf(result, true, `{"node": "c"}`),
	})
	out, errs, code := n.replctl(t, "verify")
	if code != exitOK || !strings.HasSuffix(out, "verify: ok, for g1, g2; skipped c in g1\n") {
		t.Errorf("exit %d\n%s%s", code, errs, out)
	}
}

// Without --group, every command either covers all groups or asks for the flag. A new command fails
// this test until it is listed.
func TestEveryCommandWithoutGroup(t *testing.T) {
	covers := []string{
		"backup check", "backup list", "backup list --from file://DIR/archive --of shop", "checkpoints", "diverged export NAME", "diverged list",
		"doctor", "events", "events --follow", "export DIR/out.rdb", "history", "import --status", "log dump", "log dump DIR", "log grep k",
		"node list", "receipt check 3/1042/9f86d081884c7d65", "salvage list", "salvage show NAME", "status", "usage", "verify", "watch",
		"backup generations", "resource state", "hotkeys --duration 100ms",
		// These change every group.
		"node add d --addr d:1", "node remove b", "node replace b d --addr d:1", "node set-address b b:1", "pause", "resume", "switchover --all",
		"user add u --password-file DIR/u", "user adopt u", "user export DIR/saved", "user import DIR/users", "user list", "user remove u",
		"user rotate u --password-file DIR/u", "user set u --rules off", "purge --force",
	}
	asks := []string{
		"backup create", "backup expire", "backup protect 3f9c0a1b77de", "checkpoints --create", "compact", "demote", "drill", "hold",
		"import --abort", "import DIR/empty.aof", "import redis://127.0.0.1:1", "promote", "promote --plan", "release", "reseed",
		"restore DIR/new --as shop-2 --to-lsn 1", "salvage apply NAME", "salvage give-up NAME",
		"switchover", "upgrade finalize", "verify --repair-keys",
		"verify --repair-from a", "watch --from 1-1", "backup delete --generation 1", "purge --force --resume 5",
		"reshard abort", "reshard check", "reshard cut-over", "reshard release", "reshard retire", "reshard start --from 127.0.0.1:1", "reshard status",
	}
	noGroup := []string{
		"backup keygen", "certs", "drain", "group move", "init", "man", "may-stop", "pod-role", "pod-update", "rebalance", "slots", "torture",
		"version", "wait", "reload", "pod-claim", "pod-credentials",
	}
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "replctl ") + " "
		listed := func(line string) bool { return strings.HasPrefix(line+" ", path) || strings.HasPrefix(path, line+" ") }
		if !cmd.HasSubCommands() && !slices.ContainsFunc(slices.Concat(covers, asks, noGroup), listed) {
			t.Errorf("%s is not listed", path)
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(newRoot(new(app)))

	n := startTwoGroupNode(t, nil)
	if err := os.WriteFile(filepath.Join(n.dir, "empty.aof"), []byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(n.dir, "users"), []byte("user u off\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range covers {
		out, errs, code := n.replctl(t, line)
		if all := out + errs; code == exitUsage || !strings.Contains(all, "g1") || !strings.Contains(all, "g2") || strings.Contains(all, "--group NAME") {
			t.Errorf("%s does not cover both groups: exit %d\n%s", line, code, all)
		}
	}
	for _, line := range asks {
		if out, errs, code := n.replctl(t, line); code != exitUsage || !strings.Contains(errs, "--group") || !strings.Contains(errs, "g2") || out != "" {
			t.Errorf("%s does not ask for --group: exit %d\n%s%s", line, code, out, errs)
		}
	}
	if n.mu.Lock(); n.groupless != nil {
		t.Errorf("requests without a group: %v", n.groupless)
	}
	n.mu.Unlock()
}

// Every other group has another record at the LSN of a receipt, which proves no loss.
func TestReceiptWithoutDefiniteAnswer(t *testing.T) {
	const receipt = `{"done":true,"receipt":{"nodes":[{"node":"a","verdict":%q},{"node":"b","verdict":"unknown"}]}}`
	n := startTwoGroupNode(t, map[string]string{
		"/groups/g1" + admin.CheckReceipt.Path: fmt.Sprintf(receipt, "not-in"), "/groups/g2" + admin.CheckReceipt.Path: fmt.Sprintf(receipt, "in"),
	})
	if out, errs, code := n.replctl(t, "receipt check 3/1042/9f86d081884c7d65"); code == exitDifference || !strings.Contains(errs, "--group") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

func TestOutputOfAllGroups(t *testing.T) {
	const receipt = `{"done":true,"receipt":{"nodes":[{"node":"a","verdict":%q}]}}`
	n := startTwoGroupNode(t, map[string]string{
		"/groups/g1" + admin.EpochHistory.Path: `[]`, "/groups/g2" + admin.EpochHistory.Path: `[]`,
		"/groups/g2" + admin.PathEvents:        `{"seq":7,"kind":"role"}`,
		"/groups/g1" + admin.CheckReceipt.Path: fmt.Sprintf(receipt, "not-in"), "/groups/g2" + admin.CheckReceipt.Path: fmt.Sprintf(receipt, "in"),
	})
	for _, tc := range []struct {
		line, want string
		code       int
	}{
		{"history -o json", "{\n  \"g1\": [],\n  \"g2\": []\n}\n", exitOK},
		{"history", "group g1:\nno node has been active", exitOK},
		{"events", "g2  0001-01-01", exitError},
		{"events -o json", `{"group":"g2",`, exitError},
		{"receipt check 3/1042/9f86d081884c7d65", "NODE  VERDICT  WHY\na     in\n", exitOK},
	} {
		if out, errs, code := n.replctl(t, tc.line); code != tc.code || !strings.HasPrefix(out, tc.want) {
			t.Errorf("%s: exit %d\n%s%s", tc.line, code, out, errs)
		}
	}
}
