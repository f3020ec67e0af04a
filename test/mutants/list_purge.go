package mutants

// purgeMutants cover what a purge erases, and what it must keep.
var purgeMutants = []Mutant{
	{Name: "purge-recycles-old-segments", Rule: "R38", File: "wal/trim.go",
		Find:    "s.seq < l.head.firstRecycled || ",
		Replace: "", Layers: layers(logTests.only("TestCutLeaves"))},
	{Name: "purge-keeps-stale-frames", Rule: "R38", File: "wal/erase.go",
		Find:    "i < 0 || seq >= l.head.firstRecycled",
		Replace: "i < 0 || seq > 0", Layers: layers(logTests.only("TestCutLeaves"))},
	{Name: "purge-keeps-pinned-versions", Rule: "R38", File: "internal/kv/erase.go",
		Find:    "t.Bottom && t.HasDeadRows",
		Replace: "t.Bottom && t.Bytes < 0", Layers: layers(stateTests.only("TestEraseLeaves"))},
	{Name: "purge-keeps-old-manifest", Rule: "R38", File: "internal/kv/erase.go",
		Find:    "return s.replaceManifest(ctx)",
		Replace: "return nil", Layers: layers(stateTests.only("TestEraseLeaves"))},
	{Name: "purge-keeps-bounds-of-sorted-sets", Rule: "R38", File: "internal/group/purge/settle.go",
		Find:    "r.renewBounds(ctx, st.NextID())",
		Replace: "r.renewBounds(ctx, 0)", Layers: layers(nodeTests.only("TestPurgeErasesEveryType"))},
	{Name: "purge-trusts-unverified-copies", Rule: "R38", File: "internal/group/purge/rules.go",
		Find:    "verify.Discrepancy(digests), ",
		Replace: "", Layers: layers(groupLayer("purge").only("TestNoPurgePrefers"))},
	{Name: "purge-backs-up-uncompared-copy", Rule: "R38", File: "internal/group/purge/run.go",
		Find:    "if r.uncompared != \"\" {\n\t\treturn nil",
		Replace: "if r.uncompared == \"?\" {\n\t\treturn nil", Layers: layers(nodeTests.only("TestPurgeGivesUpNothing"))},
	{Name: "purge-trims-needed-log", Rule: "R38", File: "internal/group/purge/member.go",
		Find:    "min(s.UpTo, s.member.cut, ",
		Replace: "min(s.member.cut, ", Layers: layers(nodeTests.only("TestPurgeNamesWhatRemains"))},
}
