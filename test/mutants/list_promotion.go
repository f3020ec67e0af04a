package mutants

// promotionMutants break the safeguards of holds and of an operator's promotion.
var promotionMutants = []Mutant{
	{Name: "snapshot-replaces-held-state", Rule: "R23", Critical: true, File: "internal/group/store/hold.go",
		Find:    "return ErrHeld",
		Replace: "return nil", Layers: layers(nodeTests.only("TestHoldOutlastsTrimmedLog"))},
	{Name: "refused-snapshot-stays-staged", Rule: "R23", Critical: true, File: "internal/group/store/replace.go",
		Find:    "errors.Join(err, s.discardStaged(dir))",
		Replace: "err", Layers: layers(nodeTests.only("TestStoreKeepsHeldState"))},
	{Name: "promotion-ignores-archive", Rule: "R26", Critical: true, File: "internal/group/promote_archive.go",
		Find:    "(p.shipping || decided.Loss.Unknown)",
		Replace: "p.shipping", Layers: layers(nodeTests.only("TestLossyPromotionTakesArchive"))},
	{Name: "shipped-promotion-ignores-archive", Rule: "R26", Critical: true, File: "internal/group/promote_archive.go",
		Find:    "err = p.catchUpShipping(ctx)",
		Replace: "", Layers: layers(nodeTests.only("TestShippedPromotionTakesArchive"))},
	{Name: "archived-epoch-not-persisted", Rule: "R2", Critical: true, File: "internal/group/promote_archive.go",
		Find:    "if f.Epoch > epoch {",
		Replace: "if false {", Layers: layers(nodeTests.only("TestArchivedEpochIsPersisted"))},
	{Name: "promotion-runs-despite-refusal", Rule: "R23", Critical: true, File: "internal/group/promote.go",
		Find:    "if p.req.Plan || err != nil {",
		Replace: "if p.req.Plan {", Layers: layers(nodeTests.only("TestShippedPromotionTakesArchive"))},
	{Name: "quorum-recovery-ignores-target", Rule: "R5", Critical: false, File: "internal/group/quorum_recovery.go",
		Find:    ", Cut: p.opts.Cut,",
		Replace: ",", Layers: layers(nodeTests.only("TestRollbackToArchivedTarget"))},
	{Name: "lost-hand-over-answer-is-failure", Rule: "R13", Critical: false, File: "internal/group/admin.go",
		Find:    "r, err = a.askForOutcome(ctx, r, err)",
		Replace: "", Layers: layers(nodeTests.only("TestSwitchoverReportsOutcome"))},
}
