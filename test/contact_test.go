package test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/cluster"
	"repld/test/hosts"
)

// machine is a host with a root of its own, into which the package was installed.
type machine struct {
	*hosts.Host
	t    *testing.T
	root string
	node *exec.Cmd
	log  bytes.Buffer
}

// do runs a command there and returns what it prints.
func (m *machine) do(line string) (string, error) {
	out, err := m.Command("chroot", append([]string{m.root}, strings.Fields(line)...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %s: %w\n%s", m.Name, line, err, out)
	}
	return string(out), err
}

// start is what systemctl does.
func (m *machine) start() {
	m.node = m.Command("chroot", m.root, "/usr/bin/repld", "--config", "/etc/repld/repld.yml")
	m.node.Stderr = &m.log
	if err := m.node.Start(); err != nil {
		m.t.Fatal(err)
	}
}

// TestFirstHour is what the page "install and configure" tells somebody with three new machines to type: from the package to a cluster that has survived a dead machine and gives back a backup.
func TestFirstHour(t *testing.T) {
	debs, _ := filepath.Glob("../bin/repld_*.deb")
	if len(debs) != 1 {
		t.Skip("there is no bin/repld_*.deb: make packages")
	}
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip(err)
	}
	network := hosts.New(t, "a", "b", "w")
	backup := t.TempDir()
	machines := map[string]*machine{}
	began := time.Now()
	for _, name := range []string{"a", "b", "w"} {
		m := &machine{Host: network.Host(name), t: t, root: t.TempDir()}
		machines[name] = m
		bare(t, m.root, "sh", "getent", "groupadd", "useradd", "install", "redis-cli")
		shared := filepath.Join(m.root, "backup")
		if err := errors.Join(os.Mkdir(shared, 0o755), syscall.Mount(backup, shared, "", syscall.MS_BIND, "")); err != nil {
			t.Skip("nothing can be mounted here: ", err)
		}
		t.Cleanup(func() {
			if m.node != nil {
				_ = m.node.Process.Kill()
				_ = m.node.Wait()
			}
			if err := syscall.Unmount(shared, syscall.MNT_DETACH); err != nil {
				t.Error(err)
			}
			if t.Failed() {
				t.Logf("machine %s:\n%s", m.Name, &m.log)
			}
		})
	}
	a, typed := machines["a"], 0
	step := func(m *machine, line string) string {
		t.Helper()
		typed++
		out, err := m.do(line)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	typed++ // on each machine: apt install ./repld_*.deb
	for _, m := range machines {
		run(t, "dpkg", "--root="+m.root, "--force-depends", "--install", debs[0])
	}
	step(a, fmt.Sprintf("replctl init shop a=%s b=%s w=%s:witness --archive file:///backup --dir /tmp/shop", a.IP, machines["b"].IP, machines["w"].IP))
	for name, m := range machines {
		typed++ // scp
		run(t, "sh", "-c", fmt.Sprintf("cp %s/* %s/etc/repld/", filepath.Join(a.root, "tmp/shop", name), m.root))
	}
	typed++ // systemctl enable --now repld
	for _, m := range machines {
		m.start()
	}
	typed++
	cluster.Until(t, time.Minute, func() error { // the first active is there in a moment
		out, err := a.do("replctl doctor")
		if err != nil && strings.Contains(out, "would take over") && !strings.Contains(out, "nobody") {
			return nil // what it finds about this machine's disk is true, and no matter here
		}
		return err
	})
	password := strings.TrimSpace(read(t, filepath.Join(a.root, "etc/repld/password")))
	redis := func(m *machine, command string) error {
		out, err := m.do("redis-cli --no-auth-warning -a " + password + " -s /run/repld/client.sock " + command)
		if err == nil && strings.TrimSpace(out) != "OK" {
			err = errors.New(out)
		}
		return err
	}
	active, other := a, machines["b"]
	typed++
	cluster.Until(t, time.Minute, func() error {
		if redis(active, "SET greeting hello") == nil {
			return nil
		}
		active, other = other, active
		return errors.New("nobody takes a write")
	})
	typed++
	if err := active.node.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	typed++
	cluster.Until(t, time.Minute, func() error { return redis(other, "SET greeting again") })
	step(other, "replctl backup create")
	step(other, "replctl restore /tmp/look --config /etc/repld/repld.yml --as look --latest")
	t.Logf("%d commands, %v", typed, time.Since(began))
	if typed > 12 {
		t.Errorf("%d commands are typed, want at most 12", typed)
	}
	if info, err := os.Stat(filepath.Join(other.root, "tmp/look/groups")); err != nil || !info.IsDir() {
		t.Errorf("restored: %v", err)
	}
}
