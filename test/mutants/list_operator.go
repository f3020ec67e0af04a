package mutants

var (
	archiveTests = Layer{Name: "archive", Package: "./internal/archive"}
	restoreTests = Layer{Name: "restore", Package: "./internal/archive/restore"}
)

// operatorMutants break the safeguards of operator commands and of the failover outlook.
var operatorMutants = []Mutant{
	{Name: "restore-moves-data-first", Rule: "R23", Critical: true, File: "internal/archive/restore/restore.go",
		Find:    "err = r.run(ctx)",
		Replace: "err = errors.Join(r.vacateDataDir(), r.run(ctx))", Layers: layers(restoreTests.only("TestFailedRestoreKeepsData"))},
	{Name: "restore-overwrites-moved-data", Rule: "R23", Critical: true, File: "internal/archive/restore/restoredir.go",
		Find:    "slices.Contains(names, e.Name())",
		Replace: "false", Layers: layers(restoreTests.only("TestRepeatedRestoreKeepsData"))},
	{Name: "expire-counts-discarded-backup", Rule: "R23", Critical: true, File: "internal/archive/expire.go",
		Find:    "return errors.Is(err, ErrHistory), nil",
		Replace: "return false, nil", Layers: layers(archiveTests.only("TestExpireKeepsCurrentHistory"))},
	{Name: "expire-trusts-newest-backup", Rule: "R23", Critical: true, File: "internal/archive/expire.go",
		Find:    "if len(expired) > 0 {",
		Replace: "if false {", Layers: layers(archiveTests.only("TestExpireReadsNewestBackup"))},
	{Name: "reseed-drops-state-first", Rule: "R23", Critical: true, File: "internal/group/archiving/reseed_active.go",
		Find:    "s.request.Store(r)",
		Replace: "s.request.Store(r)\n_ = s.o.Store.QuarantineState(errors.New(reason))", Layers: layers(nodeTests.only("TestReseedKeepsLastCopy"))},
	{Name: "change-waits-for-lost-voters", Rule: "R16", Critical: false, File: "failover/membership_change.go",
		Find:    "e = without(e, s.Away)",
		Replace: "", Layers: layers(nodeTests.only("TestSurvivorChangesMembership"))},
	{Name: "former-electorate-keeps-lost-voters", Rule: "R16", Critical: false, File: "failover/membership_change.go",
		Find:    "all[i] = without(e, away)",
		Replace: "all[i] = e", Layers: layers(nodeTests.only("TestSurvivorChangesMembership"))},
	{Name: "outlook-ignores-voter-view", Rule: "R18", Critical: false, File: "failover/takeover.go",
		Find:    " && q.Stands[v].acceptsCandidate(node)",
		Replace: "", Layers: layers(failoverTests.only("TestTakeOverUsesEachView"))},
	{Name: "outlook-ignores-service", Rule: "R18", Critical: false, File: "failover/takeover.go",
		Find:    ", Mismatches: p.serviceMismatches()",
		Replace: "", Layers: layers(failoverTests.only("TestTakeOverComparesService"))},
	{Name: "limited-candidate-not-last", Rule: "R18", Critical: false, File: "failover/votes.go",
		Find:    "cmp.Compare(no(x.Limited), no(y.Limited)),",
		Replace: "", Layers: layers(failoverTests.only("TestLimitedCandidateGoesLast"))},
	{Name: "archive-of-any-history", Rule: "R23", Critical: true, File: "internal/archive/history.go",
		Find:    "have != id {",
		Replace: "false {", Layers: layers(nodeTests.only("TestRebuiltClusterAndOldCopies"))},
	{Name: "unlabeled-archive-always-accepted", Rule: "R23", Critical: true, File: "internal/group/archiving/ownership.go",
		Find:    " || !a.mayPrecedeLog(all)",
		Replace: "", Layers: layers(nodeTests.only("TestUnlabeledArchive"))},
}
