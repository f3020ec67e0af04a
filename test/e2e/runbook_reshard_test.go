//go:build e2e

package e2e

import (
	"strings"
	"time"

	"repld/test/support/testenv"
)

const reshardReference = "../reference/reshard.md"

var reshardRunbooks = []runbook{
	{"reshard", append(afterCopy("3. Cut over", "4. Retire the old cluster"),
		in(reshardReference, "A failover or a lost connection", "The new cluster goes back to earlier data")...),
		completeReshard},
	{"reshard-back", afterCopy("Going back", "Failures"), undoReshard},
	{"reshard-lost", append(afterCopy(), in(reshardReference, "A whole cluster is lost")...), loseEachSideOfReshard},
	{"reshard-in-doubt", append(afterCopy(), in(reshardReference, "The old cluster goes back to earlier data")...),
		restoreOldCluster},
}

func afterCopy(titles ...string) []string {
	return in("reshard.md", append(titles, "1. Create the new cluster", "2. Copy")...)
}

// copyToNewCluster types the first two steps. It returns a node of each cluster, and the command
// that starts the copy.
func copyToNewCluster(s *site) (old, target *host, start string) {
	testenv.Long(s.t)
	old = s.startShards(strings.Replace(threeShards, "--shards 3", "--shards 1", 1), "abc")
	old.doRest(s.section("1. Create the new cluster"))
	s.cluster = "shop2"
	for machine, node := range map[string]string{"p": "d", "q": "e", "r": "f"} {
		s.host(machine).install(node)
	}
	s.cluster = "shop"
	s.launch("pqr")
	target = s.host("p")
	target.do("replctl wait --nodes --timeout 2m")
	target.untilOK("replctl slots status")
	page := s.section("2. Copy")
	start = page.lines[1]
	target.doRest(page)
	return old, target, start
}

func completeReshard(s *site) {
	old, target, _ := copyToNewCluster(s)
	duringCopy := time.Now().UTC().Format(time.RFC3339Nano)
	for page := s.section("3. Cut over"); len(page.lines) > 0; {
		target.untilOK(page.next())
	}
	old.readKeys() // it redirects
	kill(target)
	repeat := s.section("A failover or a lost connection").says("replctl reshard cut-over")
	s.host("q").untilOK(repeat)
	target.launch()
	target.do("replctl wait --nodes --timeout 2m")
	retire := s.section("4. Retire the old cluster")
	target.do(retire.says("replctl backup create"))

	const restore = "replctl restore --in-place --group g1 --force --to-time "
	remedy := target.until(restore+duringCopy, "before the cut-over .* run (replctl .*)")[1]
	old.do("replctl backup create")
	values := strings.NewReplacer("DIR", "/tmp/look", "URL", "file:///backup/repld", "NAME", "look")
	target.find(target.do(values.Replace(remedy)+" --to-time "+duringCopy), "4 keys")
	target.do(restore + time.Now().UTC().Format(time.RFC3339Nano))
	back := s.section("The new cluster goes back to earlier data")
	target.untilOK(back.says("replctl reshard status"))
	target.untilOK(retire.next())
	target.do(back.says("replctl reshard retire"))
	kill(s.each("abc")...)
	target.readKeys()
}

func undoReshard(s *site) {
	old, target, start := copyToNewCluster(s)
	page := s.section("Going back")
	target.do(page.says("replctl reshard abort"))
	old.readKeys()
	target.do(start)
	target.untilOK("replctl reshard cut-over")
	kill(s.each("pqr")...)
	old.until(s.section("Failures").says("replctl reshard status"), "moved")
	old.confirm(page.says("replctl reshard release --allow-data-loss"), "shop")
	old.readKeys()
}

func loseEachSideOfReshard(s *site) {
	old, target, _ := copyToNewCluster(s)
	page := s.section("A whole cluster is lost")
	kill(s.each("abc")...)
	target.confirm(page.says("replctl reshard abort --force"), "shop2")
	kill(s.each("pqr")...)
	s.launch("abc")
	old.untilOK(page.says("replctl reshard release"))
	old.readKeys()
}

func restoreOldCluster(s *site) {
	old, _, _ := copyToNewCluster(s)
	old.do("replctl backup create")
	kill(s.each("abcpqr")...)
	s.replaceDisks("abc")
	for _, h := range s.each("abc") {
		h.do("replctl restore /var/lib/repld --whole-cluster --latest")
	}
	s.launch("abc")
	old.until("replctl reshard status", "in doubt")
	page := s.section("The old cluster goes back to earlier data")
	old.confirm(page.says("replctl reshard release --allow-data-loss"), "shop")
	old.readKeys()
}
