//go:build e2e

package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/test/support/qemu"
)

// fenceRequests is the directory of testdata/fence_test in a guest.
const fenceRequests = "/dev/shm"

// drbdPair is two guests between which Pacemaker moves a single node, with its data on DRBD.
type drbdPair struct {
	t                  *testing.T
	primary, secondary *qemu.Guest
	writer             *writer
	reader             *reader
}

// TestVMDRBD sets up DRBD by the manual, and fails each host (R1).
func TestVMDRBD(t *testing.T) {
	withGuests(t, []string{"a", "b"}, func(t *testing.T, guests []*qemu.Guest) {
		p := &drbdPair{t: t, primary: guests[0], secondary: guests[1]}
		dir := t.TempDir()
		p.setUp(dir)
		o := guestOptions(t, dir, virtualIP+":6379")
		p.writer = startWriter(t, redis.NewUniversalClient(o), guestInterval)
		p.writer.unsharded = true
		p.reader = startReader(t, redis.NewUniversalClient(o), p.writer, 2*guestInterval)
		p.verify("the start")
		t.Log(p.primary.Run("pcs status resources"))
		if selectedFault("reset") {
			p.primary.Reset()
			p.fence(p.primary, p.secondary, "the reset of the primary")
		}
		if selectedFault("cut") {
			p.cutOffPrimary()
		}
		if selectedFault("secondary") {
			p.loseSecondary()
		}
	})
}

// documented returns commands of the manual, with the addresses and the disk of the guests.
func (p *drbdPair) documented(heading string) string {
	return strings.NewReplacer("192.0.2.1", "10.77.0.", "192.0.2.50", virtualIP, "/dev/sdb", "/dev/vdb").
		Replace(documented(p.t, "pacemaker.md", heading))
}

func (p *drbdPair) setUp(dir string) {
	shell(p.t, dir, p.documented("1. Configure the node"))
	both := []*qemu.Guest{p.primary, p.secondary}
	for _, g := range both {
		installFolder(p.t, g, dir+"/shop/shared")
		g.WriteFile("/usr/lib/ocf/resource.d/repld/repld", read(p.t, "../../deploy/ocf/repld"), 0o755)
		g.WriteFile("/usr/sbin/fence_test", read(p.t, "testdata/fence_test"), 0o755)
		g.WriteFile("/etc/corosync/authkey", strings.Repeat("test", 64), 0o400)
		g.Run(p.documented("2. Start Pacemaker"))
		g.Run(p.documented("3. Create the device"))
	}
	p.primary.Run(p.documented("4. Create the file system"))
	p.primary.Await("crm_mon -1 | grep 'Online: . a b '")
	p.primary.Run("pcs stonith create fence fence_test pcmk_host_list=a,b pcmk_off_timeout=10m " +
		"pcmk_reboot_timeout=10m dir=" + fenceRequests)
	for line := range strings.Lines(p.documented("5. Create the resources")) {
		if strings.Contains(line, "cib-push") { // the agents' monitors alone would occupy a guest
			p.primary.Run(`sed -Ei 's/(timeout|interval)="[1-9][0-9]*/&0/g' shop.xml`)
		}
		p.primary.Run(line)
	}
	for _, g := range both {
		g.Run("sync")
	}
}

// verify waits until the pair could fail over, finds its primary, and checks writes and reads.
func (p *drbdPair) verify(after string) {
	state := p.primary.Await(`grep 'Primary.*UpToDate/UpToDate' /proc/drbd
		test -z "$(cibadmin --query --scope constraints | grep drbd-fence)"
		crm_resource --wait --timeout 1m`)
	if strings.Contains(state, "Secondary/Primary") {
		p.primary, p.secondary = p.secondary, p.primary
	}
	p.writer.verify(p.t, after)
	p.reader.verify(p.t, virtualIP)
	p.t.Logf("%s is the primary", p.primary.Name)
}

// fence acts as the fence device, which only survivor reaches. The victim returns once the
// survivor has served alone.
func (p *drbdPair) fence(victim, survivor *qemu.Guest, fault string) {
	request := fenceRequests + "/" + victim.Name
	survivor.Await("test -e " + request)
	victim.PowerOff()
	survivor.Run("rm " + request)
	survivor.Await("test -S /run/repld/admin.sock; replctl status --ping")
	p.writer.verify(p.t, fault)
	victim.PowerOn()
	victim.Run("systemctl start pacemaker")
	p.verify("the return of " + victim.Name)
}

// cutOffPrimary leaves the primary its clients, and delays the fencing until DRBD has given up the
// connection. A write that the primary acknowledged then would be lost.
func (p *drbdPair) cutOffPrimary() {
	p.primary.Cut()
	p.primary.Await("grep -E 'cs:(WFConnection|StandAlone)' /proc/drbd")
	if p.writer.client.Set(p.t.Context(), "alone", 1, 0).Err() == nil {
		p.t.Error("the primary has acknowledged a write while it was cut off")
	}
	p.fence(p.primary, p.secondary, "the isolation of the primary")
}

// loseSecondary checks that the node outlasts the time for which DRBD suspends its writes.
func (p *drbdPair) loseSecondary() {
	process := func() string { return fmt.Sprint(p.primary.Name, " ", p.primary.Run("pgrep -x repld")) }
	before := process()
	p.secondary.PowerOff()
	p.fence(p.secondary, p.primary, "the loss of the secondary")
	if after := process(); after != before {
		p.t.Errorf("the node was restarted: process %s, then %s", before, after)
	}
}
