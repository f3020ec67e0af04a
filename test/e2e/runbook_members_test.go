//go:build e2e

package e2e

var memberRunbooks = []runbook{
	{"add-and-remove", in("members.md", "Add a data node", "Remove a node", "Add a removed node again"), func(s *site) {
		a, _ := s.start("abc")
		d, add := s.host("d"), s.section("Add a data node")
		a.do(add.next())
		d.install("d")
		d.launch()
		a.doRest(add)
		a.awaitRedundancy()
		a.doRest(s.section("Remove a node"))
		<-d.node.Done() // a removed node exits
		d.must("mv /var/lib/repld /var/lib/repld.removed")
		d.launch()
		a.do(s.section("Add a removed node again").says("replctl node add d"))
		a.finish()
	}},
	{"shrink", in("members.md", "Shrink to one node"), func(s *site) {
		a, _ := s.start("abc")
		a.doRest(s.section("Shrink to one node"))
		a.mustServe()
		a.do("systemctl stop repld")
		a.startService()
		a.finish()
	}},
	{"shrink-then-install-folders", nil, func(s *site) {
		a, b := s.start("abw")
		a.do(a.find(a.do("replctl node remove w --without-failover"), "(replctl init .*)$"))
		b.do("systemctl stop repld")
		b.install("b")
		b.startService()
		a.do("systemctl stop repld")
		a.startService()
		a.do("replctl wait --nodes")
		s.hosts[a.awaitRedundancy().Active].mustServe()
	}},
	{"add-witness", in("witness.md", "Add a witness"), func(s *site) {
		a, _ := s.start("abc", "sync: {policy: shrink}")
		w, page := s.host("w"), s.section("Add a witness")
		a.do("replctl node remove c --without-failover")
		a.do(page.next())
		w.install("w")
		w.launch()
		a.do(page.next())
		a.finish()
	}},
	{"rename", in("members.md", "Replace or rename a node"), func(s *site) {
		a, b := s.start("abc")
		page := s.section("Replace or rename a node")
		a.do(page.says("replctl switchover"))
		a.do("systemctl stop repld")
		a.do("replctl init shop --add d=192.0.2.11")
		a.must("mv /var/lib/repld /var/lib/repld.a")
		a.install("d")
		a.launch()
		s.hosts["d"] = a
		said := b.do(page.next("192.0.2.14", hostAddresses["a"]))
		update := page.next("192.0.2.14", hostAddresses["a"])
		b.find(said, update+"$")
		a.do(update)
		b.finish()
	}},
	{"replace-then-lose-site", nil, func(s *site) {
		a, b := s.start("abc")
		d := s.host("d")
		a.do("replctl init shop --add d=" + hostAddresses["d"])
		d.install("d")
		d.launch()
		said := a.do("replctl node replace b d --addr " + hostAddresses["d"] + ":7600")
		<-b.node.Done()
		a.do("replctl backup create")
		loseSite := func() {
			kill(s.each("acd")...)
			s.replaceDisks("acd")
			s.launch("acd")
		}
		const restore = "replctl restore --in-place --latest"
		loseSite()
		a.until(restore, "replctl init CLUSTER --update")
		a.do(a.find(said, "(replctl init .*)$"))
		loseSite()
		a.until("replctl status", "archived: replctl restore")
		a.do(restore)
		a.redis("GET kept", "1")
		a.finish()
	}},
}
