package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"repld/test/torture/workload"
)

// serialFault is the fault of one round. When inject returns nil, the fault is over.
type serialFault struct {
	name   string
	row    string // of the fault catalogue, if any
	inject func(*serialRound) error
}

// The faults are in two halves, each of which restores the number of members. Each scenario starts
// with a different half, so that short runs of both cover as many faults as possible.
var (
	firstFaults = []serialFault{
		{"lost replies", "", (*serialRound).loseReplies},
		{"add at a deposed active", "", (*serialRound).addAtDeposedActive},
		{"remove", "M1", (*serialRound).removeMember},
		{"quiet spell", "", (*serialRound).quietSpell},
		{"kill", "P1", (*serialRound).killNode},
		{"idle watchers", "", (*serialRound).idleWatchers},
	}
	secondFaults = []serialFault{
		{"lost replies and kill", "P1", (*serialRound).loseRepliesAndActive},
		{"one-way partition", "W2", (*serialRound).partitionOneWay},
		{"pause", "P3", (*serialRound).pauseNode},
		{"switchover", "", (*serialRound).switchOver},
		{"replace", "M1", (*serialRound).replaceMember},
		{"add", "M1", (*serialRound).addMember},
		{"remove", "M1", (*serialRound).removeMember},
	}
	// expiryFault runs once, after all others, if the scenario has expiryBudget or more.
	expiryFault = serialFault{"expired replies", "", (*serialRound).expireReplies}
)

const expiryBudget = 5 * time.Minute

func serialWitnessScenario() scenario {
	return serialScenario("serial-witness", "two data nodes and a witness",
		[]string{"a", "b", "w"}, slices.Concat(firstFaults, secondFaults))
}

func serialThreeScenario() scenario {
	return serialScenario("serial-three", "three data nodes",
		[]string{"a", "b", "c"}, slices.Concat(secondFaults, firstFaults))
}

func serialScenario(name, topology string, nodes []string, faults []serialFault) scenario {
	return scenario{
		name: name, share: 3, faultIDs: []string{"P1", "P3", "W2", "M1"},
		about:      "strict serializability through Sentinel and forwarding sockets: " + topology,
		skipReason: requireReplctl,
		run: func(_ context.Context, p *scenarioRun) error {
			c, err := startSerialCluster(p, nodes, func(*member) {})
			if err != nil {
				return err
			}
			s := &serialRun{serialCluster: c, snapshots: map[string][]workload.Snapshot{}}
			return s.run(faults)
		},
	}
}

func requireReplctl(o Options) string {
	if _, err := os.Stat(siblingBinary(o, "replctl")); err != nil {
		return "there is no replctl beside repld"
	}
	return ""
}

// serialRun is the state that the rounds of a scenario share.
type serialRun struct {
	*serialCluster
	snapshots map[string][]workload.Snapshot // by group, one for each round

	quietSpells, dozingSpells int
}

// firstPass returns the faults of the first rounds. Later passes use the whole list.
func (s *serialRun) firstPass(faults []serialFault) ([]serialFault, error) {
	first := cmp.Or(s.o.FirstFault, faults[0].name)
	if s.deadline.Sub(s.start) >= expiryBudget || first == expiryFault.name {
		faults = append(slices.Clone(faults), expiryFault)
	}
	i := slices.IndexFunc(faults, func(f serialFault) bool { return f.name == first })
	if i < 0 || first == "remove" {
		return nil, fmt.Errorf("cannot start with fault %q: it is unknown, or must follow add", first)
	}
	return faults[i:], nil
}

func (s *serialRun) run(faults []serialFault) error {
	queue, err := s.firstPass(faults)
	if err != nil {
		return err
	}
	var names, rows []string
	for ; s.nextRound(); queue = queue[1:] {
		if len(queue) == 0 {
			queue = faults
		}
		fault := queue[0]
		s.log.Info("round", "number", s.row.Rounds, "fault", fault.name)
		if err := s.runRound(fault); err != nil {
			return fmt.Errorf("round %d (%s): %w", s.row.Rounds, fault.name, err)
		}
		names, rows = appendNew(names, fault.name), appendNew(rows, fault.row)
	}
	s.row.FaultIDs = rows
	s.note("faults: %s", strings.Join(names, ", "))
	return errors.Join(s.checkDozing(), s.verifyData())
}

// appendNew appends item unless it is empty or present.
func appendNew(list []string, item string) []string {
	if item == "" || slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// checkDozing fails if the quiet spells had no effect. A busy machine can keep groups awake during
// some of them.
func (s *serialRun) checkDozing() error {
	const tolerated = 4
	if s.quietSpells > 0 {
		s.note("all groups dozed in %d of %d quiet spells", s.dozingSpells, s.quietSpells)
	}
	if s.quietSpells > tolerated && s.dozingSpells == 0 {
		return fmt.Errorf("the groups did not doze in any of %d quiet spells", s.quietSpells)
	}
	return nil
}

// verifyData checks that no round destroyed the data of an earlier one, and that the copies agree.
func (s *serialRun) verifyData() error {
	isLoss := func(err error) bool { return errors.Is(err, workload.ErrLost) }
	for _, group := range serialGroups {
		for _, snapshot := range s.snapshots[group] {
			err := s.retryUnless(isLoss, "read of group "+group, func() error {
				return snapshot.Verify(s.ctx, s.activeRoute(group))
			})
			if isLoss(err) {
				s.row.Lost++
			}
			if err != nil {
				return err
			}
		}
		err := s.retryUnless(isDifference, "verification of group "+group, func() error {
			return s.replctl(s.actives[group], "verify", "--group", group)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isDifference reports whether replctl verify found that the copies differ.
func isDifference(err error) bool {
	const exitDifference = 6
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == exitDifference
}
