package mutants

// The layers that judge progress.
var (
	coreOutages = coreTests.only("TestOutages")
	simOutages  = simTests.only("TestOutages$")
	pairOutages = simTests.only("TestOutagesOfPair")
)

// progressMutants refuse too much, forecast wrongly, or let an unfit node lead.
var progressMutants = []Mutant{
	{Name: "progress-torn-log-never-leads", Rule: "R30", File: "failover/condition.go",
		Find:    "(c.Doubt && allRespond)",
		Replace: "false", Layers: layers(pairOutages)},
	{Name: "progress-needs-another-member", Rule: "R30", File: "failover/rule.go",
		Find:    "v-k+1, 0",
		Replace: "v-k+2, 0", Layers: layers(coreOutages)},
	{Name: "progress-awaits-unseen-node", Rule: "R30", File: "failover/detect.go",
		Find:    "!d.allPeersSeen() && d.now < d.startup",
		Replace: "!d.allPeersSeen()", Layers: layers(coreOutages)},
	{Name: "progress-lagged-never-leads", Rule: "R30", File: "failover/condition.go",
		Find:    "case on == ByElection:",
		Replace: "case on == ByElection && !c.Lagged:", Layers: layers(failoverTests.only("TestCondition"))},
	{Name: "progress-full-active-stays", Rule: "R30", File: "failover/condition.go",
		Find:    `return "the disk of this node is full"`,
		Replace: `return ""`, Layers: layers(pairOutages)},
	{Name: "progress-awaits-full-standby", Rule: "R30", File: "failover/condition.go",
		Find:    "(!c.Full || active.Full)",
		Replace: "true", Layers: layers(pairOutages, nodeTests.only("TestFullActiveHandsOverOnce"))},
	{Name: "progress-election-never-shrinks", Rule: "R30", File: "internal/group/auto_promote.go",
		Find:    "Shrink: a.mayShrink()",
		Replace: "Shrink: false", Layers: layers(simOutages)},
	{Name: "progress-idle-pair-shrinks", Rule: "R30", File: "internal/group/syncset/manager.go",
		Find:    "!stalled && s.canDefer()",
		Replace: "!stalled && s.canDefer() && false", Layers: layers(nodeTests.only("TestIdleShutdownKeepsSyncSet"))},
	{Name: "progress-remedy-omits-sync", Rule: "R30", File: "failover/remedies.go",
		Find:    "input.Shrink = true",
		Replace: "input.Shrink = false", Layers: layers(failoverTests.only("TestRemedies"))},
	{Name: "progress-forecast-counts-new-directory", Rule: "R18", File: "failover/takeover.go",
		Find:    "q.mayVote(v) && objects(v)",
		Replace: "q.answers[v].Reachable && objects(v)", Layers: layers(failoverTests.only("TestRemedies"))},
	{Name: "progress-wrong-copy-leads", Rule: "R30", Critical: true, File: "internal/group/condition.go",
		Find:    "sv.state.Wrong()",
		Replace: "false", Layers: layers(nodeTests.only("TestWrongCopyDoesNotLead"))},
	{Name: "progress-stop-applies-backlog", Rule: "R30", Critical: true, File: "internal/group/shutdown.go",
		Find:    "occasion = failover.AtShutdown",
		Replace: "occasion = failover.ByElection", Layers: layers(nodeTests.only("TestShutdownKeepsLaggedBacklog"))},
}
