//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// doctor runs replctl doctor on a node and returns the findings and the exit code.
func (s *initCluster) doctor(node string) (found []admin.Finding, code int, err error) {
	out, err := exec.Command(cluster.Binary(s.t, "replctl"), "--socket", s.socket(node), "--timeout", "30s", "doctor", "-o", "json").Output()
	var ended *exec.ExitError
	if errors.As(err, &ended) {
		if code = ended.ExitCode(); code != 3 {
			return nil, code, fmt.Errorf("exit code %d: %s", code, ended.Stderr)
		}
	} else if err != nil {
		return nil, 0, err
	}
	var d struct{ Findings []admin.Finding }
	if err := json.Unmarshal(out, &d); err != nil {
		return nil, code, fmt.Errorf("%w:\n%s", err, out)
	}
	return d.Findings, code, nil
}

// TestDoctorFindsNothing checks that doctor finds no problems on any node of a healthy cluster.
// Findings about the speed of the test machine are ignored.
func TestDoctorFindsNothing(t *testing.T) {
	s := newInitCluster(t, "a", "db_2.example.com", "c")
	for _, name := range []string{"a", "db_2.example.com", "c"} {
		s.start(name)
	}
	for _, name := range []string{"a", "c"} {
		cluster.Until(t, time.Minute, func() error {
			found, _, err := s.doctor(name)
			found = slices.DeleteFunc(found, func(f admin.Finding) bool {
				return slices.Contains([]string{"sync-time", "round-trip", "loss"}, f.Subject)
			})
			if err == nil && len(found) > 0 {
				err = fmt.Errorf("asked %s: %+v", name, found)
			}
			return err
		})
	}
}

// TestDoctorFindsMistakes introduces ten setup mistakes into a cluster that still works, and checks
// that doctor on the witness finds them.
func TestDoctorFindsMistakes(t *testing.T) {
	s := newInitCluster(t, "a", "b", "c", "w:witness")
	folder := t.TempDir()
	write := func(path, text string, mode os.FileMode) string {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	addr := func(node string) string { return net.JoinHostPort(s.hosts[node], s.ports["port"]) }

	hook := write(filepath.Join(folder, "hook"), "#!/bin/sh\n", 0o600) // 1. not executable
	inMemory, err := os.MkdirTemp("/dev/shm", "repld")                 // 2. data in memory
	if err != nil {
		testenv.Missing(t, "shm", "%v", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(inMemory) })
	s.edit("a", "data: /var/lib/repld\n", "data: "+inMemory+"\n", "hooks: {on_alarm: ["+hook+"]}\n")
	// 3. heartbeats to b are dropped.
	s.edit("a", addr("b")+`",`, addr("b")+`", heartbeat: "`+blackholeAddr(t)+`",`, "")
	// 4. manual failover on b.
	s.edit("b", "{mode: automatic}", "{mode: manual}",
		"archive: {url: \"file://"+hook+"/archive\"}\n") // 5. archive not writable
	// 6. clients are refused after a failover.
	write(s.file("b", "password"), "another one\n", 0o600)
	s.edit("w", addr("a"), cluster.FreeAddr(t), "") // 7. wrong peer address
	s.renew("w", "240h")                            // 8. certificate expires in ten days
	s.start("a")
	// 9. descriptor limit below the client limit.
	s.start("b", "sh", "-c", `ulimit -n 4096; exec "$@"`, "sh")
	s.start("w") // 10. c is never started

	want := map[string]func(admin.Finding) bool{
		"hook":   func(f admin.Finding) bool { return f.Node == "a" && f.Subject == "hook" && f.Fix == "chmod 755 "+hook },
		"memory": func(f admin.Finding) bool { return f.Node == "a" && f.Subject == "file-system" },
		"dropped": func(f admin.Finding) bool {
			return f.Subject == "way" && strings.Contains(f.Message, "a cannot connect to b") && strings.Contains(f.Fix, "ufw allow")
		},
		"mode": func(f admin.Finding) bool {
			return f.Subject == "settings" && strings.HasPrefix(f.Fix, "set failover: {mode: automatic} on b")
		},
		"archive": func(f admin.Finding) bool { return f.Node == "b" && f.Subject == "archive" },
		"password": func(f admin.Finding) bool {
			return f.Subject == "settings" && strings.Contains(f.Message, "client.password_file")
		},
		"address": func(f admin.Finding) bool {
			return f.Subject == "settings" && strings.Contains(f.Message, "the entry of a in peers differs")
		},
		"refused": func(f admin.Finding) bool {
			return f.Subject == "way" && strings.Contains(f.Message, "w cannot connect to a") && strings.Contains(f.Message, "nothing is listening")
		},
		"certificate": func(f admin.Finding) bool {
			return f.Node == "w" && f.Subject == "certificate" && strings.Contains(f.Fix, "replctl certs renew w")
		},
		"descriptors": func(f admin.Finding) bool {
			return f.Node == "b" && f.Subject == "descriptors" && strings.Contains(f.Fix, "LimitNOFILE=")
		},
		"not started": func(f admin.Finding) bool {
			return f.Node == "c" && f.Subject == "silent" && strings.Contains(f.Fix, "systemctl start repld")
		},
	}
	cluster.Until(t, time.Minute, func() error {
		found, code, err := s.doctor("w")
		if err != nil {
			return err
		}
		for name, is := range want {
			if !slices.ContainsFunc(found, is) {
				return fmt.Errorf("%s is not found: %+v", name, found)
			}
		}
		if code != 3 {
			t.Fatalf("exit code %d", code)
		}
		return nil
	})
}

// renew issues a node a certificate with the given validity period.
func (s *initCluster) renew(node, valid string) {
	s.t.Helper()
	ca := filepath.Join(s.dir, "ca")
	for _, args := range [][]string{{cluster.Binary(s.t, "replctl"), "certs", "renew", node, "--dir", ca, "--valid", valid}, {"cp", filepath.Join(ca, node+".crt"), filepath.Join(s.dir, node)}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			s.t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
}

// blackholeAddr returns an address, owned by this test, that never responds. Its accept queue is
// full, so the kernel drops incoming packets.
func blackholeAddr(t *testing.T) string {
	t.Helper()
	open := func() int {
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Close(fd) })
		return fd
	}
	l := open()
	if err := errors.Join(syscall.Bind(l, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), syscall.Listen(l, 0)); err != nil {
		t.Fatal(err)
	}
	at, err := syscall.Getsockname(l)
	if err != nil {
		t.Fatal(err)
	}
	for range 4 {
		if err := syscall.Connect(open(), at); err != nil && !errors.Is(err, syscall.EINPROGRESS) {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf("127.0.0.1:%d", at.(*syscall.SockaddrInet4).Port)
}
