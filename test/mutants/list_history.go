package mutants

// carelessTests simulate a pair, with private token stores and with a shared folder.
var carelessTests = Layer{Name: "careless", Package: "./internal/node/daemon", Run: "TestCarelessOperator/seed-[23]$"}

// carelessArchiveTests simulate one, two and three nodes with an archive.
var carelessArchiveTests = carelessTests.only("TestCarelessOperator/archive-")

// historyMutants remove the defenses against an operator's mistakes (R20, R23).
var historyMutants = []Mutant{
	{Name: "history-foreign-node-admitted", Rule: "R23", Critical: true, File: "internal/group/origin/guard.go",
		Find:    "err := checkCompatible(peer, own); err",
		Replace: "err := checkCompatible(own, own); err", Layers: layers(carelessTests)},
	{Name: "history-discard-without-consent", Rule: "R23", Critical: true, File: "internal/group/origin/discard.go",
		Find:    "case committed <= common,",
		Replace: "case committed <= own.Epochs.End.LSN,", Layers: layers(carelessTests)},
	{Name: "history-member-serves-alone", Rule: "R20", Critical: true, File: "internal/group/single_node.go",
		Find:    "len(others) > 0",
		Replace: "len(others) > 1", Layers: layers(carelessTests)},
	{Name: "history-holder-stores-looser-set-first", Rule: "R6", Critical: true, File: "internal/group/syncset/manager.go",
		Find:    "weakensSyncSet(to, current)",
		Replace: "weakensSyncSet(current, to)", Layers: layers(carelessTests)},
	{Name: "history-solo-epoch-deposes", Rule: "R23", Critical: true, File: "internal/group/origin/claim.go",
		Find:    "c.Detached <= e",
		Replace: "c.Detached > e", Layers: layers(nodeTests.only("TestHistoryOfAnother"))},
	{Name: "history-token-of-another-owner", Rule: "R23", Critical: true, File: "internal/group/origin/token.go",
		Find:    "t.name && sameHistory",
		Replace: "t.name || sameHistory", Layers: layers(nodeTests.only("TestHistoryTokenStore"))},
	{Name: "history-new-token-store-trusted", Rule: "R6", Critical: true, File: "failover/rule.go",
		Find:    "t.Epoch <= q.otherStoreUntil",
		Replace: "t.Epoch < q.otherStoreUntil", Layers: layers(nodeTests.only("TestHistoryTokenStore"))},
	{Name: "history-missing-volume-is-new", Rule: "R11", Critical: true, File: "internal/group/survey.go",
		Find:    "own.Blank && own.Earlier == \"\"",
		Replace: "own.Blank && own.Earlier != \"\"", Layers: layers(nodeTests.only("TestHistoryInArchive"))},
	{Name: "history-set-grows-to-silent-standby", Rule: "R12", File: "internal/group/syncset/absence.go",
		Find:    "silent = !r.Knows(standby)",
		Replace: "silent = false", Layers: layers(nodeTests.only("TestInterruptedSyncChange"))},
}
