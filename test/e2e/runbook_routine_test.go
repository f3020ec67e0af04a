//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"

	"repld/test/support/cluster"
)

const maintenancePage = "maintenance.md"

// routineRunbooks share one cluster, because no procedure disturbs the next.
var routineRunbooks = []runbook{
	{"routine", slices.Concat(
		in("latency.md", "High latency", "Write latency", "Hot keys"),
		in("users.md", "Rotating a password", "Change the operator's password"),
		in(maintenancePage, "Restart a node", "If drain keeps waiting", "Move to a larger disk"),
		in("members.md", "Change an address"),
	), func(s *site) {
		a, b := s.start("abc")
		a.redis("DEL kept", "1")
		b.do("replctl restore --keys kept --before 'DEL kept'")
		findLatency(a)
		rotatePassword(a)
		changeOperatorPassword(a)
		restartNode(b)
		changeAddress(a, b)
		moveToLargerDisk(a)
		b.finish()
	}},
}

func findLatency(active *host) {
	s := active.site
	page := s.section("High latency")
	active.expect(page.next(), 0, 3) // doctor also judges the test's machine
	active.doRest(page)
	page = s.section("Write latency")
	active.do(page.next())
	active.redis("SET measured 1", "OK")
	active.find(active.do(page.next()), `write_execute:count=1,usec=\d+`)
	active.do(s.section("Hot keys").next() + " --duration 100ms")
}

// rotatePassword takes the steps in their usual order, and then in that for a leaked password.
func rotatePassword(a *host) {
	page := a.site.section("Rotating a password")
	add, updateFolder, finish := page.next(), page.next(), page.next()
	for i, steps := range [][]string{{add, updateFolder, finish}, {add, finish + " --force", updateFolder}} {
		former := a.do("cat shop/users/app/password")
		for _, step := range steps {
			a.do(strings.ReplaceAll(step, "new.password", fmt.Sprint(i, ".password")))
		}
		for _, h := range a.site.each("abc") {
			h.find(h.do(clientCLI+"AUTH app "+former), "WRONGPASS")
			h.redis("AUTH app "+a.do("cat shop/users/app/password"), "OK")
		}
	}
}

func changeOperatorPassword(a *host) {
	const file = "/etc/repld/password"
	page := a.site.section("Change the operator's password")
	leaked := a.do("cat " + file)
	a.must("echo the machine has no devices > /dev/urandom")
	a.do(page.next())
	for _, h := range a.site.each("bc") {
		run(a.t, "cp", a.hostPath(file), h.hostPath(file))
	}
	reload := page.next()
	for _, h := range a.site.each("abc") {
		h.do(reload)
		h.find(h.do(clientCLI+"AUTH "+leaked), "WRONGPASS")
		h.mustServe()
	}
}

func restartNode(h *host) {
	h.untilOK(h.site.section("If drain keeps waiting").says("replctl may-stop"))
	line := h.site.section("Restart a node").next("restart repld", "stop repld && systemctl start repld")
	h.doEach(line)
}

func changeAddress(a, b *host) {
	page := a.site.section("Change an address")
	b.doEach(page.next())
	cluster.Must(b.t, b.Command("ip", "address", "del", "192.0.2.12/24", "dev", "eth0").Run())
	b.addAddress("192.0.2.33")
	said := a.do(page.next())
	update := page.next()
	a.find(said, update)
	run(a.t, "cp", b.hostPath(configPath), a.hostPath("shop/b"))
	a.find(a.do(update), page.next())
	run(a.t, "cp", a.hostPath("shop/b/repld.yml"), a.hostPath("shop/b/b.crt"), b.hostPath("etc/repld"))
	b.do(page.next())
	if out := b.expect(page.next(), 0, 3); strings.Contains(out, "certificate") {
		b.t.Error("doctor objects to the certificate")
	}
}

// doEach types the commands that a line joins with &&, so that [host.do] sees those of systemd.
func (h *host) doEach(line string) {
	for command := range strings.SplitSeq(line, " && ") {
		h.do(command)
	}
}

// moveToLargerDisk lets a directory stand for the disk, and mounts it itself.
func moveToLargerDisk(h *host) {
	identity := h.hostPath(h.data + "/identity")
	before := read(h.t, identity)
	disk := h.t.TempDir()
	run(h.t, "mkdir", "-m", "700", disk+"/lost+found")
	for page := h.site.section("Move to a larger disk"); len(page.lines) > 0; {
		for command := range strings.SplitSeq(page.next(), " && ") {
			switch words := strings.Fields(command); words[0] {
			case "mount":
				h.mount(disk, words[2], "", syscall.MS_BIND, "")
			case "umount": // the end of the test does that
			default:
				h.do(command)
			}
		}
	}
	if read(h.t, identity) != before {
		h.t.Error("the node has started with a new data directory")
	}
}
