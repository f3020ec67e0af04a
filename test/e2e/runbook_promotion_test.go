//go:build e2e

package e2e

import (
	"strings"
	"syscall"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/testenv"
)

const (
	manualFailover  = "failover: {mode: manual}"
	setupsReference = "../reference/other-setups.md"
)

var lostMachinesSections = in("emergency.md", "One node is down", "One node of three is left", "After a recovery",
	"The cluster is slow or unstable", "Data is missing or wrong")

var promotionRunbooks = []runbook{
	{"survivor-raft", in("emergency.md", "One node of three is left"), func(s *site) {
		s.start("abc")
		promoteSurvivor(s)
	}},
	{"lost-machines", lostMachinesSections, func(s *site) { rebuildLostMachines(s, "c") }},
	{"lost-machines-of-pair", lostMachinesSections, func(s *site) { rebuildLostMachines(s, "w") }},
	{"survivor-folder", in("emergency.md", "One node of three is left"), func(s *site) {
		s.initialize("abc", "token: {store: file, shared: true, path: /mnt/shared/repld}")
		shared := s.t.TempDir()
		run(s.t, "chown", serviceUser, shared)
		for _, h := range s.hosts {
			h.mount(shared, "mnt/shared/repld", "", syscall.MS_BIND, "")
		}
		s.startInitialized("abc")
		promoteSurvivor(s)
	}},
	{"standby-of-pair", in("witness.md", "Two nodes without a witness"), func(s *site) {
		a, b := s.start("ab")
		page := s.section("Two nodes without a witness")
		kill(b)
		a.awaitLoss(b)
		promote := page.next()
		a.expect(strings.TrimSuffix(promote, " --allow-data-loss"), 5)
		a.confirm(promote, "shop")
		a.mustServe()
		b.startService()
		a.awaitRedundancy()
		kill(a)
		b.do(page.says("replctl promote b --sync 0"))
		b.redis("GET served-by", "a")
		b.mustServe()
	}},
	{"active-of-pair", in("emergency.md", "Emergencies"), func(s *site) {
		a, b := s.start("ab")
		page := s.section("Emergencies")
		kill(a)
		b.expect(page.next(), 4)
		b.find(b.expect(page.next(), 3, 4), "no active node")
		b.do("replctl promote b --sync 0")
		b.mustServe()
		a.startService()
		b.awaitRedundancy()
		kill(b)
		a.do("replctl promote --sync 0")
		a.mustServe()
		b.startService()
		a.finish()
	}},
	{"promote", in("promote.md", "Manual failover"), func(s *site) {
		a, b := s.start("abc", manualFailover)
		page := s.section("Manual failover")
		kill(a)
		b.find(b.expect(page.next(), 4), "active none(?s:.*)can be promoted without data loss")
		b.do(page.next())
		b.find(b.do(page.next()), "data loss: none")
		b.mustServe()
		a.startService()
		b.finish()
	}},
	{"allow-data-loss", in("emergency.md", "One node of three is left"), func(s *site) {
		a, b := s.start("abc", manualFailover, "archive: {interval: 1s}")
		page := s.section("One node of three is left")
		kill(b)
		a.redis("SET archived 1", "OK")
		a.awaitArchive()
		kill(a, s.host("c"))
		b.startService()
		b.find(b.do(page.next()), "from the archive")
		b.find(b.confirm(page.next(), "shop"), "b is active (?s:.*)data loss: unknown beyond")
		b.redis("GET archived", "1")
		for _, name := range []string{"a", "c"} {
			s.host(name).must("mv /var/lib/repld /var/lib/destroyed")
		}
		s.startStopped()
		b.finish()
	}},
	{"maintenance", append(in("promote.md", "Switch over", "Schedule a switchover"),
		in(maintenancePage, "Maintenance of a host", "Pause automatic failover")...), func(s *site) {
		a, b := s.start("abc")
		schedule, pause := s.section("Schedule a switchover"), s.section("Pause automatic failover")
		// The time of day must not come while the test runs.
		a.do(schedule.next("03:30", time.Now().UTC().Add(12*time.Hour).Format("15:04")))
		a.find(a.expect(schedule.says("replctl status"), 0, 3), "scheduled: a hands over to b")
		a.find(a.do(schedule.says("replctl switchover --cancel")), "cancell?ed")
		a.until(schedule.says("replctl events --kind promotion"), "kernel")

		switchover, steps := s.section("Switch over"), s.section("Maintenance of a host")
		a.until(switchover.says("replctl status"), `(?m)^b .*stream +yes`)
		a.do(pause.says("replctl pause"))
		a.doRest(switchover)
		a.find(a.do(steps.next()), "a is drained and may stop")
		a.do(steps.next())
		b.mustServe()
		a.doRest(steps)
		a.until("replctl status", `(?m)^a .*stream +yes`)
		a.do(pause.says("replctl resume"))
		b.finish()
	}},
	{"maintenance-of-pair", in(setupsReference, "Maintenance of two nodes"), func(s *site) {
		a, b := s.start("ab")
		page := s.section("Maintenance of two nodes")
		a.do(page.next())
		b.do(page.next())
		a.do(page.next())
		a.mustServe()
		b.startService()
		a.awaitRedundancy()
		a.do("replctl demote")
		a.do("replctl promote")
		a.finish()
	}},
}

// awaitLoss waits until this node has noticed that the others are down.
func (h *host) awaitLoss(others ...*host) {
	h.t.Helper()
	for _, lost := range others {
		h.until("replctl status", h.Name+" receives no heartbeats from .*"+lost.Name+`\b`)
	}
}

// rebuildLostMachines loses the third node, then the active, and then both at once.
func rebuildLostMachines(s *site, third string) {
	testenv.Long(s.t)
	_, b := s.start("ab" + third)
	wait := s.section("One node is down").next() + " --timeout 2m"
	rebuild := func(names string) {
		s.replaceDisks(names)
		s.launch(names)
		b.do(wait)
		b.awaitRedundancy()
	}
	for _, h := range s.each(third + "a") {
		kill(h)
		b.until(clientCLI+"SET lost "+h.Name, "^OK$")
		rebuild(h.Name)
	}

	b.do("replctl switchover a")
	b.awaitRedundancy()
	kill(s.each("a" + third)...)
	b.until("replctl status", "to resume writes")
	survivor := s.section("One node of three is left")
	b.find(b.do(survivor.next()), "data loss: unknown beyond")
	b.confirm(survivor.next(), "shop")
	rebuild("a" + third)

	slow, after := s.section("The cluster is slow or unstable"), s.section("After a recovery")
	b.do(slow.says("replctl usage"))
	b.do(slow.says("replctl events"))
	b.find(b.do(s.section("Data is missing or wrong").says("replctl log grep KEY", "KEY", "lost")), `set "lost" "a"`)
	for len(after.lines) > 1 {
		b.do(after.next())
	}
	b.expect(after.next(), 0, 3) // doctor also judges the test's machine
	b.finish()
}

func promoteSurvivor(s *site) {
	b, page := s.host("b"), s.section("One node of three is left")
	b.awaitRedundancy()
	kill(s.host("a"), s.host("c"))
	b.awaitLoss(s.host("a"), s.host("c"))
	b.do(page.next())
	b.confirm(page.next(), "shop")
	b.mustServe()
	s.startStopped()
	b.await("failover stays paused", func(st admin.ClusterStatus) bool { return st.Nodes[1].Failover.Paused == nil })
	b.do(page.says("replctl diverged list"))
	b.finish()
}
