//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"repld/internal/operate/vip"
	"repld/test/support/cluster"
	"repld/test/support/netns"
	"repld/test/support/proc"
)

const sharedAddress = "10.77.0.50"

// vipHost is a machine that runs a node and repld-address.
type vipHost struct {
	*netns.Host
	t               *testing.T
	dir             string // root directory of the cluster
	node, vipDaemon *proc.Process
}

// run starts a program. All programs of a machine share one log.
func (s *vipHost) run(program string, args ...string) *proc.Process {
	s.t.Helper()
	p, err := proc.Start(s.Command(cluster.Binary(s.t, program), args...), filepath.Join(s.dir, s.Name+".log"))
	cluster.Must(s.t, err)
	return p
}

func (s *vipHost) startNode() {
	run := filepath.Join(s.dir, s.Name)
	args := []string{"--config", filepath.Join(s.dir, "shop", s.Name, "repld.yml"), "--data", run + ".data", "--admin-socket", run + ".admin", "--admin-http", ""}
	args = append(args, "--client-socket", run+".client", "--client-address-from", run+".address", "--failover-backoff", "0s")
	s.node = s.run("repld", args...)
}

func (s *vipHost) startVIPDaemon() {
	s.vipDaemon = s.run("repld-address", "--address", sharedAddress+"/24", "--user", strconv.Itoa(os.Getuid()), "--socket", filepath.Join(s.dir, s.Name+".address"))
}

func (s *vipHost) freeze(p *proc.Process) {
	s.t.Helper()
	cluster.Must(s.t, p.Freeze())
}

// hasAddress reports whether the machine's kernel has the virtual IP address.
func (s *vipHost) hasAddress() (found bool, err error) {
	err = s.Do(func() error {
		addrs, err := netlink.AddrList(nil, netlink.FAMILY_V4)
		found = slices.ContainsFunc(addrs, func(a netlink.Addr) bool { return a.IP.String() == sharedAddress })
		return err
	})
	return found, err
}

// TestSharedAddress checks that clients that know only the virtual IP address find the new active
// after the old one is killed, frozen, or killed together with repld-address. Two machines must
// never both hold the address for longer than its lifetime. REPLD_ROUNDS sets the number of rounds.
func TestSharedAddress(t *testing.T) {
	t.Parallel()
	rounds := rounds(t, 4)
	machines := cluster.Machines(t, "a", "b", "c", "client")
	dir := t.TempDir()
	args := []string{"init", "shop", "--dir", filepath.Join(dir, "shop"), "--address", sharedAddress + "/24"}
	stations := map[string]*vipHost{}
	for _, name := range []string{"a", "b", "c"} {
		stations[name] = &vipHost{Host: machines.Host(name), t: t, dir: dir}
		args = append(args, name+"="+machines.Host(name).IP)
	}
	if out, err := exec.Command(cluster.Binary(t, "replctl"), args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Cleanup(func() {
		for _, s := range stations {
			s.node.Kill()
			s.vipDaemon.Kill()
			if t.Failed() {
				log, _ := os.ReadFile(filepath.Join(dir, s.Name+".log"))
				t.Logf("machine %s:\n%s", s.Name, log[max(0, len(log)-20000):])
			}
		}
	})
	for _, s := range stations {
		s.startVIPDaemon()
		s.startNode()
	}
	user := filepath.Join(dir, "shop", "users", "app")
	identity, err := tls.LoadX509KeyPair(filepath.Join(user, "app.crt"), filepath.Join(user, "app.key"))
	if err != nil {
		t.Fatal(err)
	}
	password, err := os.ReadFile(filepath.Join(user, "password"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(user, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	authority := x509.NewCertPool()
	authority.AppendCertsFromPEM(ca)
	// write opens a new connection each time, so that a client library's backoff is not measured as
	// downtime.
	write := func() error {
		until := time.Now().Add(250 * time.Millisecond)
		ctx, cancel := context.WithDeadline(t.Context(), until)
		defer cancel()
		conn, err := machines.Host("client").Dial(ctx, "tcp", sharedAddress+":6379")
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(until)
		secure := tls.Client(conn, &tls.Config{RootCAs: authority, ServerName: sharedAddress, Certificates: []tls.Certificate{identity}})
		fmt.Fprintf(secure, "AUTH app %s\r\nSET who asks\r\nQUIT\r\n", bytes.TrimSpace(password))
		if replies, err := io.ReadAll(secure); string(replies) != strings.Repeat("+OK\r\n", 3) {
			return fmt.Errorf("%q, %v", replies, err)
		}
		return nil
	}

	holder := func(former *vipHost) *vipHost {
		t.Helper()
		var at *vipHost
		cluster.Until(t, time.Minute, func() error {
			if err := write(); err != nil {
				return err
			}
			for _, s := range stations {
				if has, err := s.hasAddress(); err != nil || (has && s != former) {
					at = s
					return err
				}
			}
			return errors.New("no new active has the address")
		})
		return at
	}
	active := holder(nil)
	both := watchOverlap(t, stations)
	defer both()
	silences := make([][]time.Duration, len(hostFaults))
	for round := range rounds {
		waitFailoverReady(t, filepath.Join(dir, active.Name+".admin"))
		kind := round % len(hostFaults)
		pain, began := hostFaults[kind], time.Now()
		pain.hurt(active)
		silences[kind] = append(silences[kind], firstSuccess(t, write).Sub(began))
		other := holder(active)
		pain.heal(active)
		active = other
	}
	longest := both()
	for kind, all := range silences[:min(rounds, len(hostFaults))] {
		slices.Sort(all)
		quick, _ := slices.BinarySearch(all, time.Second)
		t.Logf("%s: answered again after %v (median), %v (longest); %d of %d within a second", hostFaults[kind].name, all[len(all)/2], all[len(all)-1], quick, len(all))
	}
	t.Logf("two machines had the address for %v at most", longest)
	if longest > vip.Lifetime+time.Second { // the kernel counts in seconds
		t.Errorf("two machines had the address for %v, it lives for %v", longest, vip.Lifetime)
	}
}

// hostFaults lists the faults injected into the active's machine and how each is healed.
var hostFaults = []struct {
	name       string
	hurt, heal func(*vipHost)
}{
	{"node killed", func(s *vipHost) { s.node.Kill() }, (*vipHost).startNode},
	{"node frozen", func(s *vipHost) { s.freeze(s.node) }, func(s *vipHost) { _ = s.node.Resume() }},
	{"both killed", func(s *vipHost) { s.node.Kill(); s.vipDaemon.Kill() }, func(s *vipHost) { s.startVIPDaemon(); s.startNode() }},
	{"both frozen", func(s *vipHost) {
		s.freeze(s.vipDaemon)
		s.freeze(s.node)
	}, func(s *vipHost) {
		_ = s.node.Resume()
		_ = s.vipDaemon.Resume()
	}},
}

// waitFailoverReady waits until a standby could take over from this active.
func waitFailoverReady(t *testing.T, admin string) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		out, err := exec.Command(cluster.Binary(t, "replctl"), "--socket", admin, "status").CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// watchOverlap polls which machines hold the address. The returned function stops polling and
// returns the longest time for which several held it.
func watchOverlap(t *testing.T, hosts map[string]*vipHost) func() time.Duration {
	stop := make(chan struct{})
	var longest time.Duration
	var watching sync.WaitGroup
	watching.Go(func() {
		var since time.Time
		for {
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
			looked := time.Now()
			holders := 0
			for _, s := range hosts {
				has, err := s.hasAddress()
				if err != nil {
					t.Error(err)
					return
				}
				if has {
					holders++
				}
			}
			switch {
			case holders < 2:
				since = time.Time{}
			case since.IsZero():
				since = time.Now()
			default:
				longest = max(longest, looked.Sub(since))
			}
		}
	})
	return sync.OnceValue(func() time.Duration {
		close(stop)
		watching.Wait()
		return longest
	})
}

// firstSuccess returns when try first succeeded. It starts an attempt every 25 ms, so that a hung
// attempt does not delay the measurement.
func firstSuccess(t *testing.T, try func() error) time.Time {
	var all sync.WaitGroup
	defer all.Wait()
	succeeded := make(chan time.Time, 1)
	for again, late := time.Tick(25*time.Millisecond), time.After(time.Minute); ; {
		select {
		case at := <-succeeded:
			return at
		case <-late:
			t.Fatalf("not within a minute: %v", try())
		case <-again:
			all.Go(func() {
				if try() == nil {
					select {
					case succeeded <- time.Now():
					default:
					}
				}
			})
		}
	}
}
