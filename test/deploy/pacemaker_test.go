//go:build e2e

package deploy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/netns"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

const virtualIP = "10.77.0.50"

// TestPacemakerReplicated lets Pacemaker choose the active of a cluster made by replctl init.
// It has two groups, the lagged standby a, two hot nodes and a witness.
func TestPacemakerReplicated(t *testing.T) {
	withPacemaker(t, func(p *pacemaker) {
		shell(t, p.dir, "replctl init shop a=10.77.0.1 b=10.77.0.2 c=10.77.0.3 d=10.77.0.4:witness --also "+virtualIP+`
			sed -i 's/mode: automatic/mode: manual/; s/ tcp: .*/ tcp: ":6379"/' shop/?/repld.yml
			sed -i 's/{name: a,/& mode: lagged,/' shop/?/repld.yml
			printf 'mode: lagged\napply_delay: 1h\n' >>shop/a/repld.yml
			echo 'token: {store: raft}' | tee -a shop/?/repld.yml
			echo 'groups: [{name: default}, {name: orders, client: {tcp: ":6380"}}]' | tee -a shop/[abc]/repld.yml
			echo 'groups: [{name: default}, {name: orders}]' >>shop/d/repld.yml`)
		p.ports = append(p.ports, "6380")
		p.neverServe = []string{"a", "d"}
		p.test(documented(t, "pacemaker.md", "A replicated cluster"))
	})
}

// TestPacemakerSharedStorage lets Pacemaker move a single node with its disk.
func TestPacemakerSharedStorage(t *testing.T) {
	withPacemaker(t, func(p *pacemaker) {
		shell(t, p.dir, "replctl init shop a="+virtualIP+`
			sed -i 's,^data: .*,data: /srv/repld/data,' shop/a/repld.yml
			ln -s a shop/b; ln -s a shop/c; ln -s a shop/d`)
		device := run(t, "losetup", "--find", "--show", newDisk(t))
		// A device that is detached while open disappears at the last close, even after a crash.
		open, err := os.Open(device)
		must(t, err)
		defer func() { _ = open.Close() }()
		run(t, "losetup", "--detach", device)
		shell(t, p.dir, "id repld || useradd --system repld; mount --mkdir "+device+` disk
			install -d -o repld -m 700 disk/data; umount disk`)
		p.test(strings.ReplaceAll(documented(t, "pacemaker.md", "One node on shared storage"), "/dev/mapper/shop", device))
	})
}

// pacemaker is a cluster of four hosts that run Corosync and Pacemaker.
type pacemaker struct {
	t       *testing.T
	dir     string // contains shop/HOST, the host's /etc/repld
	net     *netns.Net
	running map[string]host

	fencing    string   // the directory of testdata/fence_test
	ports      []string // one for each group
	neverServe []string // hosts
}

type host struct {
	pid      int
	powerOff func()
}

func withPacemaker(t *testing.T, body func(*pacemaker)) {
	testenv.OptIn(t, "TEST_PACEMAKER", "start Pacemaker, as make test-pacemaker does")
	need(t, "pacemakerd", "corosync", "pcs", "modprobe", "fuser", "mkfs.ext4")
	isolated(t, "loop devices", loopProbe, func(t *testing.T) {
		onFailure(t, `tail -n 15 /var/log/?.log /var/log/?/repld.log
			grep -hE 'error|warning|Result of' /var/log/?/pacemaker/pacemaker.log | sort | tail -n 60`)
		body(&pacemaker{
			t: t, dir: t.TempDir(), fencing: t.TempDir(), ports: []string{"6379"},
			net: cluster.Machines(t, "a", "b", "c", "d", "client"), running: map[string]host{},
		})
	})
}

func (p *pacemaker) boot(name string) {
	machine := p.net.Host(name)
	must(p.t, machine.Plug(0))
	cmd := machine.Command("unshare", "--mount", "--uts", "--ipc", "--pid", "--kill-child", "--mount-proc",
		"testdata/pacemaker.sh", name, binaries(p.t), p.dir+"/shop/"+name)
	process := proctest.Start(p.t, cmd)
	p.running[name] = host{process.PID(), func() {
		must(p.t, machine.Unplug(0))
		process.Kill()
		must(p.t, machine.Command("ip", "addr", "flush", "to", virtualIP).Run())
		delete(p.running, name)
	}}
}

// on returns the arguments with which nsenter runs a script on a host.
func (p *pacemaker) on(name, script string) []string {
	first := eventually(p.t, "pgrep", "--parent", fmt.Sprint(p.running[name].pid), "catatonit")
	return []string{"--all", "--target", first, "sh", "-ec", script}
}

// serving waits until Pacemaker has nothing left to do, and returns the host with the virtual IP.
func (p *pacemaker) serving() string {
	var found []string
	for name := range p.running {
		if run(p.t, "nsenter", p.on(name, "crm_resource --wait --timeout 3m; ip addr show to "+virtualIP)...) != "" {
			found = append(found, name)
		}
	}
	if len(found) != 1 || slices.Contains(p.neverServe, found[0]) {
		p.t.Fatalf("hosts with the virtual IP: %v", found)
	}
	return found[0]
}

func (p *pacemaker) client(port string) redis.UniversalClient {
	o := appOptions(p.t, p.dir)
	o.Addrs, o.TLSConfig.ServerName = []string{virtualIP + ":" + port}, virtualIP
	o.DialTimeout = time.Second
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, o.DialTimeout)
		defer cancel()
		conn, err := p.net.Host("client").Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, o.TLSConfig), nil
	}
	return redis.NewUniversalClient(o)
}

// test creates the resources with the manual's commands, and causes each kind of failover.
func (p *pacemaker) test(commands string) {
	t := p.t
	const allOnline = "crm_mon -1 | grep 'Online: . a b c d '"
	for _, name := range []string{"a", "b", "c", "d"} {
		p.boot(name)
	}
	eventually(t, "nsenter", p.on("a", allOnline)...)
	fence := "pcs stonith create fence fence_test pcmk_host_list=a,b,c,d dir=" + p.fencing + "\n"
	run(t, "nsenter", p.on("a", fence+strings.ReplaceAll(commands, "192.0.2.50", virtualIP))...)
	var writers []*writer
	for _, port := range p.ports {
		writers = append(writers, startWriter(t, p.client(port), 20*time.Millisecond))
	}
	verify := func(after string) {
		for _, w := range writers {
			w.verify(t, after)
		}
	}
	verify("the start")

	old := p.serving()
	t.Log(run(t, "nsenter", p.on(old, "pcs status resources")...))
	run(t, "nsenter", p.on(old, "crm_standby --update on")...)
	if p.serving() == old {
		t.Fatalf("%s still serves in Pacemaker's standby mode", old)
	}
	verify("a planned move")
	run(t, "nsenter", p.on(old, "crm_standby --update off")...)
	if status := run(t, "nsenter", p.on(p.serving(), "crm_mon -1")...); strings.Contains(status, "Failed") {
		t.Errorf("an action failed without a fault:\n%s", status)
	}
	if moved, _ := try("sh", "-c", "grep -h 'Move  *shop:' /var/log/?/pacemaker/pacemaker.log"); moved != "" {
		t.Errorf("Pacemaker restarted a healthy standby:\n%s", moved)
	}

	run(t, "nsenter", p.on(p.serving(), "kill -KILL $(cat /run/resource-agents/repld-*.pid)")...)
	verify("killing the process")

	for _, fault := range []string{"loss", "freeze"} {
		eventually(t, "nsenter", p.on(p.serving(), "replctl status")...)
		old = p.serving()
		if fault == "loss" {
			p.running[old].powerOff()
		} else {
			p.freeze(old)
		}
		p.awaitFencing(old)
		verify("the " + fault + " of the host")
		p.boot(old)
		eventually(t, "nsenter", p.on(old, allOnline)...)
	}
	eventually(t, "nsenter", p.on(p.serving(), "replctl status")...)
	verify("the return of the host")
}

// freeze stops all processes of a host. It keeps its addresses and mounts.
func (p *pacemaker) freeze(name string) {
	first := run(p.t, "pgrep", "--parent", fmt.Sprint(p.running[name].pid))
	for pid := range strings.FieldsSeq(run(p.t, "pgrep", "--ns", first, "--nslist", "pid")) {
		_, _ = try("kill", "-STOP", pid) // it may have ended
	}
}

// awaitFencing waits until the fence agent asks for the end of a host, and confirms it.
func (p *pacemaker) awaitFencing(name string) {
	request := filepath.Join(p.fencing, name)
	eventually(p.t, "test", "-e", request)
	if h, ok := p.running[name]; ok {
		h.powerOff()
	}
	must(p.t, os.Remove(request))
}
