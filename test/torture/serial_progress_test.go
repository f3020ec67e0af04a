//go:build e2e

package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/loopdisk"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

const (
	// progressLimit is how long writes may take to resume. It allows for failover.startup, and for
	// one failed hand-over.
	progressLimit = 25 * time.Second
	// settleTime is how long a forecast or a refusal must last to count.
	settleTime = 2 * time.Second
)

// TestSerialProgress is serial-init of [TestSerial] with overlapping faults, of which it repairs
// only enough for a majority. It checks R30 and R18 in addition.
func TestSerialProgress(t *testing.T) {
	testenv.Long(t)
	if why := loopdisk.SkipReason(); why != "" {
		testenv.Missing(t, "loop-device", "%s", why)
	}
	budget, seed := serialBudgetAndSeed(t)
	bin := serialBinaries(t)
	for name, nodes := range map[string][]harness.NodeSpec{
		"three":   harness.Hot("a", "b", "c"),
		"witness": append(harness.Hot("a", "b"), harness.Witness("w")),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProgressRun(t, nodes)
			runSerialInit(t, p.topology(nodes), bin, budget, seed)
			t.Logf("resumed=%d longest=%v remedies=%d forecasts=%d", p.resumed, p.longest.Round(time.Millisecond), p.remedies, p.forecasts)
		})
	}
}

// progressRun judges whether an initRun resumes writes when it should.
type progressRun struct {
	*initRun   // set in the first round
	machines   []*machine
	lastActive *machine // in any status
	powerCut   bool     // in this round

	resumed, remedies, forecasts int
	longest                      time.Duration // until writes resumed
}

func (p *progressRun) topology(nodes []harness.NodeSpec) initTopology {
	topology := initTopology{
		spec:       sharded.Spec{Nodes: nodes, Settings: p.settings},
		addClients: (*initRun).addClientsOfEachKind,
	}
	for _, fault := range progressFaults {
		inject := func(r *initRun, _ *sharded.Group) { p.runFaults(r, fault) }
		topology.faults = append(topology.faults, initFault{fault.name, inject})
	}
	topology.minRounds = len(topology.faults)
	return topology
}

// runFaults injects first and up to two random faults, requires progress, and repairs everything.
func (p *progressRun) runFaults(r *initRun, first progressFault) {
	p.initRun, p.powerCut = r, false
	for i, m := range p.machines {
		m.Node, m.returned, m.removed = r.Nodes[i], false, nil
	}
	p.awaitFullStrength()
	faults := []progressFault{first}
	for range p.rnd.IntN(3) {
		faults = append(faults, pickOne(p.rnd, progressFaults))
	}
	for _, fault := range faults {
		fault.inject(p)
		p.randomDelay()
		// A second fault could leave acknowledged writes only in the directory that replaces it.
		if len(p.filter(func(m *machine) bool { return m.unmounted })) > 0 {
			break
		}
	}
	p.repairMajority()
	p.requireProgress()
	p.repairAll()
}

// repairMajority repairs all nodes but one: that without its volume, or else the last active or a
// random one.
func (p *progressRun) repairMajority() {
	omitted := pickOne(p.rnd, p.machines)
	if p.rnd.IntN(2) == 0 {
		omitted = p.lastActive
	}
	p.withAny(func(m *machine) bool { return m.unmounted }, func(m *machine) { omitted = m })
	for _, m := range p.shuffled(p.machines) {
		if m != omitted {
			p.repair(m)
		}
	}
}

// requireProgress waits until writes resume. While safety forbids that, it follows status.
func (p *progressRun) requireProgress() {
	for {
		began := time.Now()
		var status admin.ClusterStatus
		var forbidden string
		err := harness.UntilSlowly(p.t.Context(), progressLimit, func() (err error) {
			if err = p.tryWrite(); err == nil {
				forbidden = ""
				return nil
			}
			status = p.status()
			if forbidden = p.whyUnsafe(status); forbidden != "" && time.Since(began) > 4*settleTime {
				return nil
			}
			return err
		})
		if err != nil {
			p.t.Fatalf("writes do not resume although a sufficient set of nodes is fit (R30): %v\n%s", err, p.describe())
		}
		if forbidden == "" {
			p.t.Logf("  writes resume after %v", time.Since(began).Round(time.Millisecond))
			p.resumed, p.longest = p.resumed+1, max(p.longest, time.Since(began))
			return
		}
		p.t.Logf("  no writes, because %s", forbidden)
		p.followAdvice(status)
	}
}

// whyUnsafe returns why the fit nodes cannot know that they have every acknowledged write, or "".
// It takes only the last holder and its sync set from the status.
func (p *progressRun) whyUnsafe(status admin.ClusterStatus) string {
	unknown := p.filter(func(m *machine) bool { return !m.Witness && !m.showsLog() })
	if len(unknown) == 0 {
		return ""
	}
	if p.powerCut {
		return "a last write may be torn, and the log of " + unknown[0].Name + " is unknown"
	}
	isUnknown := func(name string) bool { return slices.Contains(unknown, p.machine(name)) }
	for _, n := range status.Nodes {
		known := slices.DeleteFunc(slices.Clone(status.Sync.Members), isUnknown)
		if n.Epoch == status.Epoch && isUnknown(n.Holder) && len(known) <= len(status.Sync.Members)-status.Sync.K {
			return fmt.Sprintf("%s may have acknowledged writes that the others lack (%v)", n.Holder, status.Sync)
		}
	}
	return ""
}

// remedies maps the beginning of a step that status advises to the action on each node it names.
var remedies = map[string]func(*progressRun, *machine) bool{
	"start or reconnect":       (*progressRun).run,
	"mount the data volume of": (*progressRun).returnVolume,
	"free disk space on":       (*progressRun).freeDisk,
}

// followAdvice executes the safest remedy that status names, which must change something.
func (p *progressRun) followAdvice(status admin.ClusterStatus) {
	p.t.Logf("  status advises %q", status.Remedies)
	changed := false
	for _, advice := range status.Remedies[:min(1, len(status.Remedies))] {
		for _, step := range slices.Sorted(maps.Keys(remedies)) {
			match := regexp.MustCompile(step + ` (\w(?:, \w)*)\b`).FindStringSubmatch(advice)
			for _, m := range p.filter(func(m *machine) bool { return match != nil && strings.Contains(match[1], m.Name) }) {
				changed = remedies[step](p, m) || changed
			}
		}
	}
	if !changed {
		p.t.Fatalf("writes do not resume, and status names no remedy that keeps the data (R30)\n%s", p.describe())
	}
	p.remedies++
}

// killActive compares the forecast with what happens (R18). Without an active it kills any node.
func (p *progressRun) killActive() {
	status, stable := p.stableStatus()
	active := p.machine(status.Active)
	if !stable || active == nil || !active.responds() {
		p.killAny()
		return
	}
	forecast := status.TakeOver
	p.t.Logf("  forecast: %v %q", forecast.Successors, forecast.Why)
	p.crash(active)
	p.forecasts++
	if len(forecast.Successors) == 0 {
		if harness.UntilSlowly(p.t.Context(), 2*settleTime, p.tryWrite) == nil {
			p.t.Fatalf("writes resume, although status said that no node would take over (R18)\n%s", p.describe())
		}
		return
	}
	if err := harness.UntilSlowly(p.t.Context(), progressLimit, p.tryWrite); err != nil {
		p.t.Fatalf("status said that one of %v would take over (R18): %v\n%s", forecast.Successors, err, p.describe())
	}
	if next := p.status().Active; next != "" && !slices.Contains(forecast.Successors, next) {
		p.t.Fatalf("%s took over, but status named %v (R18)\n%s", next, forecast.Successors, p.describe())
	}
}

// stableStatus returns the status, and whether its active and forecast have lasted for settleTime.
// That time does not apply while there is no fault.
func (p *progressRun) stableStatus() (admin.ClusterStatus, bool) {
	summary := func(s admin.ClusterStatus) string {
		if s.TakeOver == nil {
			return ""
		}
		return fmt.Sprint(s.Active, s.Epoch, s.Sync, s.TakeOver.Successors)
	}
	var last admin.ClusterStatus
	var since time.Time
	err := harness.UntilSlowly(p.t.Context(), 4*settleTime, func() error {
		now := p.status()
		if since.IsZero() || summary(now) != summary(last) {
			since = time.Now()
		}
		last = now
		if time.Since(since) < settleTime && len(p.filter((*machine).hasFault)) > 0 {
			return errors.New("the forecast may still change")
		}
		return nil
	})
	return last, err == nil && last.TakeOver != nil
}

// tryWrite returns nil if a write is acknowledged through any data node.
func (p *progressRun) tryWrite() error {
	err := errors.New("no data node has acknowledged a write")
	for _, m := range p.filter(func(m *machine) bool { return m.responds() && !m.Witness }) {
		options := m.OverSocket(p.User("app")).Options()
		options.ReadTimeout = 500 * time.Millisecond
		client := redis.NewClient(options)
		failed := client.Incr(p.t.Context(), "progress").Err()
		if _ = client.Close(); failed == nil {
			return nil
		}
		err = fmt.Errorf("%w; %s: %w", err, m.Name, failed)
	}
	return err
}

// contact returns the node that an operator would ask, or nil. It prefers one with data.
func (p *progressRun) contact() *machine {
	up := slices.Concat(p.filter(func(m *machine) bool { return !m.Witness && m.showsLog() }), p.filter((*machine).responds))
	if len(up) == 0 {
		return nil
	}
	return up[0]
}

// status returns the status of the cluster, which is empty if no node reports it.
func (p *progressRun) status() (status admin.ClusterStatus) {
	ctx, cancel := context.WithTimeout(p.t.Context(), commandTimeout)
	defer cancel()
	if m := p.contact(); m != nil {
		status, _ = m.Admin().Status(ctx, false)
	}
	p.lastActive = cmp.Or(p.machine(status.Active), p.lastActive)
	return status
}

// describe returns the faults and the output of replctl status, for the report of a violation.
func (p *progressRun) describe() (text string) {
	for _, m := range p.machines {
		text += fmt.Sprintf("%s: running=%t frozen=%t full=%t unmounted=%t\n", m.Name, m.Alive(), m.frozen, m.full, m.unmounted)
	}
	if m := p.contact(); m != nil {
		out, _ := m.Replctl("status") // it exits with an error for an alarm
		text += out
	}
	return text
}

// replacedDirs maps the alarms about a volume that has returned too late to the directory that they
// advise to remove. The group is the node's name.
var replacedDirs = map[*regexp.Regexp]string{
	regexp.MustCompile(`data directory of node (\w+) .* empty the data directory`): "",
	regexp.MustCompile(`(\w+): cannot vote, .* move the directory token/raft`):     "groups/default/token/raft",
}

// removeReplacedDirs follows those alarms, once for each return of a volume.
func (p *progressRun) removeReplacedDirs(status admin.ClusterStatus) {
	alarms := slices.Clone(status.Alarms)
	for _, n := range status.Nodes {
		alarms = append(alarms, n.Alarms...)
	}
	for alarm, dir := range replacedDirs {
		match := alarm.FindStringSubmatch(strings.Join(alarms, "\n"))
		if match == nil {
			continue
		}
		if m := p.machine(match[1]); m.returned && !slices.Contains(m.removed, dir) {
			p.removeDir(m, dir)
			p.remedies++
			return
		}
	}
}

// awaitFullStrength waits until every standby could take over.
func (p *progressRun) awaitFullStrength() {
	standbys := len(p.filter(func(m *machine) bool { return !m.Witness })) - 1
	err := harness.UntilSlowly(p.t.Context(), recoveryLimit, func() error {
		for _, m := range p.machines {
			cluster.Must(p.t, m.Process().Check())
		}
		status := p.status()
		p.removeReplacedDirs(status)
		if status.Active == "" || status.TakeOver == nil || len(status.TakeOver.Successors) < standbys {
			return errors.New("not every standby could take over")
		}
		return nil
	})
	if err != nil {
		p.t.Fatalf("the cluster does not recover although all faults have ended: %v\n%s", err, p.describe())
	}
}
