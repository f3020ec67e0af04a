//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/netns"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// machine is a host with its own root file system. All machines share /backup/repld.
type machine struct {
	*netns.Host
	t    *testing.T
	root string
	node *proc.Process // the service
}

func newMachine(t *testing.T, h *netns.Host, backup string) *machine {
	m := &machine{Host: h, t: t, root: t.TempDir()}
	makeMinimalRoot(t, m.root, "sh", "getent", "groupadd", "useradd", "install", "cat", "chown", "redis-cli")
	m.mount(backup, "backup/repld", "", syscall.MS_BIND, "")
	return m
}

// mount mounts source at a path of the machine until the test ends.
func (m *machine) mount(source, path, fsType string, flags uintptr, options string) {
	target := m.hostPath(path)
	if err := errors.Join(os.MkdirAll(target, 0o755), syscall.Mount(source, target, fsType, flags, options)); err != nil {
		testenv.Missing(m.t, "root", "mount %s: %v", path, err)
	}
	m.t.Cleanup(func() {
		if err := syscall.Unmount(target, syscall.MNT_DETACH); err != nil {
			m.t.Error(err)
		}
	})
}

func (m *machine) hostPath(path string) string { return filepath.Join(m.root, path) }

// shell runs a command line as root on the machine and returns its output.
func (m *machine) shell(line string) (string, error) {
	out, err := m.Command("chroot", m.root, "sh", "-c", line).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %s: %w\n%s", m.Name, line, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (m *machine) must(line string) {
	m.t.Helper()
	if _, err := m.shell(line); err != nil {
		m.t.Fatal(err)
	}
}

// until repeats a command until its output matches want. An operator types slowly enough for the
// cluster to keep up; the test does not.
func (m *machine) until(line, want string) (found []string) {
	m.t.Helper()
	cluster.Must(m.t, harness.UntilSlowly(m.t.Context(), time.Minute, func() error {
		out, _ := m.shell(line)
		if found = regexp.MustCompile(want).FindStringSubmatch(out); found == nil {
			return fmt.Errorf("%s: %s prints\n%s\nwant %s", m.Name, line, out, want)
		}
		return nil
	}))
	return found
}

// start runs a program as user, "UID:GID", until the test ends.
func (m *machine) start(user, line string) *proc.Process {
	cmd := m.Command("chroot", append([]string{"--userspec", user, m.root}, strings.Fields(line)...)...)
	return proctest.Start(m.t, cmd)
}

// startUnit starts the installed unit the way systemd would.
func (m *machine) startUnit() {
	unit := parseUnit(read(m.t, m.hostPath("usr/lib/systemd/system/repld.service")))
	m.must(fmt.Sprintf("install -d -o %s -g %s -m %s /run/%s", unit["User"], unit["Group"], unit["RuntimeDirectoryMode"], unit["RuntimeDirectory"]))
	entry, err := m.shell("getent passwd " + unit["User"])
	ids := strings.Split(entry, ":")
	if err != nil || ids[2] == "0" {
		m.t.Fatalf("the unit's user is %s: %v", entry, err)
	}
	m.node = m.start(ids[2]+":"+ids[3], unit["ExecStart"])
}

// installGuideCommands returns the commands in the installation guide, each with where to run it.
func installGuideCommands(t *testing.T) (lines [][2]string) {
	_, block, _ := strings.Cut(read(t, "../../docs/operating/install-and-configure.md"), "```sh\n")
	block, _, _ = strings.Cut(block, "```")
	for line := range strings.Lines(block) {
		command, where, _ := strings.Cut(line, " # ")
		lines = append(lines, [2]string{strings.TrimSpace(command), strings.TrimSpace(where)})
	}
	if len(lines) > 12 {
		t.Errorf("the page has %d lines to type, want at most 12", len(lines))
	}
	return lines
}

// TestInstallGuide follows the installation guide on three fresh machines, from installing the
// package to a failover and a restore from backup.
func TestInstallGuide(t *testing.T) {
	deb := builtPackage(t, "repld_*.deb")
	testenv.Program(t, "dpkg")
	network, backup := cluster.Machines(t, "a", "b", "w"), t.TempDir()
	a, b, w := newMachine(t, network.Host("a"), backup), newMachine(t, network.Host("b"), backup), newMachine(t, network.Host("w"), backup)
	named := map[string]*machine{"a": a, "b": b}
	places := map[string][]*machine{"a": {a}, "each machine": {a, b, w}, "a, for each node": {a, b, w}}
	here := strings.NewReplacer("192.0.2.11", a.IP, "192.0.2.12", b.IP, "192.0.2.13", w.IP)
	began, lines, restored := time.Now(), installGuideCommands(t), false
	for _, x := range lines {
		line, where := here.Replace(x[0]), x[1]
		if places[where] == nil {
			t.Fatalf("%s: where is %q?", line, where)
		}
		for _, m := range places[where] {
			switch {
			case line == "apt install ./repld_*.deb redis-tools":
				run(t, "dpkg", "--root="+m.root, "--force-depends", "--install", deb)
				m.must("chown repld: /backup/repld") // a prerequisite in the guide
			case line == "scp shop/NODE/* root@HOST:/etc/repld/":
				run(t, "sh", "-c", fmt.Sprintf("cp %s/* %s", a.hostPath("shop/"+m.Name), m.hostPath("etc/repld")))
			case strings.HasSuffix(line, " && systemctl enable --now repld"):
				m.must(line[:strings.Index(line, " &&")])
				m.startUnit()
			case line == "systemctl kill --signal KILL repld":
				if err := m.node.Signal(syscall.SIGKILL); err != nil {
					t.Fatal(err)
				}
			case strings.HasSuffix(line, " && replctl doctor"):
				// Findings about the test machine's disk are ignored.
				who := m.until(line, `if ([ab]) failed now, ([ab]) would take over`)
				places["the active"], places["the other"] = []*machine{named[who[1]]}, []*machine{named[who[2]]}
			case strings.Contains(line, " SET "):
				m.until(line, "^OK$")
			case strings.Contains(line, " MGET "):
				out, err := m.shell(line) // once, because the line itself must wait
				if restored = err == nil && strings.HasSuffix(out, "hello\nagain"); !restored {
					t.Logf("%s: %v\n%s", line, err, out)
				}
			case strings.HasSuffix(line, " &"):
				m.start("0:0", strings.TrimSuffix(line, " &"))
			default:
				m.must(line)
			}
		}
	}
	t.Logf("%d lines, %v", len(lines), time.Since(began))
	if !restored {
		t.Fatal("the page does not come to reading the restored copy")
	}
	killed := places["the active"][0]
	killed.startUnit() // Restart=on-failure
	killed.until("replctl doctor", "failed now, "+killed.Name+" would take over")
	killed.until("replctl status", "backup: the newest .* taken by "+places["the other"][0].Name)
}
