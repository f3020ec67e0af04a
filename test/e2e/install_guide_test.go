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

// TestInstallGuide follows the installation guide on three fresh machines, from installing the
// package to a failover. It then restores a backup.
func TestInstallGuide(t *testing.T) {
	deb := builtPackage(t, "repld_*.deb")
	testenv.Program(t, "dpkg")
	network, backup := cluster.Machines(t, "a", "b", "c"), t.TempDir()
	fresh := func(name string) *machine { return newMachine(t, network.Host(name), backup) }
	a, b, c := fresh("a"), fresh("b"), fresh("c")
	all := []*machine{a, b, c}
	page := &section{t: t, name: "install-and-configure.md"}
	for _, step := range sections(t, page.name) {
		page.lines = append(page.lines, step.lines...)
	}
	next := func() string { return page.next("192.0.2.11", a.IP, "192.0.2.12", b.IP, "192.0.2.13", c.IP) }
	// The machines have neither apt, ssh nor systemd, so the test does their work.
	inPlaceOf := func(want string) {
		if got := next(); got != want {
			t.Fatalf("the page says %q, want %q", got, want)
		}
	}

	inPlaceOf("apt install ./repld_*.deb redis-tools")
	for _, m := range all {
		run(t, "dpkg", "--root="+m.root, "--force-depends", "--install", deb)
	}
	share := next()
	for _, m := range all {
		m.must(share)
	}
	a.must(next()) // init
	for _, m := range all {
		inPlaceOf(fmt.Sprintf("scp shop/%s/* root@%s:/etc/repld/", m.Name, m.IP))
		run(t, "sh", "-c", fmt.Sprintf("cp %s/* %s", a.hostPath("shop/"+m.Name), m.hostPath("etc/repld")))
	}
	chown := next()
	inPlaceOf("systemctl enable --now repld")
	for _, m := range all {
		m.must(chown)
		m.startUnit()
	}
	a.must(next() + " --timeout 2m")
	// Findings about the test machine's disk are ignored.
	switch a.until(next(), `if ([abc]) failed now, [abc].* would take over`)[1] {
	case "b":
		a, b = b, a
	case "c":
		a = c
	}

	a.until(next(), "^OK$")
	inPlaceOf("systemctl kill --signal KILL repld")
	cluster.Must(t, a.node.Signal(syscall.SIGKILL))
	b.until(next(), "^hello$")
	if len(page.lines) > 0 {
		t.Errorf("not typed: %q", page.lines)
	}

	b.must("replctl backup create")
	b.until("replctl restore /tmp/look --as look --latest", `\b1 key,`)
	a.startUnit() // Restart=on-failure
	a.until("replctl doctor", "failed now, .*"+a.Name+".* would take over")
	a.until("replctl status", "backup: the newest .* taken by [^"+a.Name+"]")
}
