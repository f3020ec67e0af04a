//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"repld/test/support/cluster"
)

const (
	salvageReference = "../reference/salvage.md"
	faultsReference  = "../reference/storage-faults.md"
)

var repairRunbooks = []runbook{
	{"quarantined-records", append(in("repair.md", "Quarantined records"),
		in(salvageReference, "Replay without checking for conflicts")...), func(s *site) {
		a, b := diverge(s, func(a *host) { a.redis("MSET cart:3 figs cart:4 nuts", "OK") })
		records := s.section("Quarantined records")
		name := a.find(a.do(records.next()), quarantinedName)
		a.find(a.do(records.next("NAME", name)), "figs")
		b.do("replctl salvage show " + name)
		b.do("replctl salvage apply " + name)
		b.redis("DEL cart:3 cart:4", "2")
		replay := s.section("Replay without checking for conflicts")
		a.do(replay.next("NAME", name, "writes.resp", "/backup/repld/writes.resp"))
		b.do(replay.next("writes.resp", "/backup/repld/writes.resp"))
		b.redis("GET cart:3", "figs")
		b.finish()
	}},
	{"quarantined-state", in(salvageReference, "Read a quarantined state"), func(s *site) {
		a, b := diverge(s, func(a *host) {
			a.redis("SET cart:3 figs", "OK")
			a.must(clientCLI + "-r 12 EVAL \"local t = {} for i = 1, 20000 do t[i] = math.random(1e9) .. redis.call('TIME')[2] end return redis.call('SET', 'filler', table.concat(t))\" 0")
			a.until("replctl status --local -o json", `"start": *\{[^}]*"lsn": *[1-9]`)
		}, "wal: {retain: 2MiB, codec: none}")
		name := a.find(a.do("replctl diverged list"), quarantinedName)
		a.doRest(s.section("Read a quarantined state"), "NAME", name)
		a.until("redis-cli -s /tmp/old/client.sock GET cart:3", "^figs$")
		b.finish()
	}},
	{"reseed", in("repair.md", "Seed an empty node", "Reseed a standby", "Start with an empty directory"), func(s *site) {
		a, _ := s.start("abc", quickArchive, s.section("Seed an empty node").yaml)
		c, page := s.host("c"), s.section("Reseed a standby")
		a.do("replctl backup create")
		for len(page.lines) > 0 {
			a.awaitRedundancy()
			a.do(page.next())
		}
		a.awaitRedundancy()
		a.do(page.says("replctl verify"))
		c.doRest(s.section("Start with an empty directory"))
		c.until(s.section("Seed an empty node").says("replctl status"), "seed: .*archive")
		a.finish()
	}},
	{"damaged-log", in(faultsReference, "Startup fails with `log is damaged`"), func(s *site) {
		a, b := s.start("abc", manualFailover, "wal: {codec: none}")
		steps := s.section("Startup fails with `log is damaged`")
		a.redis("SET victim 1", "OK")
		a.redis("SET after 1", "OK")
		a.do("systemctl stop repld")
		a.damage("wal/*", "victim")
		b.expect("replctl status", 4)
		b.do("replctl promote")
		a.find(a.expect(steps.says("replctl verify /var/lib/repld"), 6), "DAMAGED")
		a.find(a.expect(steps.says("replctl log dump /var/lib/repld"), 1, 6), "kept")
		a.must("mv /var/lib/repld /var/lib/repld.damaged")
		a.startService()
		b.finish()
	}},
	{"damaged-state", in(faultsReference, "Epoch file, identity, state"), func(s *site) {
		a, _ := s.start("a")
		a.do("systemctl stop repld")
		a.damage("state/*.sst", "")
		a.find(a.expect(s.section("Epoch file, identity, state").says("replctl verify /var/lib/repld"), 6), `(?m)^log +ok`)
		a.must("mv /var/lib/repld/groups/default/state /var/lib/state.damaged")
		a.startService()
		a.finish()
	}},
	{"full-disk", in("repair.md", "Full disk"), func(s *site) {
		s.initialize("abc", manualFailover, "disk: {reserve: 16MiB}") // or a would switch over
		s.host("a").mount("tmpfs", "var/lib/repld", "tmpfs", 0, "size=96m")
		a, b := s.startInitialized("abc")
		a.redis("SET unwanted 1", "OK")
		filler := a.hostPath("var/lib/repld/filler")
		for i := 0; ; i++ {
			time.Sleep(25 * time.Millisecond) // the node checks its disk every 100 ms
			cluster.Must(s.t, os.WriteFile(fmt.Sprint(filler, i), make([]byte, 1<<20), 0o600))
			if out, _ := a.shell(clientCLI + "SET probe 1"); out != "OK" {
				a.find(out, "OOM .* the disk is nearly full")
				break
			}
		}
		a.redis("GET kept", "1")
		a.do(s.section("Full disk").next())
		a.redis("DEL unwanted", "1")
		run(s.t, "sh", "-c", "rm "+filler+"*")
		a.until(clientCLI+"SET probe 2", "OK")
		b.finish()
	}},
}

// diverge promotes b, which has missed the writes of a. The other nodes then rejoin.
func diverge(s *site, write func(a *host), settings ...string) (a, b *host) {
	a, b = s.start("abc", append(settings, manualFailover, "archive: null")...)
	a.awaitRedundancy()
	kill(b)
	write(a)
	kill(a, s.host("c"))
	b.startService()
	b.do("replctl promote b --sync 0 --allow-data-loss --yes")
	s.startStopped()
	b.awaitRedundancy()
	return a, b
}

// damage changes the first byte of text in the first file of the group that contains it.
func (h *host) damage(pattern, text string) {
	h.t.Helper()
	files, err := filepath.Glob(h.hostPath(h.data + "/groups/default/" + pattern))
	cluster.Must(h.t, err)
	for _, file := range files {
		content := []byte(read(h.t, file))
		if at := bytes.Index(content, []byte(text)); at >= 0 {
			content[at] ^= 1
			cluster.Must(h.t, os.WriteFile(file, content, 0o600))
			return
		}
	}
	h.t.Fatalf("none of %v contains %q", files, text)
}
