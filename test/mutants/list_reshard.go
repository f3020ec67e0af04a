package mutants

// These mutants break the three rules of a reshard's cut-over.

var reshardModel = Layer{Name: "reshard", Package: "./internal/reshard", Run: "TestEveryOrderOfMessages"}

// reshardSteps returns the cases of the seeded test that match a pattern.
func reshardSteps(cases string) Layer { return nodeTests.only("TestReshardAtEveryStep/" + cases) }

var reshardMutants = []Mutant{
	// No slot is writable in both clusters, and every acknowledged write is in the one that serves.
	{Name: "reshard-seal-does-not-freeze", Rule: "R28", Critical: true, File: "internal/reshard/update.go",
		Find:    "err == nil && m.gate() != nil {",
		Replace: "err == nil && m.gate() != nil && m.source.Phase != protocol.Sealed {",
		Layers:  layers(nodeTests.only("TestUncommittedSealCloses"))},
	{Name: "reshard-seal-closes-gate-late", Rule: "R32", Critical: true,
		File:    "internal/reshard/update.go",
		Find:    "tm.gate.CompareAndSwap(nil, gate)",
		Replace: "", Layers: layers(nodeTests.only("TestUncommittedSealCloses"))},
	{Name: "reshard-opens-before-ready", Rule: "R28", Critical: true, File: "internal/reshard/rules_target.go",
		Find:    "	case ready != req.Attempt:\n",
		Replace: "	case false:\n", Layers: layers(reshardModel)},

	// A source is unsealed only with proof that no target has opened or ever will.
	{Name: "reshard-resume-ignores-attempt", Rule: "R28", Critical: true, File: "internal/reshard/rules_source.go",
		Find:    "	if m.Phase == protocol.Sealed && req.Attempt < m.Attempt {\n",
		Replace: "	if false {\n", Layers: layers(reshardModel, reshardSteps("replay"))},
	{Name: "reshard-unsure-skips-fence", Rule: "R28", Critical: true, File: "internal/reshard/rules_coordinator.go",
		Find:    "protocol.Request{Kind: protocol.KindFence, ID: m.ID}",
		Replace: "protocol.Request{Kind: protocol.KindState, ID: m.ID}", Layers: layers(reshardModel)},
	{Name: "reshard-coordinator-ignores-cut", Rule: "R28", Critical: true, File: "internal/reshard/rules_coordinator.go",
		Find:    "	if h.mayLackRecords(m.Origin) {\n",
		Replace: "	if false {\n", Layers: layers(reshardModel, reshardSteps("lossy-coordinator"))},

	// The seal survives a failover, and a loss of records does not lift it silently.
	{Name: "reshard-successor-lifts-seal", Rule: "R28", Critical: true, File: "internal/reshard/rules_source.go",
		Find:    "		m.Origin = h.origin\n",
		Replace: "		if m.Origin != h.origin {\n			m.Phase = protocol.Attached\n		}\n		m.Origin = h.origin\n",
		Layers:  layers(nodeTests.only("TestSealNeedsProof"), reshardSteps("partition-and-kill"))},
	{Name: "reshard-source-ignores-cut", Rule: "R28", Critical: true, File: "internal/reshard/rules_source.go",
		Find:    "		m.Doubt = m.Doubt || h.mayLackRecords(m.Origin)\n",
		Replace: "", Layers: layers(reshardModel, reshardSteps("lossy-source"))},
	{Name: "reshard-rollback-forgets-attach", Rule: "R28", Critical: true, File: "internal/reshard/rules_source.go",
		Find:    "	lost := req.Kind == protocol.KindAttached\n",
		Replace: "	lost := false\n", Layers: layers(nodeTests.only("TestRollbackOfSealedSource"))},
}
