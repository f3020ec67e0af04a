//go:build e2e

package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

const (
	restorePage    = "backup-and-restore.md"
	casesPage      = "restore.md"
	rulesReference = "../reference/restore-rules.md"
	stoppedSection = "With stopped nodes"
	manualTarget   = "2026-12-31T22:09:14Z"
	manualKeyPlan  = "--after 104 --through 105 --resume default=3-108-5f0e1c2d9a7b4e63"
)

var restoreRunbooks = []runbook{
	{"undo-flush", append(in(restorePage, "Find the time of the mistake"),
		in(casesPage, "Roll the cluster back", "Salvage the later writes")...), undoFlush},
	{"restore-keys", in(restorePage, "Undo a mistake"), restoreKeys},
	{"empty-machines", in(restorePage, "Restore empty machines"), restoreEmptyMachines},
	{"without-member", in(rulesReference, "Without a member"), restoreWithoutMember},
	{"whole-cluster", withStoppedNodes(), restoreBesideSurvivor},
	{"late-survivors", withStoppedNodes(), func(s *site) { restoreBeforeSurvivorsArchive(s, "c") }},
	{"late-survivors-of-pair", withStoppedNodes(), func(s *site) { restoreBeforeSurvivorsArchive(s, "w") }},
	{"other-machines", withStoppedNodes("On other machines"), restoreOnOtherMachines},
	{"without-folder", withStoppedNodes("Without the folder"), restoreWithoutFolder},
	{"return-from-site", append(withStoppedNodes(), "log-shipping.md#Return to the original cluster"), returnFromSite},
}

func withStoppedNodes(cases ...string) []string {
	return append(in(casesPage, stoppedSection), in(casesPage, cases...)...)
}

// R37: a plan on the standby prints the command that copies the keys back.
func restoreKeys(s *site) {
	a, b := s.start("abc")
	page := s.section("Undo a mistake")
	a.redis("SET visits 5", "OK")
	a.redis("FLUSHALL", "OK")
	a.redis("INCR visits", "1")
	plan := b.do(page.next())
	b.find(b.expect(page.next(manualKeyPlan, b.find(plan, `(--after \d+ .*)`)), 3), `differs +0 +"visits"`)
	a.redis("GET kept", "1")
	a.redis("GET visits", "1")

	a.redis("SET cart:1 apples", "OK")
	a.redis("DEL cart:1", "1")
	plan = b.do(page.says("replctl restore --keys 'cart:*' --before 'DEL cart:*' --plan"))
	b.do(b.find(plan, `run:\s+(replctl restore .*)`))
	a.redis("GET cart:1", "apples")
	a.finish()
}

// R31: a plan prints the command that undoes a FLUSHALL, and that prints the one that salvages the
// later writes. Nothing here would start a node again.
func undoFlush(s *site) {
	a, b := s.start("abc", quickArchive)
	page := s.section("Roll the cluster back")
	a.do("replctl backup create")
	a.redis("SET visits 5", "OK")
	a.redis("FLUSHALL", "OK")
	a.redis("SET later 1", "OK")
	a.redis("INCR visits", "1")
	a.redis("ACL SETUSER hired on '>secret'", "OK")
	a.find(a.do(s.section("Find the time of the mistake").next("cart:1", "kept")), "clear: all keys")
	plan := a.do(page.next())
	a.find(plan, `(?s)use --keys.*WRITES ARE REFUSED.*with 4 writes.*would stay in force: hired.*needs --force`)
	a.redis("DBSIZE", "2")

	restore := page.next("104", a.find(plan, `--after (\d+)`))
	a.find(plan, restore)
	out := a.do(restore)
	a.redis("EXISTS kept visits", "2")
	a.redis("EXISTS later", "0")
	undone := []string{"105-109-3ba4d270d101ba08", a.find(out, `salvage apply (\S+)`)}
	page = s.section("Salvage the later writes")
	salvage := page.next(undone...)
	a.find(out, salvage)
	b.find(b.expect(salvage, 3), `conflict +set +"visits"`)
	b.find(b.do(page.next(undone...)), `set "visits" "1"`)
	a.do(page.next(undone...))
	a.redis("GET visits", "6")
	cluster.Must(s.t, os.Remove(a.hostPath(a.data+"/restore.json"))) // as on a new disk
	discard := b.find(b.do(restore), `(?s)already restored.*( --discard \w+)`)
	a.redis("EXISTS kept visits later", "3")
	if !testing.Short() {
		name := a.find(a.do(restore+discard), `salvage apply (\S+)`)
		a.do(s.section("Roll the cluster back").says("replctl salvage give-up NAME", "NAME", name))
		a.redis("EXISTS kept visits later", "2")
		a.find(a.do(restore+discard), "already restored")
	}
	a.finish()
}

// R26, R31: one command restores all shards, also those of which its machine has no data. The
// folder brings back no revoked password.
func restoreEmptyMachines(s *site) {
	testenv.Long(s.t)
	a, page := s.startShards(threeShards+" d="+hostAddresses["d"], "abcd"), s.section("Restore empty machines")
	a.untilOK("replctl user rotate report --password-file /tmp/password")
	a.do("replctl backup create")
	kill(s.each("abcd")...)
	s.replaceDisks("abcd")
	s.launch("abcd")
	a.until("replctl status", "archived: replctl restore --in-place --latest")
	a.until("replctl slots status -o json", "down_since")
	a.find(a.do(page.next()), `(?s)building group g\d on [bcd].*instead of the ACL file: report`)
	a.expect(page.next(), 0, 3) // it also judges the test's machine
	a.readKeys()
	for _, h := range s.each("abcd") {
		h.find(read(s.t, h.hostPath(usersPath)), "# replaced by the archived user: user report")
	}
}

// R31: members that were given up return with their former copies, and become standbys.
func restoreWithoutMember(s *site) {
	testenv.Long(s.t)
	a, b := s.start("abc")
	a.do("replctl backup create")
	first := time.Now().UTC().Format(time.RFC3339Nano)
	restore := s.section("Without a member").next("10m", first)
	a.redis("DEL kept", "1")
	kill(b)
	a.find(a.expect(strings.TrimSuffix(restore, "--give-up b"), 5), "--give-up b")
	a.do("replctl salvage give-up " + a.find(a.expect(restore, 3), `salvage apply (\S+)`))
	a.mustServe()

	kill(s.host("c"))
	restore = strings.Replace(restore, first, time.Now().UTC().Format(time.RFC3339Nano), 1) + ",c"
	a.find(a.expect(restore, 5), "--alone")
	a.expect(restore+" --alone", 3) // a second one still expects b
	a.mustServe()
	s.launch("bc")
	a.until("replctl status", "would take over automatically: b or c")
	a.finish()
}

// R31: each refusal has a remedy, a revoked password stays revoked, and a survivor does not serve.
func restoreBesideSurvivor(s *site) {
	a, b := s.start("abc", "archive: {interval: 1h}")
	c, page := s.host("c"), s.section(stoppedSection)
	a.do("replctl user adopt app")
	run(s.t, "sed", "-i", "/^user app /d", a.hostPath(usersPath))
	cluster.Must(s.t, a.node.Signal(syscall.SIGHUP))
	a.until(clientCLI+"ACL SETUSER app resetpass '>rotated'", "^OK$")
	a.do("replctl backup create")
	a.redis("SET unarchived 1", "OK")
	a.awaitRedundancy()
	kill(a, b)
	s.replaceDisks("a")
	restore := page.next()
	a.find(a.expect(restore, 5), "repld runs on c")
	c.do(page.says("systemctl stop repld"))
	a.find(a.do(restore+" --plan"), "nothing was changed")
	a.find(a.do(restore), "from the folder: .*exporter, report")
	a.expect(restore, 5)
	a.do(restore + " --force")
	c.do(restore + " --force")
	aside := b.find(b.do(restore+" --force"), `moved to (\S+)`)
	s.startRestored("abc")
	a.redis("GET unarchived", "1")
	for _, h := range s.each("abc") {
		h.redis("AUTH app rotated", "OK")
		former := strings.TrimSpace(read(s.t, a.hostPath("shop/users/app/password")))
		h.find(h.do(clientCLI+"AUTH app "+former), "WRONGPASS")
	}

	kill(a, b, c) // any of them would confirm the restore
	b.must("mv /var/lib/repld /var/lib/restored && mv " + aside + " /var/lib/repld")
	for _, url := range []string{"file:///backup/repld", "file:///tmp/unmounted"} {
		b.configure("archive: {url: '" + url + "'}")
		b.find(b.expect("repld --config "+configPath, 1), "a restore of the cluster has replaced the data")
	}
	b.find(b.expect("replctl verify /var/lib/repld", 6), "replaced this data")
	b.configure("archive: {url: 'file:///backup/repld'}")
	a.startService()
	c.startService()
	b.startService() // a confirms the restore, so it sets its copy aside
	a.finish()
}

// R31: a copy does not serve without the writes that were archived after it was built.
func restoreBeforeSurvivorsArchive(s *site, third string) {
	testenv.Long(s.t)
	all, survivors := "ab"+third, "b"+third
	a, b := s.start(all)
	a.do("replctl backup create")
	kill(s.each(all)...)
	restore := s.section(stoppedSection).next() + " --force"
	a.do(restore)
	s.launch(survivors)
	b.until(clientCLI+"SET late 1", "^OK$")
	for _, h := range s.each(survivors) {
		h.do("systemctl stop repld")
	}
	s.replaceDisks(survivors)
	s.launch(all)
	a.until("replctl status", "writes since the command, according to the archive")
	kill(s.each(all)...)
	for _, h := range s.each(all) {
		h.do(restore)
	}
	s.startRestored(all)
	a.redis("GET late", "1")
	a.finish()
}

const usersPath = "etc/repld/users.acl"

func restoreOnOtherMachines(s *site) {
	a := s.startShards(threeShards, "abc")
	a.do("replctl backup create")
	kill(s.each("abc")...)
	cluster.Must(s.t, s.host("b").Command("ip", "link", "set", "eth0", "down").Run())
	restore := s.section(stoppedSection).next()
	a.find(a.expect(restore+" --force", 5), "no answer from b.* --give-up b$")
	a.do(restore + " --force --give-up b --plan")
	a.doRest(s.section("On other machines"))
	s.cluster = "shop-new"
	for machine, node := range map[string]string{"p": "a", "q": "b", "r": "c"} {
		s.host(machine).install(node)
	}
	p := s.host("p")
	flag := p.find(p.expect(restore, 5), "--give-up 192.0.2.12$")
	p.find(p.do(restore+" "+flag), "former machines 192.0.2.11, 192.0.2.12, 192.0.2.13 may have writes")
	for _, h := range s.each("qr") {
		h.do(restore + " " + flag)
	}
	s.startRestored("pqr")
	kill(p)
	s.host("q").readKeys()
}

func restoreWithoutFolder(s *site) {
	testenv.Long(s.t)
	a := s.startShards(threeShards, "abc")
	a.do("replctl backup create")
	kill(s.each("abc")...)
	a.must("mv shop lost")
	s.section("Without the folder").says("replctl init")
	a.do(threeShards)
	s.replaceDisks("abc")
	restore := s.section(stoppedSection).next()
	setting := a.find(a.expect(restore, 1), `slot_space: "\w+"`)
	for _, h := range s.each("abc") {
		h.configure(setting)
		h.do(restore)
	}
	s.startRestored("abc")
	a.readKeys()

	// The groups come from the archive, whichever the configuration has.
	a.do("replctl init two a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --shards 2" + archiveFlag)
	a.find(a.do("replctl restore /tmp/look --config two/a/repld.yml --of shop --as look --latest"),
		"restored /tmp/look/group-g3")
	start := "repld --cluster look --node a --data /tmp/look"
	a.must("echo '" + a.find(a.expect(start, 1), `groups: \[.*\]`) + "' > /tmp/look.yml")
	a.do(start + " --config /tmp/look.yml &")
	a.until("redis-cli -s /tmp/look/g1.sock GET b", "^kept$")
}

func returnFromSite(s *site) {
	testenv.Long(s.t)
	a, z := s.startShards(threeShards, "abc"), s.host("z")
	a.do("replctl backup create")
	kill(s.each("abc")...)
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
	s.replaceDisks("abc")
	s.section(stoppedSection).next()
	restore := page.next()
	for _, h := range s.each("abc") {
		h.do(restore)
	}
	s.startRestored("abc")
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
	page, first := s.section(stoppedSection), s.each(names)[0]
	first.find(page.next(), "^systemctl start repld$")
	s.launch(names)
	first.do(page.next() + " --timeout 2m")
	first.do(page.next())
	first.expect(page.next(), 0, 3) // it also judges the test's machine
	first.untilOK("replctl backup check")
}
