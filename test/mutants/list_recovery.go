package mutants

// targetMutants break the way to a point in history.
var targetMutants = []Mutant{
	{Name: "target-takes-expiry-for-mistake", Rule: "R23", Critical: true, File: "internal/recovery/target.go",
		Find:    "origin.Expiry || ",
		Replace: "", Layers: layers(nodeTests.only("TestPromoteAndRestoreChooseTheSameLSN"))},
	{Name: "target-moves-after-plan", Rule: "R23", File: "internal/group/promote_point_in_time.go",
		Find:    "lsn <= planned",
		Replace: "true", Layers: layers(nodeTests.only("TestPromotionRefusesDoubtfulTargets"))},
	{Name: "target-time-in-gap", Rule: "R26", Critical: true, File: "internal/restore/builder/base.go",
		Find:    "!written.After(r.ToTime)",
		Replace: "false", Layers: layers(restoreProcedure.only("TestPointsBeforeAGap"))},
	{Name: "gap-hides-discarding-epoch", Rule: "R23", Critical: true, File: "internal/archive/gaps.go",
		Find:    " || f.Epoch != before.Epoch",
		Replace: "", Layers: layers(Layer{Name: "archive", Package: "./internal/archive"}.only("TestPathToBeforeAGap"))},
	{Name: "source-ignores-hash-chain", Rule: "R23", Critical: true, File: "internal/archive/frames.go",
		Find:    " || f.Prev != at.Hash",
		Replace: "", Layers: layers(recoveryPackage.only("TestSourceContract"))},
	{Name: "download-trusts-leftover", Rule: "R26", Critical: true, File: "internal/archive/fetch.go",
		Find:    " && hexSum(h) == f.Object",
		Replace: "", Layers: layers(restoreProcedure.only("TestInterruptedRestoreReusesItsDownload"))},
}

var restoreProcedure = Layer{Name: "restore", Package: "./internal/restore"}
