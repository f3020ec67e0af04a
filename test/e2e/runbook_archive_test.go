//go:build e2e

package e2e

import (
	"strings"
	"time"
)

const quickArchive = "archive: {interval: 1s}"

var archiveRunbooks = []runbook{
	{"back-up", append(in("archive.md", "Configure the archive", "Retention"), in(restorePage, "Back up")...), func(s *site) {
		configure, page := s.section("Configure the archive"), s.section("Back up")
		s.initialize("abc", configure.yaml, quickArchive)
		a, b := s.startInitialized("abc")
		a.awaitArchive()
		id := a.find(a.do(configure.next()), `\b[0-9a-f]{12}\b`)
		a.doRest(page)
		a.doRest(s.section("Retention"), "07e363cda131", id)
		// The nodes must still be able to use what root has written to the archive.
		a.do("replctl switchover b")
		b.mustServe()
		b.awaitArchive()
		b.do("replctl backup create")
		b.finish()
	}},
	{"restore-as", in(casesPage, "Under another name", "Make a staging copy"), func(s *site) {
		a, b := s.start("abc", quickArchive)
		page := s.section("Under another name")
		lsn := a.find(a.do("replctl backup create"), `LSN (\d+)`)
		before := time.Now().UTC().Format(time.RFC3339Nano)
		a.redis("DEL kept", "1")
		a.redis("SET later 1", "OK")
		a.awaitArchive()
		a.doRest(page, manualTarget, before, "cart:1", "kept")
		a.until("redis-cli -s /tmp/look/client.sock GET kept", "^1$")
		a.redis("SET kept 1", "OK")
		a.redis("ACL SETUSER billing on '>production'", "OK")
		a.until("redis-cli -s /tmp/look/client.sock SETNX later 2", "^1$")
		b.find(b.do("replctl restore /tmp/look --as shop-look --to-lsn "+lsn), `\b1 key,`)
		a.awaitArchive()

		makeStagingCopy(a)
	}},
	{"encrypt-archive", in("archive.md", "Encrypt the archive"), func(s *site) {
		a, b := s.start("abc", quickArchive)
		page := s.section("Encrypt the archive")
		a.awaitArchive()
		const key = "/etc/repld/archive.key"
		a.do(page.says("replctl backup keygen " + key))
		a.must("cp " + key + " /backup/repld/in-transit")
		a.configure(page.yaml)
		for _, h := range s.each("bc") {
			h.must("cp /backup/repld/in-transit " + key)
			h.do(page.says("chown repld: " + key))
			h.configure(page.yaml)
			h.do(page.says("systemctl restart repld", "restart", "stop"))
			h.startService()
		}
		a.until(page.says("replctl switchover b"), "b is active")
		a.do("systemctl stop repld")
		a.startService()
		b.awaitArchive()
		b.do(page.says("replctl backup create"))
		a.do(page.says("replctl backup check"))
		a.do("replctl backup check --from file:///backup/repld --of shop")
		// The node can also read a key in a directory of root.
		a.do("replctl backup keygen /tmp/other.key")
		a.until("chown -v repld /tmp/other.key", "retained")
		b.finish()
	}},
	{"snapshot-of-disk", in("archive.md", "Copies of a node"), func(s *site) {
		a, _ := s.start("a", quickArchive)
		a.do("systemctl stop repld")
		a.must("cp -a /var/lib/repld /var/lib/snapshot")
		a.startService()
		a.until(clientCLI+"SET later 1", "OK")
		a.do("systemctl stop repld")
		a.must("mv /var/lib/repld /var/lib/newer && mv /var/lib/snapshot /var/lib/repld")
		for range 2 { // each start raises the epoch
			a.startService()
			a.awaitRedundancy()
			kill(a)
		}
		a.startService()
		a.until("replctl status", "which this node's log lacks")
		a.do(s.section("Copies of a node").says("replctl backup create --allow-data-loss"))
		a.awaitArchive()
		a.finish()
	}},
	{"log-shipping", in("log-shipping.md", "Set up the standby", "Promote the standby"), func(s *site) {
		a, _ := s.start("a", quickArchive)
		z, setUp, steps := s.host("z"), s.section("Set up the standby"), s.section("Promote the standby")
		a.do(setUp.says("replctl backup create"))
		z.configure(strings.Replace(setUp.yaml, "s3://bucket/prefix?endpoint=host:port", "file:///backup/repld", 1),
			"{admin: {socket: /run/repld/admin.sock}, client: {socket: /run/repld/client.sock, password_file: password}}")
		run(s.t, "cp", a.hostPath("etc/repld/password"), z.hostPath("etc/repld"))
		z.startService()
		z.until(clientCLI+"GET kept", "^1$")
		z.until(setUp.says("replctl status")+" && echo follows", `standby .*archive(?s:.*)follows`)
		a.redis("SET last 1", "OK")
		a.do("systemctl stop repld")
		z.do(steps.next())
		z.confirm(steps.next(), "shop-dr")
		z.redis("GET last", "1")
		z.finish()
	}},
	{"rollback", in("time-travel.md", "Configure a lagged standby", "1. Hold", "2. Choose the recovery target", "3. Promote",
		"5. Switch back", "Read old values without a rollback"), func(s *site) {
		c, hold := makeMistake(s), s.section("1. Hold")
		holdCommand := hold.next()
		c.do(holdCommand)
		c.find(c.expect(hold.says("replctl status"), 3), "c is held")
		c.find(s.host("a").do(inAppFolder+s.section("Read old values without a rollback").next()), "^ann$")
		c.do(hold.says("replctl release c"))
		c.do(holdCommand)
		lsn := c.find(c.do(s.section("2. Choose the recovery target").next()), `ends? (?:at|with) LSN (\d+)`)
		c.confirm(s.section("3. Promote").next("16", lsn), lsn)
		c.redis("EXISTS user:1 good", "1")
		name := c.find(c.do("replctl salvage list"), quarantinedName)
		refusal := c.expect("replctl salvage apply "+name, 5)
		c.do(c.find(refusal, `replctl salvage apply .* --except 'DEL user:\*'`))
		c.redis("EXISTS user:1 good", "2")
		c.do(c.find(refusal, `replctl salvage apply .* --force`))
		c.redis("EXISTS user:1", "0")
		c.doRest(s.section("5. Switch back"))
		c.finish()
	}},
}

// makeStagingCopy copies the cluster of a, whose user billing must not work in the copy.
func makeStagingCopy(a *host) {
	s := a.site
	page := s.section("Make a staging copy")
	kill(s.each("abc")...)
	a.do(page.next())
	s.cluster = "staging"
	for machine, node := range map[string]string{"p": "a", "q": "b", "r": "c"} {
		s.host(machine).install(node)
	}
	p := s.host("p")
	p.do(page.next())
	p.do(page.next())
	s.launch("pqr")
	p.do(page.next() + " --timeout 1m")
	p.doRest(page)
	p.redis("GET later", "1")
	p.find(p.do(clientCLI+"AUTH billing production"), "WRONGPASS")
	p.redis("AUTH app "+a.do("cat staging/users/app/password"), "OK")
	p.mustServe()
}

// quarantinedName matches the name of a quarantined log range.
const quarantinedName = `\d+-\d+-[0-9a-f]{16}`

// makeMistake deletes user:1 and then writes the key good. It returns the lagged standby, which has
// applied neither.
func makeMistake(s *site) *host {
	a, _ := s.start("abc")
	c := s.host("c")
	a.redis("SET user:1 ann", "OK")
	c.configure("client: {standby_reads: true, forward: off}")
	c.do("systemctl stop repld")
	c.startService()
	c.until(clientCLI+"GET user:1", "ann")
	c.do("systemctl stop repld")
	c.configure(s.section("Configure a lagged standby").yaml, "client: {forward: on}")
	c.startService()
	a.redis("DEL user:1", "1")
	a.redis("SET good 1", "OK")
	a.awaitRedundancy()
	return c
}
