//go:build e2e

package e2e

import (
	"os"
	"strings"
	"syscall"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

const restorePage = "backup-and-restore.md"

var restoreRunbooks = []runbook{
	{"whole-cluster", in(restorePage, "Restore"), restoreBesideSurvivor},
	{"late-survivors", in(restorePage, "Restore"), restoreBeforeSurvivorsArchive},
	{"other-machines", in(restorePage, "Restore", "On other machines"), restoreOnOtherMachines},
	{"without-folder", in(restorePage, "Restore", "Without the folder"), restoreWithoutFolder},
	{"return-from-site", in(restorePage, "Restore", "Return to the original cluster"), returnFromSite},
}

// R31: each refusal has a remedy, a revoked password stays revoked, and a survivor does not serve.
func restoreBesideSurvivor(s *site) {
	a, b := s.start("abw", "archive: {interval: 1h}")
	w, page := s.host("w"), s.section("Restore")
	a.do("replctl user adopt app")
	run(s.t, "sed", "-i", "/^user app /d", a.hostPath(usersPath))
	cluster.Must(s.t, a.node.Signal(syscall.SIGHUP))
	a.until(clientCLI+"ACL SETUSER app resetpass '>rotated'", "^OK$")
	a.do("replctl backup create")
	a.redis("SET unarchived 1", "OK")
	kill(a, b)
	s.replaceDisks("a")
	restore := page.next()
	a.find(a.expect(restore, 5), "repld runs on w")
	w.do(page.says("systemctl stop repld"))
	a.find(a.do(restore+" --plan"), "nothing was changed")
	a.find(a.do(restore), "from the folder: .*exporter, report")
	a.expect(restore, 5)
	a.do(restore + " --force")
	w.do(restore + " --force")
	flags := b.find(b.expect(restore+" --force", 5), "b has 1 record .* use (.*)")
	aside := b.find(b.do(restore+" "+flags), `moved to (\S+)`)
	s.startRestored("abw")
	for _, h := range []*host{a, b} {
		h.redis("AUTH app rotated", "OK")
		former := strings.TrimSpace(read(s.t, a.hostPath("shop/users/app/password")))
		h.find(h.do(clientCLI+"AUTH app "+former), "WRONGPASS")
	}

	b.do("systemctl stop repld")
	b.must("mv /var/lib/repld /var/lib/restored && mv " + aside + " /var/lib/repld")
	for _, url := range []string{"file:///backup/repld", "file:///tmp/unmounted"} {
		b.configure("archive: {url: '" + url + "'}")
		b.find(b.expect("repld --config a.yml", 1), "a restore of the cluster has replaced the data")
	}
	b.find(b.expect("replctl verify /var/lib/repld", 6), "replaced this data")
	b.configure("archive: {url: 'file:///backup/repld'}")
	b.must("mv /var/lib/repld /var/lib/survivor")
	b.startService()
	a.finish()
}

// R31: a copy does not serve without the writes that were archived after it was built.
func restoreBeforeSurvivorsArchive(s *site) {
	testenv.Long(s.t)
	a, b := s.start("abw")
	a.do("replctl backup create")
	kill(s.each("abw")...)
	restore := s.section("Restore").next() + " --force"
	a.do(restore)
	s.launch("abw")
	a.until("replctl backup create", "the archive holds another history")
	b.until(clientCLI+"SET late 1", "^OK$")
	for _, h := range s.each("bw") {
		h.do("systemctl stop repld")
	}
	s.replaceDisks("bw")
	s.launch("bw")
	a.until("replctl status", "node b has not taken part in the restore")
	kill(s.each("abw")...)
	a.find(a.expect("repld --config a.yml", 1), "but the restored one ended at LSN")
	for _, h := range s.each("abw") {
		h.do(restore)
	}
	s.startRestored("abw")
	a.redis("GET late", "1")
	a.finish()
}

const usersPath = "etc/repld/users.acl"

func restoreOnOtherMachines(s *site) {
	a := s.startShards(shardsWithWitness, "abw")
	a.do("replctl backup create")
	kill(s.each("abw")...)
	cluster.Must(s.t, s.host("b").Command("ip", "link", "set", "eth0", "down").Run())
	restore := s.section("Restore").next()
	a.find(a.expect(restore+" --force --give-up b", 5), "no answer from b.* init --from")
	a.doRest(s.section("On other machines"))
	s.cluster = "shop-new"
	for machine, node := range map[string]string{"p": "a", "q": "b", "r": "w"} {
		s.host(machine).install(node)
	}
	p := s.host("p")
	flag := p.find(p.expect(restore, 5), "--give-up 192.0.2.12$")
	for _, h := range s.each("pqr") {
		h.do(restore + " " + flag)
	}
	s.startRestored("pqr")
	kill(p)
	s.host("q").readKeys()
}

func restoreWithoutFolder(s *site) {
	testenv.Long(s.t)
	a := s.startShards(shardsWithWitness, "abw")
	a.do("replctl backup create")
	kill(s.each("abw")...)
	a.must("mv shop lost")
	s.section("Without the folder").says("replctl init")
	a.do(shardsWithWitness)
	s.replaceDisks("abw")
	restore := s.section("Restore").next()
	setting := a.find(a.expect(restore, 1), `slot_space: "\w+"`)
	for _, h := range s.each("abw") {
		h.configure(setting)
		h.do(restore)
	}
	s.startRestored("abw")
	a.readKeys()

	// The groups come from the archive, whichever the configuration has.
	a.do("replctl init two a=192.0.2.11 b=192.0.2.12 w=192.0.2.15:witness --shards 2" + archiveFlag)
	a.find(a.do("replctl restore /tmp/look --config two/a/repld.yml --of shop --as look --latest"),
		"restored /tmp/look/group-g3")
	start := "repld --cluster look --node a --data /tmp/look"
	a.must("echo '" + a.find(a.expect(start, 1), `groups: \[.*\]`) + "' > /tmp/look.yml")
	a.do(start + " --config /tmp/look.yml &")
	a.until("redis-cli -s /tmp/look/g1.sock GET b", "^kept$")
}

func returnFromSite(s *site) {
	testenv.Long(s.t)
	a, z := s.startShards(shardsWithWitness, "abw"), s.host("z")
	a.do("replctl backup create")
	kill(s.each("abw")...)
	z.configure(`{cluster: shop-dr, node: z, data: /var/lib/repld, disk: {reserve: 1MiB},
		ship: {url: "file:///backup/repld", of: shop}, groups: [{name: g1}, {name: g2}, {name: g3}]}`)
	z.launch()
	groups := []string{"g1", "g2", "g3"}
	for _, group := range groups {
		z.untilOK("replctl promote --allow-data-loss --yes --group " + group)
	}
	const g1 = "redis-cli -s /var/lib/repld/g1.sock "
	z.until(g1+"SET {b}site 1", "^OK$")
	for _, write := range []string{
		"SET a 1", "RENAME b a", "MOVE b 1", "SWAPDB 0 1", `EVAL "redis.call('LPUSH', 'a', 1)" 0`,
	} {
		z.find(z.do(g1+write), "stores only keys of slots 0-5460")
	}
	page := s.section("Return to the original cluster")
	z.configure("archive: {url: 'file:///backup/repld'}")
	z.do("systemctl stop repld")
	z.launch()
	for _, group := range groups {
		z.untilOK(page.says("replctl backup create --group NAME", "NAME", group))
	}
	z.until(g1+"INCR {b}site", "^2$")
	z.do(page.says("systemctl stop repld"))
	s.replaceDisks("abw")
	s.section("Restore").next()
	restore := page.next()
	for _, h := range s.each("abw") {
		h.do(restore)
	}
	s.startRestored("abw")
	a.asApplication("GET {b}site", "2")
	a.readKeys()
}

// replaceDisks leaves the machines as after the installation of the package and the folder.
func (s *site) replaceDisks(names string) {
	for _, h := range s.each(names) {
		cluster.Must(s.t, os.RemoveAll(h.hostPath(h.data)))
		h.install(h.Name)
		h.must("mkdir /var/lib/repld && chown -R repld: /etc/repld /var/lib/repld")
	}
}

// startRestored types the commands that follow the restore.
func (s *site) startRestored(names string) {
	page, first := s.section("Restore"), s.each(names)[0]
	first.find(page.next(), "^systemctl start repld$")
	s.launch(names)
	first.do(page.next() + " --timeout 2m")
	first.do(page.next())
	first.expect(page.next(), 0, 3) // it also judges the test's machine
	first.untilOK("replctl backup check")
}
