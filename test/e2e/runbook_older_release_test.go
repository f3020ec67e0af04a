//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// TestUpgradeFromOlderRelease begins a rolling upgrade that is not supported. The upgraded node
// must refuse, and the procedure that it names must then work. 0.8.0 has the handshake of 0.9.0.
func TestUpgradeFromOlderRelease(t *testing.T) {
	const section = "Upgrade from an older release"
	for release, commit := range map[string]string{"0.7.0": "34d5455d", "0.8.0": "17c245d7"} {
		repld, replctl := cluster.Released(t, commit), cluster.ReleasedReplctl(t, commit)
		image := makeImage(t)
		installPrograms(t, image, repld, replctl)
		followAll(t, image, 1, []runbook{{release, in("upgrade.md", section), func(s *site) {
			a, b := s.start("abc")
			expectRefusalOfUpgraded(a, b)
			upgradeAllAtOnce(s, s.section(section))
		}}})
	}
}

func (h *host) installCurrentPrograms() {
	installPrograms(h.t, h.root, cluster.Binary(h.t, "repld"), cluster.Binary(h.t, "replctl"))
}

func expectRefusalOfUpgraded(active, upgraded *host) {
	const remedy = `stop all nodes.*upgrade\.md#upgrade-from-an-older-release`
	before := active.awaitRedundancy()
	active.do("replctl backup create")
	upgraded.installCurrentPrograms()
	upgraded.do("systemctl stop repld")
	upgraded.do("systemctl start repld")
	upgraded.until("replctl status", remedy)
	upgraded.until(clientCLI+"GET kept", "^MASTERDOWN")
	upgraded.find(upgraded.expect(clientCLI+"SUBSCRIBE news", 1), "closed the connection")
	upgraded.find(upgraded.expect("replctl restore --in-place --to-lsn 2 --force", 5), remedy)
	active.mustServe()
	active.await("the refused node has changed the epoch", func(st admin.ClusterStatus) bool {
		return st.Epoch == before.Epoch
	})
}

func upgradeAllAtOnce(s *site, guide *section) {
	a := s.host("a")
	activeLast := []*host{s.host("b"), s.host("c"), a}
	onEach := func(line string) {
		for _, h := range activeLast {
			h.do(line)
		}
	}
	a.do(guide.next())
	onEach(guide.next())
	if line := guide.next(); !strings.HasPrefix(line, "apt install") {
		s.t.Fatalf("the guide continues with %q", line)
	}
	for _, h := range activeLast {
		h.installCurrentPrograms()
	}
	onEach(guide.next())
	onEach(guide.next())
	a.do(guide.next())
	a.redis("GET served-by", "a")
	a.mustServe()
	a.untilOK("replctl status")
}
