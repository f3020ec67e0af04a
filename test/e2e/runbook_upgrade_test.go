//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

const conversionSection = "Turn the witness into a data node"

// pairUpgradeRunbooks begin with 0.9.0, whose pairs continue with one copy by default.
var pairUpgradeRunbooks = []runbook{
	{"third-data-node", slices.Concat(in("upgrade.md", "Rolling upgrade"), in("witness.md", conversionSection)), func(s *site) {
		u := beginPairUpgrade(s)
		u.convertWitness()
		u.finish("c")
		u.loseDisk(1)
	}},
	{"shrink", in("upgrade.md", "Rolling upgrade", "Two data nodes"), func(s *site) {
		u := beginPairUpgrade(s)
		u.writeShrink()
		u.finish("w")
		u.loseDisk(0)
	}},
	{"no-choice", in("upgrade.md", "Rolling upgrade", "Two data nodes"), func(s *site) {
		u := beginPairUpgrade(s)
		restart := u.restartStandby()
		u.expectBothWays(u.b.until("replctl status", `.*\[no-take-over\]`)[0])
		u.enter(u.b, u.guide.next())
		u.enter(s.host("w"), restart)
		drain, restart, _ := strings.Cut(restart, " && ")
		drain += " --timeout 3s"
		// In the words of its release.
		u.a.until(drain, "stopped waiting: .*add a data node.*sync.policy: shrink")
		u.enter(u.a, restart)
		u.expectBothWays(u.a.until(drain, "stopped waiting: .*could not commit.*")[0])
		u.writeShrink()
		u.enter(u.a, restart)
		u.enter(u.b, restart)
		u.loseDisk(0)
	}},
}

// TestPairUpgrade follows the upgrade guide with a pair and a witness, once for each choice, and
// once without one. No acknowledged write may be lost. Rule: R41.
func TestPairUpgrade(t *testing.T) {
	image := makeImage(t)
	installPrograms(t, image, cluster.Released(t, cluster.LastRelease), cluster.ReleasedReplctl(t, cluster.LastRelease))
	followAll(t, image, len(pairUpgradeRunbooks), pairUpgradeRunbooks)
}

// installPrograms replaces the programs as a package does, which leaves running ones alone.
func installPrograms(t *testing.T, root, repld, replctl string) {
	run(t, "cp", "--remove-destination", repld, filepath.Join(root, "usr/bin/repld"))
	run(t, "cp", "--remove-destination", replctl, filepath.Join(root, "usr/bin/replctl"))
}

// pairUpgrade is a pair under load, after step 1 of the guide.
type pairUpgrade struct {
	*site
	a, b        *host
	guide       *section
	checkConfig string
	writers     []*cluster.Writer // one on each data node
	stopWriters func()
}

func beginPairUpgrade(s *site) *pairUpgrade {
	s.host("a").do("replctl init shop a=192.0.2.11 b=192.0.2.12 w=192.0.2.15:witness --archive file:///backup/repld")
	for _, name := range []string{"a", "b", "w"} {
		s.host(name).install(name)
		// Status must not fail because the machine is busy.
		s.host(name).configure("failover: {lease: 4s}")
	}
	u := &pairUpgrade{site: s, guide: s.section("Rolling upgrade")}
	u.a, u.b = s.startInitialized("abw")
	u.startWriters()
	if line := u.guide.next(); !strings.HasPrefix(line, "apt install") {
		s.t.Fatalf("the guide begins with %q", line)
	}
	for _, h := range s.hosts {
		h.installCurrentPrograms()
	}
	u.checkConfig = u.guide.next()
	s.host("w").do(u.checkConfig)
	u.expectBothWays(u.a.expect(u.checkConfig, 2))
	u.expectBothWays(u.b.expect(u.checkConfig, 2))
	return u
}

func (u *pairUpgrade) expectBothWays(output string) {
	u.t.Helper()
	u.a.find(output, `(?s)docs/operating/witness\.md.*sync\.policy: shrink`)
}

// connect returns a client of the node's socket.
func (h *host) connect() *redis.Client {
	// The path in the machine's root can be too long for a socket.
	dir, err := os.Open(h.hostPath("run/repld"))
	cluster.Must(h.t, err)
	client := redis.NewClient(&redis.Options{
		Network: "unix", Addr: fmt.Sprintf("/proc/self/fd/%d/client.sock", dir.Fd()),
		Password: strings.TrimSpace(read(h.t, h.hostPath("etc/repld/password"))), ReadTimeout: waitLong, MaxRetries: -1,
	})
	h.t.Cleanup(func() { _, _ = client.Close(), dir.Close() })
	return client
}

func (u *pairUpgrade) startWriters() {
	ctx, cancel := context.WithCancel(u.t.Context())
	var running sync.WaitGroup
	for _, h := range []*host{u.a, u.b} {
		w, client := cluster.NewWriter(), h.connect()
		u.writers = append(u.writers, w)
		running.Go(func() { w.Run(ctx, client, 20*time.Millisecond) })
	}
	u.stopWriters = func() {
		cancel()
		running.Wait()
	}
	u.t.Cleanup(u.stopWriters)
	u.awaitWrites()
}

// awaitWrites waits until a further write is acknowledged on each data node.
func (u *pairUpgrade) awaitWrites() {
	u.t.Helper()
	for _, w := range u.writers {
		before := len(w.Progress().Acked)
		cluster.Until(u.t, waitLong, func() error {
			if p := w.Progress(); len(p.Acked) == before {
				return fmt.Errorf("no write is acknowledged: %w", p.LastErr)
			}
			return nil
		})
	}
}

// enter types a line of the guide, after which the cluster must serve.
func (u *pairUpgrade) enter(h *host, line string) {
	u.t.Helper()
	h.doEach(strings.Replace(line, "restart repld", "stop repld && systemctl start repld", 1))
	u.awaitWrites()
}

func (u *pairUpgrade) writeShrink() {
	for _, h := range []*host{u.a, u.b} {
		h.configure(u.section("Two data nodes").yaml)
	}
}

func (u *pairUpgrade) convertWitness() {
	page, w := u.section(conversionSection), u.host("w")
	next := func() string { return page.next("192.0.2.13", hostAddresses["w"]) }
	u.a.do(next())
	u.enter(u.a, next())
	<-w.node.Done() // a removed node exits
	w.do(strings.TrimPrefix(next(), "systemctl stop repld && "))
	w.install("c")
	w.launch()
	delete(u.hosts, "w")
	u.hosts["c"] = w
	said, update := u.a.do(next()), next()
	u.a.find(said, update+"$")
	u.enter(u.a, update)
}

// restartStandby types the steps 2 and 3, and returns the line of the latter.
func (u *pairUpgrade) restartStandby() (restart string) {
	u.enter(u.a, u.guide.next())
	restart = u.guide.next()
	u.enter(u.b, restart)
	return restart
}

// finish repeats the check of step 1, and types the remaining steps.
func (u *pairUpgrade) finish(third string) {
	for _, h := range u.hosts {
		h.do(u.checkConfig)
	}
	restart := u.restartStandby()
	u.enter(u.b, u.guide.next())
	if third == "w" { // c has begun with the new release
		u.enter(u.host(third), restart)
	}
	u.enter(u.a, restart)
	u.b.untilOK("replctl status") // no alarm lasts
	// doctor also judges the test's machine.
	out := u.b.expect(u.guide.says("replctl doctor"), 0, 3)
	if strings.Contains(out, "differ") || strings.Contains(out, "sync.policy") {
		u.t.Error("doctor objects to the versions or the settings")
	}
	u.b.do(u.guide.says("replctl verify") + " --lagged-log-only")
}

// loseDisk ends the active for good. Its successor must require k standbys, and have every write.
func (u *pairUpgrade) loseDisk(k int) {
	before := u.b.await("no standby would take over", func(st admin.ClusterStatus) bool {
		return st.Sync.K == 1 && st.TakeOver != nil && len(st.TakeOver.Successors) > 0
	})
	kill(u.hosts[before.Active])
	after := u.hosts[before.TakeOver.Successors[0]].await("no standby takes over", func(st admin.ClusterStatus) bool {
		return st.Active != "" && st.Epoch > before.Epoch
	})
	active := u.hosts[after.Active]
	active.mustServe()
	if after.Sync.K != k {
		u.t.Errorf("the sync set after the failover is %s, want k = %d", after.Sync, k)
	}
	u.stopWriters()
	client := active.connect()
	for _, w := range u.writers {
		p := w.Progress()
		missing := p.Missing(func(keys []string) []any {
			values, err := client.MGet(u.t.Context(), keys...).Result()
			cluster.Must(u.t, err)
			return values
		})
		u.t.Logf("%d writes were acknowledged, and %d failed", len(p.Acked), p.Failed)
		if len(missing) > 0 {
			u.t.Errorf("%d acknowledged writes are missing, such as %s", len(missing), missing[0])
		}
	}
}
