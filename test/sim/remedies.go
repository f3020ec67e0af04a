package sim

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
)

// The phrases by which status names a remedy.
var (
	promotePhrase = regexp.MustCompile(`replctl promote (\w)(?: --sync (\d))?( --allow-data-loss)?`)
	repairPhrase  = regexp.MustCompile(`(start or reconnect|mount the data volume of|free disk space on|` +
		`repair the disk of|repair the network between) (\w\b(?:, \w\b)*)`)
)

// faultsEndedBy has the lasting faults that each of the repairs ends.
var faultsEndedBy = map[string][]Kind{
	"start or reconnect":         {Crash, Stop, Isolate, CutInbound, CutOutbound, Cut, Freeze, FillDisk},
	"mount the data volume of":   {NoVolume},
	"free disk space on":         {FillDisk},
	"repair the disk of":         {FillDisk},
	"repair the network between": {Isolate, CutInbound, CutOutbound, Cut, Freeze},
}

// errNotPossible means that this operator cannot or must not follow a remedy.
var errNotPossible = errors.New("not possible here")

// executeRemedy follows one of the remedies that status names, chosen at random.
func (o *outage) executeRemedy() {
	remedies := o.namedRemedies()
	for _, i := range o.rng.Perm(len(remedies)) {
		o.log.logf("remedy: %s", remedies[i])
		switch err := o.follow(remedies[i]); {
		case errors.Is(err, errNotPossible):
			continue
		case err != nil:
			o.facts.fail("R30", "the remedy %q fails: %v\n%s", remedies[i], err, o.describe())
		}
		o.count(func(s *Stats) { s.Remedied++ })
		return
	}
	o.facts.fail("R30", "writes do not resume, and status names no remedy that applies: %q\n%s", remedies, o.describe())
}

// namedRemedies asks the active, or else a node without a fault if there is one.
func (o *outage) namedRemedies() []string {
	asked := o.up()
	if a := o.active(); a != nil {
		asked = slices.DeleteFunc(asked, func(p *process) bool { return p.h != a })
	} else if sound := slices.DeleteFunc(o.up(), func(p *process) bool { return o.faults[p.h.name].kind != "" }); len(sound) > 0 {
		asked = sound
	}
	if len(asked) == 0 {
		// No status is needed to find this remedy.
		return []string{"start or reconnect " + strings.Join(o.c.voters(), ", ")}
	}
	return asked[o.rng.IntN(len(asked))].node.Status(context.Background(), false).Remedies
}

func (o *outage) follow(remedy string) error {
	if m := repairPhrase.FindStringSubmatch(remedy); m != nil {
		return o.repairNamed(strings.Split(m[2], ", "), faultsEndedBy[m[1]])
	}
	m := promotePhrase.FindStringSubmatch(remedy)
	if m == nil || strings.HasSuffix(remedy, "--bootstrap") { // no volume is lost for good
		return errNotPossible
	}
	req := admin.PromoteRequest{Reason: "named by status"}
	if k, err := strconv.Atoi(m[2]); err == nil {
		req.Sync = &k
	}
	if m[3] != "" {
		// The manual allows this only if the other nodes do not run.
		if o.hasFault(Isolate, CutInbound, CutOutbound, Cut, Freeze, NoVolume, FillDisk) {
			return errNotPossible
		}
		req.AllowDataLoss, req.Reason = true, consentReason+req.Reason
		o.lostState[m[1]] = true
	}
	p := o.host(m[1]).running()
	if p == nil {
		return errors.New("the node does not run")
	}
	return o.promote(p, req)
}

// repairNamed ends those faults of nodes that are of the given kinds. To reconnect a node also
// repairs the network of the node that cannot reach it.
func (o *outage) repairNamed(nodes []string, kinds []Kind) error {
	err := errNotPossible
	for _, node := range o.c.voters() {
		kind := o.faults[node].kind
		inNetwork := slices.Contains([]Kind{Isolate, CutInbound, CutOutbound, Cut, Freeze}, kind)
		if slices.Contains(kinds, kind) && (inNetwork || slices.Contains(nodes, node)) {
			o.repair(node)
			err = nil
		}
	}
	return err
}

// reseedReplaced empties each volume that has returned after its node was seeded without it, as the
// node's alarm says.
func (o *outage) reseedReplaced() {
	for _, node := range o.c.voters() {
		if m := o.machine(node); m.hasAlarm("refuses this node: the data directory of node " + node) {
			m.shutDown()
			m.exchangeDisk(faultfs.NewDisk())
			m.powerOn()
		}
	}
}
