package mutants

// promotionMutants break the safeguards of holds and of an operator's promotion.
var promotionMutants = []Mutant{
	{Name: "snapshot-replaces-held-state", Rule: "R23", Critical: true, File: "internal/group/store/hold.go",
		Find:    "return ErrHeld",
		Replace: "return nil", Layers: layers(nodeTests.only("TestHoldOutlastsTrimmedLog"))},
	{Name: "refused-snapshot-stays-staged", Rule: "R23", Critical: true, File: "internal/group/store/replace.go",
		Find:    "errors.Join(err, s.discardStaged(dir))",
		Replace: "err", Layers: layers(nodeTests.only("TestStoreKeepsHeldState"))},
}
