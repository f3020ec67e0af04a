package torture

import "context"

// scenario is one fault-injection test.
type scenario struct {
	name       string
	about      string // one-line description
	faultIDs   []string
	share      int                    // relative share of the time budget
	skipReason func(o Options) string // why it cannot run here, or ""; may be nil
	kills      bool                   // counts towards MinKills
	cuts       bool                   // counts towards MinCuts
	run        func(ctx context.Context, p *scenarioRun) error
}

// scenarios returns all scenarios in run order, the most valuable first.
func scenarios() []scenario {
	return []scenario{
		killScenario(),
		failpointScenario(),
		restartScenario(),
		freezeScenario(),
		automaticScenario(),
		automaticFileScenario(),
		automaticEtcdScenario(),
		powerAloneScenario(),
		powerScenario(),
		lossyScenario(),
		wireScenario(),
		partitionScenario(),
		membersScenario(),
		serialWitnessScenario(),
		serialThreeScenario(),
		agentsScenario(),
		diskLossScenario(),
		standbyLeaseScenario(),
		saturationScenario(),
		straceScenario(),
		halfBrokenScenario(),
		fullScenario(),
		operatorScenario(),
		purgeScenario(),
		restoreScenario(),
	}
}

// Names lists the scenarios.
func Names() (names []string) {
	for _, s := range scenarios() {
		names = append(names, s.name)
	}
	return names
}

// About returns each scenario's name, description and rows of test/FAULTS.md.
func About() (lines [][3]string) {
	for _, s := range scenarios() {
		rows := ""
		for _, r := range s.faultIDs {
			rows += r + " "
		}
		lines = append(lines, [3]string{s.name, s.about, rows})
	}
	return lines
}

func find(name string) (scenario, bool) {
	for _, s := range scenarios() {
		if s.name == name {
			return s, true
		}
	}
	return scenario{}, false
}
