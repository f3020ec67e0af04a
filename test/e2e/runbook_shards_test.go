//go:build e2e

package e2e

import (
	"os"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

const (
	shardPage   = "cluster-mode.md"
	inAppFolder = "cd shop/users/app && "
	archiveFlag = " --archive file:///backup/repld"
	threeShards = "replctl init shop a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --shards 3" + archiveFlag
)

var shardRunbooks = []runbook{
	{"machines", in(shardPage, "Create a cluster", "Connect an application", "Add a machine", "Rebalance", "Remove a machine"),
		changeMachines},
	{"restore-shard", append(in(shardPage, "A shard that is down"), in(casesPage, "Restore a shard")...),
		restoreShard},
	{"sealed-shard", in(rulesReference, "A group that stays sealed"), unsealShard},
	{"stopped-shard", in(rulesReference, "Without a Raft token"), restoreStoppedShard},
	{"empty-shard", in(shardPage, "Without a backup"), emptyShard},
}

func changeMachines(s *site) {
	testenv.Long(s.t)
	create, add := s.section("Create a cluster"), s.section("Add a machine")
	a := s.startShards(create.next(), "abc")
	a.doRest(create)
	a.until(inAppFolder+s.section("Connect an application").next(), "^OK$")
	a.do(add.next())
	s.startSpare()
	a.doRest(add)
	a.doRest(s.section("Rebalance"))
	b, remove := s.host("b"), s.section("Remove a machine")
	move := remove.next()
	for _, group := range []string{"g2", "g3", "g4"} {
		b.do(strings.Replace(move, "g1", group, 1))
	}
	b.doRest(remove)
	kill(a)
	b.do(s.section("Rebalance").says("replctl rebalance"))
	b.readKeys()
}

func restoreShard(s *site) {
	testenv.Long(s.t)
	a, page := s.startShards(threeShards, "abc"), s.section("Restore a shard")
	s.loseShard()
	s.launch("abc")
	a.until(s.section("A shard that is down").says("replctl slots status")+" -o json", "down_since")
	a.untilOK(page.next()) // once it has heard of the others
	a.readKeys()

	before := time.Now().UTC().Format(time.RFC3339Nano)
	a.asApplication("DEL b", "1")
	out := a.do(a.find(a.do(page.next("10m", before)), `(?s)would give up.*\n  (replctl restore [^\n]*)`))
	a.do("replctl salvage give-up " + a.find(out, `salvage apply (\S+)`))
	a.readKeys()

	a.do("replctl init shop --add d=" + hostAddresses["d"])
	s.startSpare()
	s.loseShard()
	s.launch("ac")
	a.until("replctl slots status -o json", "down_since")
	a.do(page.next())
	a.asApplication("GET b", "kept")
}

func unsealShard(s *site) {
	testenv.Long(s.t)
	a, page := s.startShards(threeShards, "abc"), s.section("A group that stays sealed")
	a.do("replctl backup create")
	kill(s.each("abc")...)
	seal := rules.Seal{
		Attempt: "LOST", History: "LOST", Coordinator: "d", Addr: hostAddresses["d"] + ":7600",
	}
	for _, h := range s.each("abc") {
		path := h.hostPath(h.data + "/seals-g1")
		cluster.Must(s.t, rules.WriteLedger(vfs.Default, path, rules.Ledger{}.Seal(seal)))
	}
	s.launch("abc")
	a.until(page.says("replctl status"), "a restore on d has sealed it")
	a.until("replctl slots status -o json", "down_since")
	a.do(page.says("replctl restore --in-place --group g1 --latest --give-up NODE", "NODE", "d"))
	a.readKeys()
}

func restoreStoppedShard(s *site) {
	testenv.Long(s.t)
	a, page := s.startShards(threeShards, "abc"), s.section("Without a Raft token")
	s.loseShard()
	restore := page.says(
		"replctl restore DATA/group-g1 --config FILE --group g1 --in-place --from OLD_URL --latest",
		"DATA", a.data, "FILE", configPath, "OLD_URL", "file:///backup/repld")
	a.do(restore)
	// Release 0.4.0 recorded no request.
	a.must(`echo '{"replaces":[]}' > /var/lib/repld/group-g1/restore.json`)
	s.launch("a")
	a.until("replctl status", "repeat replctl restore with this release")
	kill(a)
	a.do(restore + " --force")
	s.launch("abc")
	a.untilOK(page.says("replctl promote NODE --group g1", "NODE", "a"))
	a.readKeys()
}

func emptyShard(s *site) {
	testenv.Long(s.t)
	a, page := s.startShards(threeShards, "abc"), s.section("Without a backup")
	s.loseShard()
	s.launch("abc")
	a.untilOK("echo shop | " + page.says("replctl promote NODE --group g1 --bootstrap", "NODE", "a"))
	a.untilOK("echo g1 | " + page.says("replctl slots init g1 --allow-data-loss"))
	a.asApplication("SETNX b kept", "1")
	a.readKeys()
}

// keyOfEachShard has a key for each of up to four shards. The first is in g1.
var keyOfEachShard = []string{"b", "c", "d", "a"}

// startShards types a command of replctl init, starts the nodes, and writes [keyOfEachShard].
func (s *site) startShards(initLine, names string) (a *host) {
	a = s.host("a")
	a.do(initLine)
	for _, h := range s.each(names) {
		h.install(h.Name)
	}
	s.launch(names)
	a.do("replctl wait --nodes --timeout 2m")
	for _, key := range keyOfEachShard {
		a.asApplication("SET "+key+" kept", "OK")
	}
	return a
}

// startSpare starts node d, which is in no group.
func (s *site) startSpare() {
	s.host("d").install("d")
	s.launch("d")
	s.host("a").until("replctl slots status -o json", `"node": *"d"`)
}

// loseShard takes a backup, stops the members of g1, and deletes their copies.
func (s *site) loseShard() {
	s.host("a").do("replctl backup create")
	kill(s.each("abc")...)
	for _, h := range s.each("abc") {
		cluster.Must(s.t, os.RemoveAll(h.hostPath(h.data+"/group-g1")))
	}
}

// each returns the machine of each letter.
func (s *site) each(names string) (hosts []*host) {
	for name := range strings.SplitSeq(names, "") {
		hosts = append(hosts, s.host(name))
	}
	return hosts
}

func (s *site) launch(names string) {
	for _, h := range s.each(names) {
		h.launch()
	}
}

// untilOK repeats a command until it succeeds.
func (h *host) untilOK(line string) {
	h.t.Helper()
	h.until(line+" && echo succeeded", "succeeded$")
}

// asApplication sends a command to this machine until it gets the reply. It connects over TLS from
// machine a, with the folder that the first replctl init has written for the application.
func (h *host) asApplication(command, want string) {
	h.t.Helper()
	h.site.host("a").until(inAppFolder+"REDISCLI_AUTH=$(cat password) redis-cli -c --tls "+
		"--cacert ca.crt --cert app.crt --key app.key --user app -h "+hostAddresses[h.Name]+" "+command,
		"(?m)^"+want+"$")
}

// readKeys ends a runbook of a sharded cluster.
func (h *host) readKeys() {
	h.t.Helper()
	for _, key := range keyOfEachShard {
		h.asApplication("GET "+key, "kept")
		h.asApplication("SET {"+key+"}later 1", "OK")
	}
}
