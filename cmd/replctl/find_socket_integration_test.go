//go:build integration

package main

import (
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/operate/admin"
)

// fakeMachine is the root directory of a machine on which node a of the cluster shop runs.
type fakeMachine string

func newFakeMachine(t *testing.T, socket string) fakeMachine {
	return newFakeMachineOf(t, "shop", socket)
}

// newFakeMachineOf is for any cluster. The node was started with /own.yml.
func newFakeMachineOf(t *testing.T, cluster, socket string) fakeMachine {
	root, err := os.MkdirTemp("", "repld") // short enough for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	socket = filepath.Join(root, socket)
	made := os.MkdirAll(filepath.Dir(socket), 0o700)
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(made, err)
	}
	settings := admin.SettingsHandler(func() (admin.Settings, error) {
		return admin.Settings{
			Cluster: cluster, Node: "a", File: filepath.Join(root, "own.yml"),
			YAML: "{cluster: " + cluster + ", node: a, data: /d, archive: {url: 'file:///used'}}",
		}, nil
	})
	server := &http.Server{Handler: admin.WithLocations(settings, func() []admin.Locations {
		return []admin.Locations{{Cluster: cluster, Node: "a", Data: "d"}}
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return fakeMachine(root)
}

// ask writes a configuration, and asks its node for the locations.
func (m fakeMachine) ask(t *testing.T, file, text string) (warnings string, err error) {
	var out strings.Builder
	a := newApp(ioStreams{err: &out})
	a.root, a.config = string(m), filepath.Join(string(m), file)
	if err := errors.Join(os.MkdirAll(filepath.Dir(a.config), 0o700), os.WriteFile(a.config, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err = a.groupLocations(t.Context())
	return out.String(), err
}

func TestFaultyFileStillLeadsToItsNode(t *testing.T) {
	const names = "cluster: shop\nnode: a\n"
	for _, x := range []struct{ socket, file, text string }{
		{"s", "f", names + "data: d\nadmin: {socket: s}\nlimts: {}"},
		{"s", "f", "admin: {socket: s}\ndata: d"},
		{"s", "f", "log: {level\nadmin:\n  socket: s\n\tmode: 1\n"},
		{"s", "f", "admin: {socket: s}\n  limits: {}\n"},
		{"s", "f", "# \xe4\nadmin: {socket: s}"},
		{"d/admin.sock", "f", names + "data: d\ngroups: [{nme: g}]"},
		{"run/repld/admin.sock", "etc/repld/repld.yml", names + "data: d\nadmn: {socket: s}"},
		{"run/repld-2/admin.sock", "etc/repld-2/repld.yml", "admin: {socket"},
		{"data/repld/admin.sock", "f", names + "limts: {}"},
	} {
		if said, err := newFakeMachine(t, x.socket).ask(t, x.file, x.text); err != nil || !strings.Contains(said, "WARNING: configuration") {
			t.Errorf("%q: %v; it printed %q", x.text, err, said)
		}
	}
}

func TestFaultyFileLeadsToNoOtherNode(t *testing.T) {
	for _, x := range []struct{ socket, file, text string }{
		{"run/repld/admin.sock", "etc/repld-2/repld.yml", "admin: {socket"},
		{"run/repld/admin.sock", "saved/repld/repld.yml", "admin: {socket"},
		{"data/repld/admin.sock", "f", "{cluster: shop, node: b}"},
	} {
		if _, err := newFakeMachine(t, x.socket).ask(t, x.file, x.text); err == nil || !strings.Contains(err.Error(), "--socket") {
			t.Errorf("%s with %q: %v", x.file, x.text, err)
		}
	}
}

func TestFileOfInitForRedisServerLeadsToItsNode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	_, errs, _ := replctl(t, "init", "shop", "a=192.0.2.1", "b=192.0.2.2", "c=192.0.2.3", "--redis-server", "--dir", dir)
	text, err := os.ReadFile(filepath.Join(dir, "a", "repld.yml"))
	if err != nil {
		t.Fatal(err, errs)
	}
	m := newFakeMachine(t, "var/lib/redis/repld/admin.sock")
	if said, err := m.ask(t, "etc/repld/repld.yml", string(text)); err != nil || said != "" {
		t.Errorf("%v; it printed %q", err, said)
	}
}

func TestNodeInDirectoryOfRedisIsFoundOutsideThoseOfOtherNodes(t *testing.T) {
	root := string(newFakeMachine(t, "var/lib/redis/repld/admin.sock"))
	for entry, want := range map[string]bool{
		"notes": true, "repld/go.mod": true,
		"repld/LOCK": false, "repld.instance": false, "repld-b.rdb.instance": false,
		"repld.importing": false, "repld-dev": false, "identity": false,
	} {
		t.Chdir(t.TempDir())
		a := app{root: root}
		err := os.MkdirAll(entry, 0o700)
		if a.findInstalledSocket(); err != nil || a.hasNode() != want {
			t.Errorf("beside %s: socket %q, %v", entry, a.socket, err)
		}
	}
}

func TestWaitLooksElsewhereOnlyIfNoNodeAppears(t *testing.T) {
	root := string(newFakeMachine(t, "var/lib/redis/repld/admin.sock"))
	t.Chdir(t.TempDir())
	for _, appears := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			if appears {
				time.AfterFunc(directoryWait/2, func() { _ = os.Mkdir("repld-dev", 0o700) })
			}
			a := app{root: root}
			if a.awaitNodeFound(t.Context()); a.hasNode() == appears {
				t.Errorf("a node appears: %t, socket %q", appears, a.socket)
			}
		})
	}
}

func TestNodeOfUnitIsFoundAfterItsFileIsDeletedOrNamesAnotherSocket(t *testing.T) {
	m := newFakeMachine(t, "run/repld/admin.sock")
	a := newApp(ioStreams{})
	a.root = string(m)
	if a.findInstalledSocket(); !a.hasNode() {
		t.Error("no node is found without a file")
	}
	for node, found := range map[string]bool{"a": true, "b": false} {
		a.socket = ""
		_, _ = m.ask(t, "etc/repld/repld.yml", "{cluster: shop, data: d, node: "+node+"}")
		a.config = filepath.Join(a.root, "etc/repld/repld.yml")
		if socket, err := a.adminSocket(); err != nil || (socket == a.unitSocket()) != found {
			t.Errorf("node %s: %s, %v", node, socket, err)
		}
	}
}

func TestFileWithoutNamesLeadsOnlyToTheNodeThatReadsIt(t *testing.T) {
	m := newFakeMachineOf(t, "redis", "var/lib/redis/repld/admin.sock")
	for file, want := range map[string]bool{"own.yml": true, "other.yml": false} {
		for _, text := range []string{"wal: {retain: 64MiB}", "node: a", "cluster: redis"} {
			_, _ = m.ask(t, file, text)
			a := newApp(ioStreams{})
			a.root = string(m)
			a.config = filepath.Join(a.root, file)
			if socket, err := a.adminSocket(); (err == nil) != want {
				t.Errorf("%s with %q: socket %q, %v", file, text, socket, err)
			}
		}
	}
}

func TestSettingsOfRunningNodeWinOverItsFile(t *testing.T) {
	m := newFakeMachine(t, "data/repld/admin.sock")
	_, _ = m.ask(t, "own.yml", "{node: x, archive: {url: 'file:///overridden'}}")
	a := newApp(ioStreams{})
	a.root = string(m)
	a.config = filepath.Join(a.root, "own.yml")
	if l, err := a.groupLocations(t.Context()); l.Node != "a" || l.ArchiveURL != "file:///used" {
		t.Errorf("%+v, %v", l, err)
	}
}

func TestStoppedNodeCountsWhereverItIsSeen(t *testing.T) {
	const second = "data/repld-b.rdb data/repld-b.rdb.instance"
	for _, x := range []struct {
		entries, dir, file string
		found              bool
	}{
		{"data/aofs", "data/aofs", "", true},
		{second, ".", "", false},
		{second, "data", "", false},
		{second, "data/repld", "", true},
		{second, "data/repld-b.rdb", "", false},
		{second, "data", "own.yml", true},
		{second, "data", "other.yml", false},
		{"", "data", "other.yml", false},
		{"var/lib/redis/repld/LOCK", ".", "", false},
		{"test/repld test/repld.instance test/aofs", "test/aofs", "", false},
		{"test/repld-data/admin.sock", "test", "", false},
		{"test/repld test/repld.instance", "test", "own.yml", false},
	} {
		root := string(newFakeMachine(t, "data/repld/admin.sock"))
		t.Chdir(root)
		err := errors.Join(os.WriteFile("own.yml", nil, 0o600), os.WriteFile("other.yml", nil, 0o600))
		for entry := range strings.FieldsSeq(x.entries + " data/repld.instance") {
			err = errors.Join(err, os.MkdirAll(entry, 0o700))
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Chdir(x.dir)
		a := app{root: root}
		if x.file != "" {
			a.config = filepath.Join(root, x.file)
		} else {
			a.findLocalSocket()
		}
		a.findInstalledSocket()
		if a.nodeRuns() != x.found {
			t.Errorf("%+v: socket %q", x, a.socket)
		}
	}
}
